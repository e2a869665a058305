//! Processes that cannot share memory, those of another user or in a container, talk over DDS.
//!
//! The other side is a child process that runs [`echo`]. The tests are skipped without root.

use std::fs::{self, Permissions};
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use parking_lot::Mutex;
use tidewire_bus::{Participant, other_users};
use tidewire_types::sensor::Temperature;

use crate::common::*;

const OTHER_UID: u32 = 54_321;

/// The child process writes back what it reads, up to the first negative value.
fn echo() {
    let domain = std::env::var("TIDEWIRE_TEST_ELSE").unwrap();
    let bus = Participant::builder().domain(domain.parse().unwrap()).build().unwrap();
    let shares = std::env::var("TIDEWIRE_TEST_SHARES").unwrap() == "true";
    assert_eq!(bus.transports().shm, shares, "shared memory of its own");

    let reader = bus.reader::<Temperature>("there", &lossless_qos()).unwrap();
    let writer = bus.writer::<Temperature>("back", &lossless_qos()).unwrap();
    // VOLATILE: an earlier reply would be lost.
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    loop {
        let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("a sample");
        writer.write(&sample.data).unwrap();
        if sample.data.celsius < 0.0 {
            // The reader goes first: it has taken the reply then.
            until("the reader to go", || writer.matched_readers() == 0);
            return;
        }
    }
}

fn is_root_or_skip() -> bool {
    let root = rustix::process::getuid().is_root();
    if !root {
        tidewire_skip::skip!("becoming another user takes root");
    }
    root
}

/// Serialises copying and spawning. A process forked while another thread writes a copy holds it
/// open, so running the copy fails (ETXTBSY).
static SPAWN_LOCK: Mutex<()> = Mutex::new(());

/// Whether the child must find that it has shared memory of its own.
#[derive(PartialEq)]
enum ChildShm {
    Available,
    Unavailable,
}

/// A copy of this test binary that other users may run.
struct PublicBinary {
    child: ChildProgram,
    path: PathBuf,
    _dir: tempfile::TempDir,
}

impl PublicBinary {
    fn new(child: ChildProgram) -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).unwrap();
        let path = dir.path().join("test");
        let _guard = SPAWN_LOCK.lock();
        fs::copy(std::env::current_exe().unwrap(), &path).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o755)).unwrap();
        Self { child, path, _dir: dir }
    }

    /// Starts the copy as the last argument of `command`.
    fn start(&self, mut command: Command, domain: u16, shm: ChildShm) -> KillOnDrop {
        let shares = shm == ChildShm::Available;
        let _guard = SPAWN_LOCK.lock();
        self.child
            .append_to(command.arg(&self.path))
            .env("TIDEWIRE_TEST_ELSE", domain.to_string())
            .env("TIDEWIRE_TEST_SHARES", shares.to_string())
            .current_dir("/")
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        KillOnDrop::spawn(&mut command)
    }
}

/// A command that runs its arguments as an unprivileged user.
fn as_other_user() -> Command {
    let mut command = Command::new("env");
    command.uid(OTHER_UID).gid(OTHER_UID);
    command
}

/// A command that runs its arguments with another /dev/shm, as in a container.
fn in_container() -> Command {
    let mut command = Command::new("unshare");
    command.args([
        "--mount",
        "--ipc",
        "sh",
        "-c",
        "mount -t tmpfs none /dev/shm && exec \"$0\" \"$@\"",
    ]);
    command
}

fn join_with_defaults(domain: u16) -> Participant {
    Participant::builder().domain(domain).build().unwrap()
}

/// Asserts that samples go to the child and back by DDS, each once, and that the child logs
/// nothing.
fn assert_echo_over_dds(bus: &Participant, mut process: KillOnDrop) {
    let writer = bus.writer::<Temperature>("there", &lossless_qos()).unwrap();
    let reader = bus.reader::<Temperature>("back", &lossless_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    reader.wait_for_writers(1, TIMEOUT).unwrap();

    let topics = bus.topics();
    let endpoints = topics.iter().flat_map(|topic| topic.writers.iter().chain(&topic.readers));
    assert!(endpoints.filter(|endpoint| !endpoint.own).all(|endpoint| !endpoint.local));

    // Each answer shows that the one before it came only once.
    for celsius in [1.0, 2.0, 3.0, -1.0] {
        let sent = Temperature { point: "p".into(), celsius };
        writer.write(&sent).unwrap();
        let back = reader.recv_timeout(TIMEOUT).unwrap().expect("an answer");
        assert_eq!(back.data, sent);
    }
    assert!(writer.dds_data_written() >= 4);
    assert!(reader.take().unwrap().is_none());
    assert_eq!(reader.lost(), 0);

    // The child ends when our reader has gone.
    drop(reader);
    let mut stderr = String::new();
    process.0.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
    assert!(process.0.wait().unwrap().success(), "{stderr}");
    assert_eq!(stderr, "");
}

#[test]
fn another_user_is_matched_over_dds_in_either_order() {
    let child = ChildProgram::new(echo);
    if !is_root_or_skip() {
        return;
    }
    let program = PublicBinary::new(child);

    // We join first.
    let domain = tidewire_bus::testing::free_domain();
    let first = join_with_defaults(domain);
    assert_echo_over_dds(&first, program.start(as_other_user(), domain, ChildShm::Available));
    drop(first);

    // The other user joins first.
    let domain = tidewire_bus::testing::free_domain();
    let process = program.start(as_other_user(), domain, ChildShm::Available);
    until("the other user's directory", || other_users().contains(&OTHER_UID));
    assert_echo_over_dds(&join_with_defaults(domain), process);
    until("its removal", || !other_users().contains(&OTHER_UID));
}

#[test]
fn another_user_in_our_directory_continues_without_shared_memory() {
    let child = ChildProgram::new(echo);
    if !is_root_or_skip() {
        return;
    }

    let domain = tidewire_bus::testing::free_domain();
    let ours = join_with_defaults(domain);
    let uid = rustix::process::getuid().as_raw();
    let mut command = as_other_user();
    command.arg(format!("TIDEWIRE_SHM_DIR=/dev/shm/tidewire-{uid}"));

    assert_echo_over_dds(
        &ours,
        PublicBinary::new(child).start(command, domain, ChildShm::Unavailable),
    );
}

#[test]
fn a_container_is_met_over_dds() {
    let child = ChildProgram::new(echo);
    if !is_root_or_skip() {
        return;
    }

    let domain = tidewire_bus::testing::free_domain();
    let ours = join_with_defaults(domain);
    assert_echo_over_dds(
        &ours,
        PublicBinary::new(child).start(in_container(), domain, ChildShm::Available),
    );
}
