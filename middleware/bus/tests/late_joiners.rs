//! The history that a TRANSIENT_LOCAL writer sends to readers that join late. Each test has two
//! participants of this process.

use std::collections::BTreeMap;

use tidewire_bus::Reader;
use tidewire_qos::Qos;
use tidewire_qos::policy::History;
use tidewire_types::bench::Block64;
use tidewire_types::sensor::Temperature;

use crate::common::*;

fn temperature(point: usize, celsius: f64) -> Temperature {
    Temperature { point: format!("pump{point}"), celsius }
}

fn durable_keep_last(depth: u32) -> Qos {
    Qos { history: History::KeepLast(depth), ..Qos::event() }
}

/// Takes temperatures until there are at least `count`.
fn take_at_least(reader: &Reader<Temperature>, count: usize) -> Vec<f64> {
    let mut received = Vec::new();
    until("history", || {
        received.extend(drain_celsius(reader));
        received.len() >= count
    });
    received
}

/// Takes a history of `count` samples, and asserts that nothing follows it.
fn take_whole_history(reader: &Reader<Temperature>, count: usize) -> Vec<f64> {
    let received = take_at_least(reader, count);
    // A copy over DDS would not be ordered with a later sample in shared memory.
    settle();
    assert!(reader.take().unwrap().is_none());
    received
}

/// Takes at least `count` blocks, and returns the byte that each is filled with.
fn take_fill_bytes(reader: &Reader<Block64>, count: usize) -> Vec<u8> {
    let mut received = Vec::new();
    until("all samples", || {
        while let Some(sample) = reader.take().unwrap() {
            received.push(sample.data.data[0]);
        }
        received.len() >= count
    });
    received
}

#[test]
fn a_late_joiner_gets_the_last_sample_of_every_instance() {
    for transports in [DDS, SHM, BOTH] {
        let (publisher, subscriber) = participant_pair(transports);
        let writer = publisher.writer::<Temperature>("late", &durable_keep_last(1)).unwrap();
        // Instance 0 is written long before the others, and much less often.
        for i in 0..100 {
            writer.write(&temperature(0, f64::from(i))).unwrap();
        }
        for i in 0..300 {
            writer.write(&temperature(1 + i % 3, i as f64)).unwrap();
        }

        let reader = subscriber.reader::<Temperature>("late", &durable_keep_last(1)).unwrap();
        let mut latest = BTreeMap::new();
        until("four instances with their last samples", || {
            while let Some(sample) = reader.take().unwrap() {
                latest.insert(sample.data.point, sample.data.celsius);
            }
            latest.len() == 4 && latest["pump3"] == 299.0
        });
        assert_eq!(latest.into_values().collect::<Vec<_>>(), [99.0, 297.0, 298.0, 299.0]);

        // What is written from now on comes too, once.
        writer.write(&temperature(7, 7.0)).unwrap();
        let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("a live sample");
        assert_eq!(sample.data, temperature(7, 7.0), "{transports:?}");
        if transports == BOTH {
            // A copy over DDS would not be ordered with a later sample in shared memory.
            settle();
        }
        writer.write(&temperature(8, 8.0)).unwrap();
        assert_eq!(take_celsius_up_to(&reader, 8.0), [8.0], "{transports:?}");
        assert_eq!(reader.lost(), 0);
    }
}

#[test]
fn a_second_late_joiner_repeats_nothing_to_the_first() {
    let (publisher, subscriber) = participant_pair(BOTH);
    let writer = publisher.writer::<Temperature>("late", &durable_keep_last(4)).unwrap();
    for i in 0..20 {
        writer.write(&temperature(i % 2, i as f64)).unwrap();
    }

    // The history has the last four samples of both instances.
    let first = subscriber.reader::<Temperature>("late", &durable_keep_last(4)).unwrap();
    let expected: Vec<f64> = (12..20).map(f64::from).collect();
    assert_eq!(take_whole_history(&first, 8), expected);

    let second = subscriber.reader::<Temperature>("late", &durable_keep_last(4)).unwrap();
    assert_eq!(take_whole_history(&second, 8), expected);
    assert!(first.take().unwrap().is_none());
    assert_eq!((first.lost(), second.lost()), (0, 0));
}

#[test]
fn a_volatile_reader_gets_nothing_old() {
    // Over DDS it does: RustDDS writers send their history to every reader.
    for transports in [SHM, BOTH] {
        let (publisher, subscriber) = participant_pair(transports);
        let topic = unkeyed_topic("old");
        let writer = publisher.raw_writer(&topic, &Qos::event()).unwrap();
        for i in 0..5 {
            writer.write_words(&[i]);
        }

        let reader = subscriber.raw_reader(&topic, &Qos::reliable()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        if transports == BOTH {
            // History over DDS would not be ordered with the new sample in shared memory.
            settle();
        }
        writer.write_words(&[9]);

        let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("the new one");
        assert_eq!(first_word(&sample), 9, "{transports:?}");
    }
}

#[test]
fn a_late_joiner_gets_the_whole_history_though_another_reader_is_full() {
    let (publisher, subscriber) = participant_pair(SHM);
    let mut qos = durable_keep_last(64);
    qos.reliability = tidewire_qos::Reliability::Reliable {
        max_blocking_time: tidewire_qos::Duration::from_millis(250),
    };
    let writer = publisher.writer::<Temperature>("late", &qos).unwrap();
    let mut small_queue = qos.clone();
    small_queue.history = History::KeepAll;
    small_queue.resource_limits.max_samples = Some(16);
    let full_reader = subscriber.reader::<Temperature>("late", &small_queue).unwrap();

    const COUNT: usize = 20;
    let mut refused = 0;
    for i in 0..COUNT {
        refused += u32::from(writer.write(&temperature(0, i as f64)).is_err());
    }
    assert!(refused > 0, "the reader that does not take is full");

    let reader = subscriber.reader::<Temperature>("late", &durable_keep_last(64)).unwrap();
    let received = take_at_least(&reader, COUNT);

    assert_eq!(received, (0..COUNT).map(|i| i as f64).collect::<Vec<_>>());
    drop(full_reader);
}

/// A writer cannot look for new readers while a loan is out, but iceoryx2 already delivers to them.
/// The loaned sample must neither overtake the history nor replace it.
#[test]
fn a_reader_that_reuses_a_slot_during_a_loan_gets_the_history_first() {
    let (publisher, subscriber) = participant_pair(SHM);
    let keep_all = Qos { history: History::KeepAll, ..durable_keep_last(64) };
    let writer = publisher.writer::<Block64>("loaned", &durable_keep_last(64)).unwrap();
    let first = subscriber.reader::<Block64>("loaned", &keep_all).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    for i in 1..=5 {
        writer.write(&Block64 { data: [i; 64] }).unwrap();
    }
    assert_eq!(take_fill_bytes(&first, 5), [1, 2, 3, 4, 5]);

    let mut loan = writer.loan().unwrap();
    drop(first);
    let second = subscriber.reader::<Block64>("loaned", &keep_all).unwrap();
    loan.data.fill(6);
    loan.send().unwrap();
    drop(writer);

    assert_eq!(take_fill_bytes(&second, 6), [1, 2, 3, 4, 5, 6]);
    assert_eq!(second.lost(), 0);
}
