//! A few seeded power cuts, and the wear of a quiet load. `tests/power` has the simulated disk and
//! the scenarios, and `make power-cuts` runs all of them.

use tidewire_tests::{Peer, binary};

/// The exit code of `tests/power/run.py` on a machine that lacks what it needs.
const CANNOT_RUN: i32 = 2;

fn run(scenarios_and_options: &str) {
    let mut python = Peer::python("../power/run.py");
    python.arg(binary()).args(scenarios_and_options.split(' '));
    let output = python.output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    if output.status.code() == Some(CANNOT_RUN) && errors.starts_with("power cuts need") {
        return tidewire_skip::skip!("{}", errors.trim());
    }
    assert!(output.status.success(), "{report}{errors}");
}

#[test]
fn a_recording_keeps_what_it_has_acknowledged() {
    run("harness creation samples --fs ext4 --cache pages --each 3");
}

#[test]
fn the_first_flush_and_the_outputs_of_commands_survive() {
    run("first_flush outputs --fs xfs --cache lost --each 1");
}

#[test]
fn an_office_records_each_sample_once() {
    run("office hand-over --fs ext4 --cache pages --each 2");
}

#[test]
fn quiet_loads_spare_the_device() {
    // A `sync` by any program of the machine also writes this disk's cache back, hence the margin.
    // A sync for each commit or each feed would write over 50 GB.
    run("recorder_wear bridge_wear mqtt_wear --fs ext4 --wear-seconds 8 --max-wear 25");
}
