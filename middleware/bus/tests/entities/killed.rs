//! A cached reader reports the instances of a killed writer as having no writers. The writer is a
//! child process, which gets its domain and its transport from the environment.

use std::process::Stdio;
use std::time::Duration;

use tidewire_bus::{InstanceStateKind, States, StatusMask, Transports};
use tidewire_types::sensor::Temperature;

use crate::common::*;
use crate::entities::harness::{Instance, MAX_SAMPLES, temperature};

/// Over DDS a participant that falls silent stays matched until its lease expires: up to a minute.
const LEASE: Duration = Duration::from_secs(120);

fn transports_from_env() -> Transports {
    if std::env::var("TIDEWIRE_TEST_ENTITIES_OVER").is_ok_and(|over| over == "dds") {
        DDS
    } else {
        SHM
    }
}

/// The child process writes three samples and waits to be killed.
fn write_and_wait() {
    let domain = std::env::var("TIDEWIRE_TEST_ENTITIES_DOMAIN").unwrap();
    let bus = join(domain.parse().unwrap(), "other/process", transports_from_env());
    let writer = bus.writer::<Temperature>("killed", &lossless_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    for value in 1..=3 {
        writer.write(&temperature(Instance(1), value)).unwrap();
    }
    loop {
        std::thread::park();
    }
}

fn check_killed_writer(transport_name: &str, transports: Transports) {
    let program = ChildProgram::new(write_and_wait);
    let domain = tidewire_bus::testing::free_domain();
    let bus = join(domain, "reader", transports);
    let reader = bus.cached_reader::<Temperature>("killed", &lossless_qos()).unwrap();
    let set = bus.wait_set();
    let ended = reader.read_condition(States::NOT_ALIVE);
    set.attach(&ended).unwrap();
    let mut child = KillOnDrop::spawn(
        program
            .command()
            .env("TIDEWIRE_TEST_ENTITIES_DOMAIN", domain.to_string())
            .env("TIDEWIRE_TEST_ENTITIES_OVER", transport_name)
            .stdout(Stdio::null()),
    );
    until("its samples", || reader.read(MAX_SAMPLES, States::ALIVE).unwrap().len() == 3);
    until("the match", || reader.subscription_matched().current == 1);

    child.0.kill().unwrap();
    child.0.wait().unwrap();

    let active = set.wait(LEASE);
    assert!(active.len() == 1 && active[0] == ended, "its end was not noticed within {LEASE:?}");
    let taken = reader.take_with(&ended, MAX_SAMPLES).unwrap();
    assert_eq!(taken.len(), 4, "nothing it wrote is lost");
    let end = &taken[3];
    assert_eq!(end.states.instance_state, InstanceStateKind::NotAliveNoWriters);
    assert!(end.data.is_none() && end.key.as_ref().unwrap().point == "p1");
    assert!(reader.status_changes().contains(StatusMask::SUBSCRIPTION_MATCHED));
    assert_eq!(reader.subscription_matched().current, 0);
}

#[test]
fn on_shared_memory_the_instances_of_a_killed_writer_have_no_writers() {
    check_killed_writer("shm", SHM);
}

#[test]
fn over_dds_the_instances_of_a_killed_writer_have_no_writers() {
    check_killed_writer("dds", DDS);
}
