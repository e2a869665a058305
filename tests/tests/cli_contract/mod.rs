//! What scripts rely on: options, JSON, exit codes, and that what is printed works as printed.
//!
//! Tests of files use the small recording of [`make_recording`]. The commands of the bus are tested
//! in `launch/edge/tests/cli_contract`.

mod json;
mod launch;
mod options;
mod query;
mod view;

use std::process::Command;

use tidewire_tests::{binary, make_recording};

/// A command line in a shell that has the binary on its `PATH`, as a user would run it.
fn shell_command(line: &str) -> Command {
    let folder = binary().parent().unwrap().to_owned();
    let path = std::env::var_os("PATH").unwrap_or_default();
    let path = std::env::join_paths(std::iter::once(folder).chain(std::env::split_paths(&path)));
    let mut command = Command::new("sh");
    command.args(["-c", line]).env("PATH", path.unwrap()).current_dir(tidewire_tests::root());
    command
}
