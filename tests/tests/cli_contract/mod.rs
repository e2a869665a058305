//! What scripts rely on: options, JSON, exit codes, and that what is printed works as printed.
//!
//! Tests of files use the small recording of [`make_recording`]. Tests of the bus each have a DDS
//! domain of their own.

mod diagnosis;
mod json;
mod launch;
mod options;
mod query;
mod replay;
mod topics;
mod view;

use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;
use tidewire_tests::{Recording, binary};
use tidewire_types::sensor::{Temperature, Vibration};

/// Half a second of two topics: 100 vibrations, one each 5 ms, and 10 temperatures, each 50 ms.
fn make_recording(dir: &TempDir) -> PathBuf {
    let path = dir.path().join("recording");
    let store = Recording::open(&path);
    Recording::append(&store, "vibration", 100, 5_000_000, |i| Vibration {
        point: "plant/pump1".into(),
        x: i as f32,
        y: 0.5,
        z: -1.0,
    });
    Recording::append(&store, "plant/temperature", 10, 50_000_000, |i| Temperature {
        point: if i % 2 == 0 { "plant/a, \"b\"" } else { "plant/pump1" }.into(),
        celsius: 20.0 + i as f64,
    });
    store.close().unwrap();
    path
}

/// A command line in a shell that has the binary on its `PATH`, as a user would run it.
fn shell_command(line: &str) -> Command {
    let folder = binary().parent().unwrap().to_owned();
    let path = std::env::var_os("PATH").unwrap_or_default();
    let path = std::env::join_paths(std::iter::once(folder).chain(std::env::split_paths(&path)));
    let mut command = Command::new("sh");
    command.args(["-c", line]).env("PATH", path.unwrap()).current_dir(tidewire_tests::root());
    command
}
