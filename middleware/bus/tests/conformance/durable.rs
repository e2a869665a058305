//! Samples that outlive their writer: a durability service keeps them.
//!
//! Each conformance case in this file runs once for each `cell` of the QoS support table (a
//! transport, typed or raw, keyed or not), and returns how well the policy is supported there.

use std::sync::atomic::{AtomicBool, Ordering};

use tidewire_bus::{DurabilityService, Participant, Sample};
use tidewire_qos::Qos;
use tidewire_qos::policy::{Durability, History};

use crate::common::{lossless_qos, until};
use crate::conformance::cases::Finding;
use crate::conformance::harness::{Combination, Hosts, Instance};

const NEVER_EXPIRES: i64 = 0;

pub fn transient(cell: &Combination<'_>) -> Finding {
    check_samples_outlive_writer(cell, Durability::Transient)
}

pub fn persistent(cell: &Combination<'_>) -> Finding {
    check_samples_outlive_writer(cell, Durability::Persistent)
}

/// Responds to history requests for `topic` until `stop`.
fn serve(server: &Participant, topic: &str, kept: &[Sample], stop: &AtomicBool) {
    let service = DurabilityService::new(server).unwrap();
    while !stop.load(Ordering::Acquire) {
        for request in service.requests() {
            let history = if request.topic == topic { kept } else { &[] };
            let samples = history.iter().map(|sample| (sample.clone(), NEVER_EXPIRES));
            service.answer(&request, samples).unwrap();
        }
        std::thread::sleep(std::time::Duration::from_millis(5));
    }
}

fn check_samples_outlive_writer(cell: &Combination<'_>, durability: Durability) -> Finding {
    // The service is discovered only over DDS.
    let hosts = Hosts::with_dds_discovery(cell);
    let server = hosts.join_another("plant/keeper");
    if cell.is_shm() {
        let without_dds = cell.reader("alone", &Qos { durability, ..lossless_qos() });
        assert!(without_dds.is_err(), "a participant that finds no service");
    }
    let cell = &cell.on(&hosts);
    let mut qos = Qos { durability, ..lossless_qos() };
    qos.durability_service.history = History::KeepAll;

    // The first writer writes 1 to 6, which the server records, and leaves.
    let early = cell.reader("kept", &qos).unwrap();
    let topic = cell.raw_topic("kept");
    let recorder = server
        .raw_reader(&topic, &Qos { durability: Durability::TransientLocal, ..lossless_qos() })
        .unwrap();
    let first = cell.writer("kept", &qos).unwrap();
    first.wait_for_matches(2);
    for value in 1..=6 {
        first.write(Instance((value % 3) as u8), value);
    }
    let mut kept = Vec::new();
    until("the recorder", || {
        recorder.take_into(&mut kept, 100);
        kept.len() == 6
    });
    assert_eq!(early.take_values_up_to(6), [1, 2, 3, 4, 5, 6]);
    drop(first);
    until("the writer's end", || early.matched_writers() == 0);

    // The server serves that history to late readers, and a second writer writes 7.
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| serve(&server, &topic.name, &kept, &stop));
        let _stop = StopOnDrop(&stop);
        let late = cell.reader("kept", &qos).unwrap();
        let volatile = cell.reader("kept", &lossless_qos()).unwrap();
        assert!(late.wait_for_history(), "a service answers");
        let second = cell.writer("kept", &qos).unwrap();
        second.wait_for_matches(3);
        second.write(Instance(1), 7);

        assert_eq!(late.take_values_up_to(7), [1, 2, 3, 4, 5, 6, 7], "history, then what is new");
        assert_eq!(early.take_values_up_to(7), [7], "it had the rest from the writer");
        assert_eq!(volatile.take_values_up_to(7), [7]);

        // Once the service has answered both, a duplicate would come before the next sample.
        assert!(early.wait_for_history());
        second.write(Instance(1), 8);
        for reader in [&early, &late, &volatile] {
            let mut received = Vec::new();
            until("the next sample", || {
                received.extend(reader.drain().iter().map(|change| change.value));
                received.contains(&8)
            });
            assert_eq!(received, [8]);
        }
        assert_eq!((late.lost(), early.lost()), (0, 0));
    });

    Finding::mostly(if cell.is_cyclone() {
        "from a durability service, `tidewire record --durable`; without one as VOLATILE"
    } else {
        "from a durability service, `tidewire record --durable`; without one as TRANSIENT_LOCAL"
    })
}

/// A live writer keeps for late joiners what DURABILITY_SERVICE says, not what HISTORY does. What a
/// service keeps is tested in the recorder.
pub fn durability_service(cell: &Combination<'_>) -> Finding {
    let hosts = Hosts::with_dds_discovery(cell);
    let cell = &cell.on(&hosts);
    let mut qos = Qos { durability: Durability::Transient, ..lossless_qos() };
    qos.durability_service.history = History::KeepLast(2);
    let writer = cell.writer("depth", &qos).unwrap();
    for value in 1..=8 {
        writer.write(Instance((value % 2) as u8), value);
    }

    let reader = cell.reader("depth", &qos).unwrap();
    writer.wait_for_matches(1);
    reader.wait_for_matches(1);
    // The history must have arrived before a new sample replaces a part of it.
    let mut received = if cell.is_cyclone() { Vec::new() } else { reader.take_values_up_to(8) };
    writer.write(Instance(0), 9);
    received.extend(reader.take_values_up_to(9));

    if cell.is_cyclone() {
        assert_eq!(received, [9]);
        return Finding::mostly(
            "by the durability service; Cyclone DDS writers keep nothing themselves",
        );
    }
    let kept: &[u32] = if cell.keyed { &[5, 6, 7, 8, 9] } else { &[7, 8, 9] };
    if cell.is_shm() {
        assert_eq!(received, kept, "two of each instance");
        return Finding::kept();
    }
    assert!(received.ends_with(kept), "{received:?}");
    Finding::mostly("RustDDS does not announce it: tell the durability service")
}

/// Ends the service's thread, also when an assertion fails.
struct StopOnDrop<'flag>(&'flag AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}
