//! Processes that cannot share memory: another user's, and one in a container. This test runs its own
//! binary again as the other side, and takes root.

use std::fs::{self, Permissions};
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use crate::common::*;
use parking_lot::Mutex;
use tidewire_bus::{Participant, other_users};
use tidewire_types::sensor::Temperature;

const USER: u32 = 54_321;

/// The child process writes back what it reads, up to the first negative value.
fn echo() {
    let domain = std::env::var("TIDEWIRE_TEST_ELSE").unwrap();
    let bus = Participant::builder().domain(domain.parse().unwrap()).build().unwrap();
    let shares = std::env::var("TIDEWIRE_TEST_SHARES").unwrap() == "true";
    assert_eq!(bus.transports().shm, shares, "shared memory of its own");
    let reader = bus.reader::<Temperature>("there", &everything()).unwrap();
    let writer = bus.writer::<Temperature>("back", &everything()).unwrap();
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

fn is_root() -> bool {
    let root = rustix::process::getuid().is_root();
    if !root {
        tidewire_skip::skip!("becoming another user takes root");
    }
    root
}

/// Serialises copying and spawning. A process forked while another thread writes a copy holds it
/// open, so running the copy fails (ETXTBSY).
static ONE: Mutex<()> = Mutex::new(());

/// This binary where other users may run it.
struct Program {
    child: ChildProgram,
    path: PathBuf,
    _dir: tempfile::TempDir,
}

impl Program {
    fn new(child: ChildProgram) -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).unwrap();
        let path = dir.path().join("test");
        let _one = ONE.lock();
        fs::copy(std::env::current_exe().unwrap(), &path).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o755)).unwrap();
        Self { child, path, _dir: dir }
    }

    /// Starts it through `command`, which it is the last argument of.
    fn start(&self, mut command: Command, domain: u16, shares: bool) -> KillOnDrop {
        let _one = ONE.lock();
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

/// As another user, without any rights.
fn as_user() -> Command {
    let mut command = Command::new("env");
    command.uid(USER).gid(USER);
    command
}

/// With another /dev/shm, as in a container.
fn contained() -> Command {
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

fn bus(domain: u16) -> Participant {
    Participant::builder().domain(domain).build().unwrap()
}

/// Both sides on both transports: samples go by DDS, each once, and the other side logs nothing.
fn exchange(bus: &Participant, mut other: KillOnDrop) {
    let writer = bus.writer::<Temperature>("there", &everything()).unwrap();
    let reader = bus.reader::<Temperature>("back", &everything()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    reader.wait_for_writers(1, TIMEOUT).unwrap();
    let topics = bus.topics();
    let theirs = topics.iter().flat_map(|topic| topic.writers.iter().chain(&topic.readers));
    assert!(theirs.filter(|endpoint| !endpoint.own).all(|endpoint| !endpoint.local));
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
    drop(reader);
    let mut stderr = String::new();
    other.0.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
    assert!(other.0.wait().unwrap().success(), "{stderr}");
    assert_eq!(stderr, "");
}

#[test]
fn another_user_is_matched_over_dds_in_either_order() {
    let child = ChildProgram::new(echo);
    if !is_root() {
        return;
    }
    let program = Program::new(child);
    let domain = tidewire_bus::testing::free_domain();
    let first = bus(domain);
    exchange(&first, program.start(as_user(), domain, true));
    drop(first);

    let domain = tidewire_bus::testing::free_domain();
    let other = program.start(as_user(), domain, true);
    until("the other user's directory", || other_users().contains(&USER));
    exchange(&bus(domain), other);
    until("its removal", || !other_users().contains(&USER));
}

#[test]
fn another_user_in_our_directory_continues_without_shared_memory() {
    let child = ChildProgram::new(echo);
    if !is_root() {
        return;
    }
    let domain = tidewire_bus::testing::free_domain();
    let ours = bus(domain);
    let uid = rustix::process::getuid().as_raw();
    let mut command = as_user();
    command.arg(format!("TIDEWIRE_SHM_DIR=/dev/shm/tidewire-{uid}"));
    exchange(&ours, Program::new(child).start(command, domain, false));
}

#[test]
fn a_container_is_met_over_dds() {
    let child = ChildProgram::new(echo);
    if !is_root() {
        return;
    }
    let domain = tidewire_bus::testing::free_domain();
    let ours = bus(domain);
    exchange(&ours, Program::new(child).start(contained(), domain, true));
}
