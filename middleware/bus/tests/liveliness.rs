//! Writers in a process that is stopped, resumed and killed. This test runs its own binary again
//! as that process.

use std::io::{BufRead, BufReader, Lines};
use std::process::{ChildStdout, Command, Stdio};

use crate::common::*;
use tidewire_bus::{Change, Participant, Reader, Transports};
use tidewire_idl::InstanceState;
use tidewire_qos::policy::{LivelinessKind, Ownership};
use tidewire_qos::{Duration, Liveliness, Qos};
use tidewire_types::sensor::Temperature;

const TOPIC: &str = "plant/temperature";

/// Cyclone DDS asserts a writer's liveliness after four fifths of it, which a loaded machine may delay.
const LEASE: std::time::Duration = std::time::Duration::from_millis(2_500);

fn lively() -> Qos {
    let lease = Duration::from_nanos(LEASE.as_nanos() as u64);
    let liveliness = Liveliness { kind: LivelinessKind::Automatic, lease };
    Qos { liveliness, ownership: Ownership::Exclusive, ..everything() }
}

fn temperature(celsius: f64) -> Temperature {
    Temperature { point: "pump1".into(), celsius }
}

/// The process that is stopped: writes once, and when it has found that its liveliness was lost, says
/// so.
fn write_and_report_lost_liveliness() {
    let transports = std::env::var("TIDEWIRE_TEST_LIVELINESS").unwrap();
    let transports = if transports == "shm" { SHM } else { DDS };
    let domain = std::env::var("TIDEWIRE_TEST_DOMAIN").unwrap().parse().unwrap();
    let bus = Participant::builder().domain(domain).transports(transports).build().unwrap();
    let qos = Qos { ownership_strength: 9, ..lively() };
    let writer = bus.writer::<Temperature>(TOPIC, &qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    writer.write(&temperature(1.0)).unwrap();
    // A loaded machine may make it lose some before.
    let before = writer.liveliness_lost().total;
    println!("written");
    until("its liveliness to be lost", || writer.liveliness_lost().total > before);
    writer.write(&temperature(3.0)).unwrap();
    println!("lost");
    std::thread::sleep(2 * TIMEOUT);
}

struct Other {
    process: KillOnDrop,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Other {
    fn start(program: &ChildProgram, domain: u16, transports: &str) -> Self {
        let mut process = KillOnDrop::spawn(
            program
                .command()
                .env("TIDEWIRE_TEST_LIVELINESS", transports)
                .env("TIDEWIRE_TEST_DOMAIN", domain.to_string())
                .env(tidewire_bus::BACKEND_VARIABLE, "cyclone")
                .stdout(Stdio::piped()),
        );
        let lines = BufReader::new(process.0.stdout.take().unwrap()).lines();
        Self { process, lines }
    }

    fn await_line(&mut self, word: &str) {
        assert!(
            self.lines.by_ref().any(|line| line.unwrap().contains(word)),
            "it never printed {word}"
        );
    }

    fn signal(&self, signal: &str) {
        let pid = self.process.0.id().to_string();
        assert!(Command::new("kill").args([signal, &pid]).status().unwrap().success());
    }
}

/// Everything the reader receives, in order: a value, or the end of the instance.
fn next_change(reader: &Reader<Temperature>) -> Option<Result<f64, InstanceState>> {
    match reader.take_change().unwrap()? {
        Change::Data(sample) => Some(Ok(sample.data.celsius)),
        Change::Ended { info, key } => {
            assert_eq!(info.key, tidewire_idl::TypeSupport::key_hash(&temperature(0.0)));
            assert!(key.is_none(), "no key was sent");
            Some(Err(info.state))
        }
    }
}

fn a_stopped_process_is_noticed(transports: Transports, name: &str) {
    let program = ChildProgram::new(write_and_report_lost_liveliness);
    let domain = tidewire_bus::testing::free_domain();
    let bus = Participant::builder().domain(domain).transports(transports).build().unwrap();
    let reader = bus.reader::<Temperature>(TOPIC, &lively()).unwrap();
    let mut other = Other::start(&program, domain, name);
    other.await_line("written");
    let counts = || {
        let status = reader.liveliness_changed();
        (status.alive_count, status.not_alive_count)
    };
    let mut all = Vec::new();
    let mut next = |what: &str, expected| {
        until(what, || {
            all.extend(next_change(&reader));
            all.last() == Some(&expected)
        });
    };
    next("the first sample", Ok(1.0));
    until("it to be alive", || counts() == (1, 0));

    other.signal("-STOP");
    // The status is never read, so the reader must detect this itself.
    next("the end of its instance", Err(InstanceState::Unregistered));
    assert_eq!(counts(), (0, 1));
    assert!(reader.liveliness_changed().last.is_some());
    let weak = bus.writer::<Temperature>(TOPIC, &lively()).unwrap();
    weak.wait_for_readers(1, TIMEOUT).unwrap();
    weak.write(&temperature(2.0)).unwrap();
    next("the weaker writer", Ok(2.0));

    // On Cyclone DDS it may have asserted its liveliness a while before it was stopped, and has not been
    // stopped for its lease yet.
    std::thread::sleep(LEASE + LEASE / 5);
    other.signal("-CONT");
    other.await_line("lost");
    next("the stronger writer", Ok(3.0));
    until("both to be alive", || counts() == (2, 0));

    let changes = reader.liveliness_changed().changes;
    other.signal("-KILL");
    until("the other to be gone", || counts() == (1, 0) || counts() == (1, 1));
    assert!(reader.liveliness_changed().changes > changes);
    drop(weak);
    next("the end of the instance", Err(InstanceState::Unregistered));
}

#[test]
fn a_stopped_process_is_noticed_over_shared_memory() {
    a_stopped_process_is_noticed(SHM, "shm");
}

#[test]
#[cfg(feature = "cyclone")]
fn a_stopped_process_is_noticed_over_cyclone() {
    tidewire_bus::Backend::Cyclone.choose();
    a_stopped_process_is_noticed(DDS, "dds");
}
