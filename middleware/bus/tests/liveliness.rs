//! A reader notices when the process of a writer is stopped, resumed and killed.
//!
//! A child process owns an instance (EXCLUSIVE ownership) and writes 1.0 at its start and 3.0 after
//! the stop. A weaker writer in the test writes 2.0 in between.

use std::io::{BufRead, BufReader, Lines};
use std::process::{ChildStdout, Command, Stdio};

use tidewire_bus::{Change, Participant, Reader, Transports};
use tidewire_idl::InstanceState;
use tidewire_qos::policy::{LivelinessKind, Ownership};
use tidewire_qos::{Duration, Liveliness, Qos};
use tidewire_types::sensor::Temperature;

use crate::common::*;

const TOPIC: &str = "plant/temperature";

/// Cyclone DDS asserts a writer's liveliness after four fifths of the lease. The last fifth must
/// cover the delays of a loaded machine.
const LEASE: std::time::Duration = std::time::Duration::from_millis(2_500);

fn leased_qos() -> Qos {
    let lease = Duration::from_nanos(LEASE.as_nanos() as u64);
    let liveliness = Liveliness { kind: LivelinessKind::Automatic, lease };
    Qos { liveliness, ownership: Ownership::Exclusive, ..lossless_qos() }
}

fn temperature(celsius: f64) -> Temperature {
    Temperature { point: "pump1".into(), celsius }
}

/// The child process writes once, waits until it has lost its liveliness, and writes again. It
/// prints a line after each write.
fn write_and_report_lost_liveliness() {
    let transports = std::env::var("TIDEWIRE_TEST_LIVELINESS").unwrap();
    let transports = if transports == "shm" { SHM } else { DDS };
    let domain = std::env::var("TIDEWIRE_TEST_DOMAIN").unwrap().parse().unwrap();
    let bus = Participant::builder().domain(domain).transports(transports).build().unwrap();
    let qos = Qos { ownership_strength: 9, ..leased_qos() };
    let writer = bus.writer::<Temperature>(TOPIC, &qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    writer.write(&temperature(1.0)).unwrap();

    // On a loaded machine it may have lost its liveliness already.
    let before = writer.liveliness_lost().total;
    println!("written");
    until("its liveliness to be lost", || writer.liveliness_lost().total > before);
    writer.write(&temperature(3.0)).unwrap();
    println!("lost");
    std::thread::sleep(2 * TIMEOUT);
}

struct WriterProcess {
    process: KillOnDrop,
    lines: Lines<BufReader<ChildStdout>>,
}

impl WriterProcess {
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

    fn await_line(&mut self, text: &str) {
        assert!(
            self.lines.by_ref().any(|line| line.unwrap().contains(text)),
            "it never printed {text}"
        );
    }

    fn signal(&self, signal: &str) {
        let pid = self.process.0.id().to_string();
        assert!(Command::new("kill").args([signal, &pid]).status().unwrap().success());
    }
}

/// What the reader receives of the instance.
#[derive(PartialEq)]
enum Update {
    Value(f64),
    Ended(InstanceState),
}

fn take_update(reader: &Reader<Temperature>) -> Option<Update> {
    match reader.take_change().unwrap()? {
        Change::Data(sample) => Some(Update::Value(sample.data.celsius)),
        Change::Ended { info, key } => {
            assert_eq!(info.key, tidewire_idl::TypeSupport::key_hash(&temperature(0.0)));
            assert!(key.is_none(), "no key was sent");
            Some(Update::Ended(info.state))
        }
    }
}

/// Takes updates up to `expected`.
fn wait_for_update(reader: &Reader<Temperature>, what: &str, expected: Update) {
    until(what, || take_update(reader).is_some_and(|update| update == expected));
}

/// How many of a reader's writers are alive, and how many have let their lease run out.
#[derive(Debug, PartialEq)]
struct Writers {
    alive: u32,
    silent: u32,
}

fn writers_of(reader: &Reader<Temperature>) -> Writers {
    let status = reader.liveliness_changed();
    Writers { alive: status.alive_count, silent: status.not_alive_count }
}

fn a_stopped_process_is_noticed(transports: Transports, name: &str) {
    let program = ChildProgram::new(write_and_report_lost_liveliness);
    let domain = tidewire_bus::testing::free_domain();
    let bus = Participant::builder().domain(domain).transports(transports).build().unwrap();
    let reader = bus.reader::<Temperature>(TOPIC, &leased_qos()).unwrap();
    let mut owner = WriterProcess::start(&program, domain, name);
    owner.await_line("written");
    wait_for_update(&reader, "the first sample", Update::Value(1.0));
    until("it to be alive", || writers_of(&reader) == Writers { alive: 1, silent: 0 });

    owner.signal("-STOP");
    // The status is never read, so the reader must detect this itself.
    wait_for_update(&reader, "the end of its instance", Update::Ended(InstanceState::Unregistered));
    assert_eq!(writers_of(&reader), Writers { alive: 0, silent: 1 });
    assert!(reader.liveliness_changed().last.is_some());

    let weak = bus.writer::<Temperature>(TOPIC, &leased_qos()).unwrap();
    weak.wait_for_readers(1, TIMEOUT).unwrap();
    weak.write(&temperature(2.0)).unwrap();
    wait_for_update(&reader, "the weaker writer", Update::Value(2.0));

    // On Cyclone DDS the last assertion may lie well before the stop. Make the stop itself last
    // longer than the lease.
    std::thread::sleep(LEASE + LEASE / 5);
    owner.signal("-CONT");
    owner.await_line("lost");
    wait_for_update(&reader, "the stronger writer", Update::Value(3.0));
    until("both to be alive", || writers_of(&reader) == Writers { alive: 2, silent: 0 });

    let changes = reader.liveliness_changed().changes;
    owner.signal("-KILL");
    until("the other to be gone", || {
        matches!(writers_of(&reader), Writers { alive: 1, silent: 0 | 1 })
    });
    assert!(reader.liveliness_changed().changes > changes);

    drop(weak);
    wait_for_update(&reader, "the end of the instance", Update::Ended(InstanceState::Unregistered));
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
