//! Commands that only read a recording need only read permission: as another user, and on a
//! read-only file system.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{CommandOutput, Recording, binary, text};
use tidewire_types::sensor::Vibration;

use crate::formats::{TIERED_SAMPLES, assert_tiered_samples, unpack_tier};

/// The id of the unprivileged user `nobody`, and of its group.
const NOBODY: u32 = 65534;

const SAMPLE_COUNT: u64 = 5_000;
const SAMPLE_PERIOD_NS: i64 = 10_000_000;

/// A folder that other users may enter, with the binary and a recording of a fan in it.
struct Sandbox {
    scratch: TempDir,
    program: PathBuf,
    recording: PathBuf,
}

/// Returns `None`, and skips the test, unless it runs as root.
fn sandbox() -> Option<Sandbox> {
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
    Recording::append(&store, "vibration", SAMPLE_COUNT, SAMPLE_PERIOD_NS, |i| Vibration {
        point: "plant/fan".into(),
        x: (i as f32 / 7.0).sin(),
        y: (i as f32 / 11.0).cos(),
        ..Vibration::default()
    });
    store.close().unwrap();
    Some(Sandbox { scratch, program, recording: dir })
}

/// Returns the arguments of every command that reads the recording `dir`. They write into `out`,
/// and must run in order, since `detect` needs the model of `train`.
fn reading_commands(dir: &Path, out: &Path) -> Vec<Vec<String>> {
    let file = |name: &str| text(&out.join(name)).to_owned();
    let dir = text(dir);
    let domain = free_domain().to_string();
    let model = file("fan.twm");
    let rerun_file = file("fan.rrd");
    let to_args = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
    vec![
        to_args(&["info", dir]),
        to_args(&["verify", dir]),
        to_args(&["query", "-d", dir, "SELECT x FROM vibration ORDER BY x LIMIT 3"]),
        to_args(&["train", "-d", dir, "--topic", "vibration", "--kind", "pca", "-o", &model]),
        to_args(&["detect", &model, "-d", dir]),
        to_args(&["replay", dir, "--rate", "inf", "--wait", "0", "--domain", &domain]),
        to_args(&["view", "-d", dir, "--rate", "inf", "--save", &rerun_file]),
    ]
}

#[test]
fn a_recording_of_another_user_is_read_by_every_command() {
    let Some(Sandbox { scratch, program, recording }) = sandbox() else { return };
    let out = scratch.path().join("out");
    fs::create_dir(&out).unwrap();
    std::os::unix::fs::chown(&out, Some(NOBODY), Some(NOBODY)).unwrap();

    for args in reading_commands(&recording, &out) {
        let mut command = Command::new(&program);
        command.args(&args).uid(NOBODY).gid(NOBODY).current_dir(&out).env("HOME", &out);
        CommandOutput::of(&mut command).succeeds();
    }
}

/// That user cannot remove the heads that no longer describe the objects.
#[test]
fn a_tier_of_release_0_1_is_read_by_another_user() {
    let Some(Sandbox { scratch, program, .. }) = sandbox() else { return };
    let dir = unpack_tier(scratch.path());

    let mut command = Command::new(&program);
    command.args(["query", "-d", text(&dir), "--json", TIERED_SAMPLES]);
    command.uid(NOBODY).gid(NOBODY).current_dir(&scratch).env("HOME", scratch.path());

    assert_tiered_samples(&CommandOutput::of(&mut command).succeeds().json());
}

#[test]
fn a_recording_on_a_read_only_file_system_is_read_by_every_command() {
    /// Makes its first argument read-only in a mount namespace of its own and runs the others.
    const READ_ONLY: &str = r#"mount --bind "$0" "$0" && mount -o remount,bind,ro "$0" &&
        ! touch "$0/mine" 2>/dev/null && exec "$@""#;

    let Some(Sandbox { scratch, program, recording }) = sandbox() else { return };
    let mut probe = Command::new("unshare");
    probe.args(["--mount", "sh", "-c", READ_ONLY]).arg(&recording).arg("true");
    if !probe.status().is_ok_and(|status| status.success()) {
        tidewire_skip::skip!("mounting in a namespace is not permitted here");
        return;
    }
    let out = scratch.path().join("out");
    fs::create_dir(&out).unwrap();

    for args in reading_commands(&recording, &out) {
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", READ_ONLY]).arg(&recording).arg(&program).args(&args);
        CommandOutput::of(&mut command).succeeds();
    }
}
