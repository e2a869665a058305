//! Policies that decide which samples arrive, and in which order.
//!
//! Each conformance case in this file runs once for each `cell` of the QoS support table (a
//! transport, typed or raw, keyed or not), and returns how well the policy is supported there.

use std::time::Duration as StdDuration;

use tidewire_bus::now_ns;
use tidewire_qos::policy::{
    AccessScope, DataRepresentation, DestinationOrder, Durability, History,
};
use tidewire_qos::{Duration, Qos};

use crate::common::{HOUR_NS, lossless_qos, until};
use crate::conformance::cases::Finding;
use crate::conformance::harness::{AnyReader, AnyWriter, Combination, Instance};

pub fn reliable(cell: &Combination<'_>) -> Finding {
    let (writer, reader) = cell.matched_pair("all", &lossless_qos(), &lossless_qos()).unwrap();

    // The first samples let RustDDS size its cache, which is limited by count.
    for values in [1..=500, 501..=2_500] {
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for value in values.clone() {
                    writer.write(Instance((value % 3) as u8), value);
                }
            });
            assert_eq!(reader.take_values_up_to(*values.end()), values.clone().collect::<Vec<_>>());
        });
    }
    assert_eq!(reader.lost(), 0);
    Finding::kept()
}

/// The writer does not wait for a reader that takes nothing, and what it misses is counted.
pub fn best_effort(cell: &Combination<'_>) -> Finding {
    let qos = Qos { history: History::KeepLast(5), ..Qos::sensor_data() };
    let (writer, reader) = cell.matched_pair("newest", &qos, &qos).unwrap();

    for value in 1..=5_000 {
        writer.write(Instance(0), value);
    }
    // The sockets may still be full of what other cases send, so write until a sample arrives.
    let mut received = Vec::new();
    until("one after the burst", || {
        writer.write(Instance(0), 5_001);
        received.extend(reader.drain().iter().map(|change| change.value));
        received.contains(&5_001)
    });

    assert!(received.is_sorted(), "{received:?}");
    // Over DDS a reader that does not know the key cannot know which samples are replaced.
    let keeps_all = cell.key_is_unknown() && !cell.is_shm();
    assert!(received.len() < 5_001 || keeps_all, "nothing was replaced");
    Finding::kept()
}

pub fn keep_all(cell: &Combination<'_>) -> Finding {
    let (writer, reader) = cell.matched_pair("all", &lossless_qos(), &lossless_qos()).unwrap();

    for value in 1..=200 {
        writer.write(Instance(0), value);
    }
    writer.wait_for_acknowledgments();

    assert_eq!(reader.take_values_up_to(200), (1..=200).collect::<Vec<_>>());
    Finding::kept()
}

/// A reader that has not taken for a while finds the last samples of each instance.
pub fn keep_last(cell: &Combination<'_>) -> Finding {
    let requested = Qos { history: History::KeepLast(2), ..lossless_qos() };
    let (writer, reader) = cell.matched_pair("last", &lossless_qos(), &requested).unwrap();

    for value in 1..=6 {
        cell.deliver_to(&reader, || writer.write(Instance((value % 2) as u8), value));
    }

    let received = reader.take_values_up_to(6);
    if cell.key_is_unknown() && !cell.is_shm() {
        assert_eq!(received, [1, 2, 3, 4, 5, 6]);
        return Finding::mostly("a reader that does not know the key keeps every sample");
    }
    if cell.keyed {
        assert_eq!(received, [3, 4, 5, 6], "two of each instance");
    } else {
        assert_eq!(received, [5, 6]);
    }
    Finding::kept()
}

/// A full reader holds a RELIABLE writer back, and nothing is lost.
pub fn max_samples(cell: &Combination<'_>) -> Finding {
    let mut limited = lossless_qos();
    limited.resource_limits.max_samples = Some(16);
    let (writer, reader) = cell.matched_pair("few", &limited, &limited).unwrap();

    std::thread::scope(|scope| {
        scope.spawn(|| (1..=300).for_each(|value| writer.write(Instance(0), value)));
        std::thread::sleep(StdDuration::from_millis(100));
        assert_eq!(reader.take_values_up_to(300), (1..=300).collect::<Vec<_>>());
    });

    if cell.is_shm() {
        return Finding::kept();
    }
    Finding::mostly(if cell.is_rustdds() {
        "by writers; a reader that keeps all queues 256 MiB, and what comes then is lost"
    } else {
        "a writer's window is 500 kB; a reader that keeps all queues 256 MiB, then loses"
    })
}

/// Writes 1 to 5, lets a VOLATILE reader join, and then writes 6.
fn join_before_sixth_value(
    cell: &Combination<'_>,
    topic: &str,
    offered: &Qos,
) -> (AnyWriter, AnyReader) {
    let writer = cell.writer(topic, offered).unwrap();
    for value in 1..=5 {
        writer.write(Instance(0), value);
    }
    let reader = cell.reader(topic, &lossless_qos()).unwrap();
    writer.wait_for_matches(1);
    reader.wait_for_matches(1);
    writer.write(Instance(0), 6);
    (writer, reader)
}

/// A VOLATILE reader gets nothing that was written before it came.
pub fn volatile(cell: &Combination<'_>) -> Finding {
    let (writer, reader) = join_before_sixth_value(cell, "new", &lossless_qos());
    assert_eq!(reader.take_values_up_to(6), [6]);

    // That holds for samples that another reader of its participant has received.
    let second = cell.reader("new", &lossless_qos()).unwrap();
    writer.wait_for_matches(2);
    second.wait_for_matches(1);
    writer.write(Instance(0), 7);
    assert_eq!((reader.take_values_up_to(7), second.take_values_up_to(7)), (vec![7], vec![7]));

    // It also holds for samples that the writer keeps for others.
    let received = {
        let endpoints = join_before_sixth_value(cell, "kept", &durable());
        let (_, late_reader) = &endpoints;
        late_reader.take_values_up_to(6)
    };
    if cell.is_rustdds() {
        assert!(received.ends_with(&[6]), "{received:?}");
        return Finding::mostly(
            "readers elsewhere also get the history of TRANSIENT_LOCAL writers",
        );
    }
    assert_eq!(received, [6]);
    Finding::kept()
}

fn durable() -> Qos {
    Qos { durability: Durability::TransientLocal, ..lossless_qos() }
}

/// A late joiner gets the last samples of each instance, and then what is new.
pub fn transient_local(cell: &Combination<'_>) -> Finding {
    let last = Qos {
        durability: Durability::TransientLocal,
        history: History::KeepLast(2),
        ..lossless_qos()
    };
    let writer = cell.writer("old", &last).unwrap();
    for value in 1..=8 {
        writer.write(Instance((value % 2) as u8), value);
    }

    let reader = cell.reader("old", &Qos { history: History::KeepAll, ..last.clone() }).unwrap();
    let mut received = reader.take_values_up_to(8);
    writer.write(Instance(0), 9);
    received.extend(reader.take_values_up_to(9));
    received.sort_unstable();

    let kept: &[u32] = if cell.keyed { &[5, 6, 7, 8, 9] } else { &[7, 8, 9] };
    if !cell.is_rustdds() {
        assert_eq!(received, kept, "two of each instance");
        return Finding::kept();
    }
    assert!(received.ends_with(kept), "{received:?}");
    Finding::mostly(
        "late joiners that keep more than the writer's depth get more, if it is there still",
    )
}

pub fn lifespan(cell: &Combination<'_>) -> Finding {
    let short = Qos { lifespan: Duration::from_millis(200), ..lossless_qos() };
    let (writer, reader) = cell.matched_pair("short", &short, &lossless_qos()).unwrap();

    // A lifespan counts from the source time, so only the first sample expires.
    let in_an_hour = now_ns() + HOUR_NS;
    writer.write(Instance(0), 1);
    writer.write_at(Instance(0), 2, in_an_hour);
    std::thread::sleep(StdDuration::from_millis(400));
    writer.write_at(Instance(0), 3, in_an_hour + 1);

    assert_eq!(reader.take_values_up_to(3), [2, 3]);
    Finding::kept()
}

pub fn time_based_filter(cell: &Combination<'_>) -> Finding {
    // Longer than a thread is likely to be preempted, so that no held sample becomes due in
    // between.
    let separation = Duration::from_secs(1);
    for (topic, history) in [("slow", History::KeepAll), ("slow/last", History::KeepLast(8))] {
        let slow = Qos { time_based_filter: separation, history, ..lossless_qos() };
        let (writer, reader) = cell.matched_pair(topic, &lossless_qos(), &slow).unwrap();

        let start = now_ns();
        let offsets_ms = [0, 500, 990, 1000, 1500, 3000, 3200, 3500];
        for (value, ms) in (1..).zip(offsets_ms) {
            writer.write_at(Instance(1), value, start + ms * 1_000_000);
        }

        // 1, 4 and 6 are a second or more apart. RELIABLE guarantees the last one too.
        assert_eq!(reader.take_values_up_to(8), [1, 4, 6, 8]);
    }
    Finding::kept()
}

pub fn by_source(cell: &Combination<'_>) -> Finding {
    let ordered = Qos { destination_order: DestinationOrder::BySourceTimestamp, ..lossless_qos() };
    if cell.key_is_unknown() {
        let error = cell.reader("ordered", &ordered).err().unwrap().to_string();
        assert!(error.contains("DESTINATION_ORDER"), "{error}");
        return Finding::refused("a reader that does not know the key cannot order by source time");
    }

    let (writer, reader) = cell.matched_pair("ordered", &ordered, &ordered).unwrap();
    let start = now_ns();
    for (value, ns) in [(1, 10), (2, 30), (3, 20), (4, 30), (5, 40)] {
        writer.write_at(Instance(1), value, start + ns);
    }
    assert_eq!(reader.take_values_up_to(5), [1, 2, 4, 5], "the third is late");

    // Late samples replace nothing in an idle KEEP_LAST reader.
    let last = Qos { history: History::KeepLast(1), ..ordered.clone() };
    let (writer, reader) = cell.matched_pair("ordered/last", &ordered, &last).unwrap();
    for (value, ns) in [(1, 10), (2, 30), (3, 20)] {
        cell.deliver_to(&reader, || writer.write_at(Instance(1), value, start + ns));
    }
    assert_eq!(reader.take_values_up_to(2), [2]);
    Finding::kept()
}

pub fn transport_priority(cell: &Combination<'_>) -> Finding {
    let urgent = Qos { transport_priority: 7, ..lossless_qos() };
    let (writer, reader) = cell.matched_pair("urgent", &urgent, &lossless_qos()).unwrap();

    writer.write(Instance(0), 1);
    assert_eq!(reader.take_values_up_to(1), [1]);
    Finding::hint("packets are not marked")
}

/// Two writers of one instance are both delivered.
pub fn shared(cell: &Combination<'_>) -> Finding {
    let (first, reader) = cell.matched_pair("shared", &lossless_qos(), &lossless_qos()).unwrap();
    let second = cell.writer("shared", &lossless_qos()).unwrap();
    second.wait_for_matches(1);
    reader.wait_for_matches(2);

    first.write(Instance(1), 1);
    second.write(Instance(1), 2);
    second.wait_for_acknowledgments();
    first.write(Instance(1), 3);
    // A duplicate would come before the last sample of its writer.
    first.write(Instance(1), 4);
    second.write(Instance(1), 5);

    let mut received = Vec::new();
    until("the last sample of each", || {
        received.extend(reader.drain().iter().map(|change| change.value));
        received.contains(&4) && received.contains(&5)
    });
    received.sort_unstable();
    assert_eq!(received, [1, 2, 3, 4, 5]);
    Finding::kept()
}

/// Samples of one instance in the order they were written.
pub fn instance_scope(cell: &Combination<'_>) -> Finding {
    check_ordered_access(cell, AccessScope::Instance)
}

/// Samples of all instances of a writer in the order they were written.
pub fn topic_scope(cell: &Combination<'_>) -> Finding {
    check_ordered_access(cell, AccessScope::Topic)
}

fn check_ordered_access(cell: &Combination<'_>, scope: AccessScope) -> Finding {
    let mut qos = lossless_qos();
    qos.presentation.access_scope = scope;
    qos.presentation.ordered_access = true;
    let (writer, reader) = cell.matched_pair("ordered", &qos, &qos).unwrap();

    for value in 1..=60 {
        writer.write(Instance((value % 3) as u8), value);
    }
    assert_eq!(reader.take_values_up_to(60), (1..=60).collect::<Vec<_>>());
    Finding::kept()
}

pub fn xcdr1(cell: &Combination<'_>) -> Finding {
    check_representation(cell, DataRepresentation::Xcdr1)
}

pub fn xcdr2(cell: &Combination<'_>) -> Finding {
    check_representation(cell, DataRepresentation::Xcdr2)
}

fn check_representation(cell: &Combination<'_>, representation: DataRepresentation) -> Finding {
    let qos = Qos { data_representation: vec![representation], ..lossless_qos() };
    let (writer, reader) = cell.matched_pair("encoded", &qos, &qos).unwrap();

    for value in 1..=3 {
        writer.write(Instance(1), value);
    }
    assert_eq!(reader.take_values_up_to(3), [1, 2, 3]);
    Finding::kept()
}
