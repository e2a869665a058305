//! The commands of the full program that use a live bus: `view` and `sim`.
//!
//! Each test joins a domain of its own with participants in this process, and runs the binary
//! there.

use tidewire_bus::testing::free_domain;
use tidewire_qos::Qos;
use tidewire_qos::policy::Ownership;
use tidewire_tests::participant;
use tidewire_tests::process::{
    TIMEOUT, exits_with, interrupt, json_of, sees_participant, start, until,
};
use tidewire_types::sensor::{Temperature, Vibration};

#[test]
fn viewers_and_bridges_have_the_name_they_are_given() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("run.rrd").display().to_string();
    let domain = free_domain();
    let bus = participant(domain, "plant/pump1");

    for (args, name) in [
        (&["view", "--save", &file, "--name", "eyes"][..], "eyes"),
        (&["bridge", "--site", "plant", "--name", "crossing"], "tidewire-bridge:crossing"),
        (&["bridge", "--site", "plant"], "tidewire-bridge:plant"),
    ] {
        let child = start(args, domain);
        until(name, || sees_participant(&bus, name));
        exits_with(0, &interrupt(child));
    }
}

#[test]
fn the_viewer_reads_topics_of_exclusive_ownership() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("run.rrd").display().to_string();
    let domain = free_domain();
    let bus = participant(domain, "plant/pump1");
    let exclusive = Qos { ownership: Ownership::Exclusive, ..Qos::reliable() };
    let writer = bus.writer::<Temperature>("temperature", &exclusive).unwrap();
    let child = start(&["view", "--save", &file], domain);
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    exits_with(0, &interrupt(child));
}

#[test]
fn a_simulator_writes_its_point_and_counts_its_samples_in_json() {
    let domain = free_domain();
    let bus = participant(domain, "reader");
    let reader = bus.reader::<Vibration>("vibration", &Qos::reliable()).unwrap();
    let pump = start(&["sim", "pump", "--point", "plant/p", "--faults", "none", "--json"], domain);
    for _ in 0..100 {
        assert_eq!(reader.recv_timeout(TIMEOUT).unwrap().expect("it comes").data.point, "plant/p");
    }
    drop(reader);

    let report = json_of(&interrupt(pump));
    assert!(report["topics"]["vibration"]["written"].as_u64() >= Some(100), "{report}");
}
