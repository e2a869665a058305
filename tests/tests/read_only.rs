//! Commands that only read a recording need only read permission: as another user, and on a read-only file system.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{CommandOutput, Recording, binary, text};
use tidewire_types::sensor::Vibration;

const NOBODY: u32 = 65534;

/// A folder that others may enter, with a recording of 5,000 samples and the binary.
fn sandbox() -> Option<(TempDir, PathBuf, PathBuf)> {
    if !rustix::process::geteuid().is_root() {
        tidewire_skip::skip!("it takes root to become another user and to mount");
        return None;
    }
    let scratch = tempfile::tempdir().unwrap();
    fs::set_permissions(scratch.path(), Permissions::from_mode(0o755)).unwrap();
    let program = scratch.path().join("tidewire");
    // The build's folder may be closed to others.
    if fs::hard_link(binary(), &program).is_err() {
        fs::copy(binary(), &program).unwrap();
    }
    let dir = scratch.path().join("run");
    let store = Recording::open(&dir);
    Recording::append(&store, "vibration", 5_000, 10_000_000, |i| Vibration {
        point: "plant/fan".into(),
        x: (i as f32 / 7.0).sin(),
        y: (i as f32 / 11.0).cos(),
        ..Vibration::default()
    });
    store.close().unwrap();
    Some((scratch, program, dir))
}

/// Every command that reads a recording, with what it writes in `out`.
fn reads(dir: &Path, out: &Path) -> Vec<Vec<String>> {
    let file = |name: &str| text(&out.join(name)).to_owned();
    let (dir, domain) = (text(dir), free_domain().to_string());
    let (model, shown) = (file("fan.twm"), file("fan.rrd"));
    let own = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
    vec![
        own(&["info", dir]),
        own(&["verify", dir]),
        own(&["query", "-d", dir, "SELECT x FROM vibration ORDER BY x LIMIT 3"]),
        own(&["train", "-d", dir, "--topic", "vibration", "--kind", "pca", "-o", &model]),
        own(&["detect", &model, "-d", dir]),
        own(&["replay", dir, "--rate", "inf", "--wait", "0", "--domain", &domain]),
        own(&["view", "-d", dir, "--rate", "inf", "--save", &shown]),
    ]
}

#[test]
fn a_recording_of_another_user_is_read_by_every_command() {
    let Some((scratch, program, dir)) = sandbox() else { return };
    let out = scratch.path().join("out");
    fs::create_dir(&out).unwrap();
    std::os::unix::fs::chown(&out, Some(NOBODY), Some(NOBODY)).unwrap();
    for args in reads(&dir, &out) {
        let mut command = Command::new(&program);
        command.args(&args).uid(NOBODY).gid(NOBODY).current_dir(&out).env("HOME", &out);
        CommandOutput::of(&mut command).succeeds();
    }
}

#[test]
fn a_recording_on_a_read_only_file_system_is_read_by_every_command() {
    /// Makes its first argument read-only in a mount namespace of its own and runs the others.
    const READ_ONLY: &str = r#"mount --bind "$0" "$0" && mount -o remount,bind,ro "$0" &&
        ! touch "$0/mine" 2>/dev/null && exec "$@""#;
    let Some((scratch, program, dir)) = sandbox() else { return };
    let mut tried = Command::new("unshare");
    tried.args(["--mount", "sh", "-c", READ_ONLY]).arg(&dir).arg("true");
    if !tried.status().is_ok_and(|status| status.success()) {
        tidewire_skip::skip!("mounting in a namespace is not permitted here");
        return;
    }
    let out = scratch.path().join("out");
    fs::create_dir(&out).unwrap();
    for args in reads(&dir, &out) {
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", READ_ONLY]).arg(&dir).arg(&program).args(&args);
        CommandOutput::of(&mut command).succeeds();
    }
}
