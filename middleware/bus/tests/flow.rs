//! The flow of samples between two participants of this process: bursts, waking a reader,
//! TIME_BASED_FILTER, and writers that wait. Raw samples carry their number as a `u32` word.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use tidewire_bus::{RawReader, Sample, Transports};
use tidewire_qos::Qos;
use tidewire_qos::policy::Reliability;

use crate::common::*;

/// RustDDS has sized its cache for an unknown type after this many samples.
const WARM_UP: u32 = 300;

/// Takes into `samples` until there are at least `count`.
#[track_caller]
fn take_at_least(reader: &RawReader, samples: &mut Vec<Sample>, count: usize) {
    until("all of them", || {
        reader.take_into(samples, usize::MAX);
        samples.len() >= count
    });
}

/// Takes up to `max` samples and drops them, which frees the writer's memory. Returns how many.
fn discard(reader: &RawReader, max: usize) -> usize {
    let mut samples = Vec::new();
    reader.take_into(&mut samples, max);
    samples.len()
}

fn assert_burst_is_lossless(transports: Transports) {
    const COUNT: u32 = 20_000;
    let (publisher, subscriber) = participant_pair(transports);
    let topic = unkeyed_topic("burst");
    let (reader, writer) = connect(&publisher, &subscriber, &topic);

    // RustDDS acknowledges more than it caches if the taking thread gets no CPU. The type is
    // unknown, so it must see some samples first to size its cache.
    let taken = Arc::new(AtomicU32::new(0));
    let reader_progress = taken.clone();
    let feeder = std::thread::spawn(move || {
        for i in 0..COUNT {
            until("the reader to catch up", || {
                let taken = reader_progress.load(Ordering::Relaxed);
                let max_lead = if taken < WARM_UP { 500 } else { 4_000 };
                i - taken < max_lead
            });
            let mut words = [0; 16];
            words[0] = i;
            writer.write_words_at(&words, i64::from(i));
        }
        writer
    });

    let mut received = Vec::with_capacity(COUNT as usize);
    until("the whole burst", || {
        reader.take_into(&mut received, usize::MAX);
        taken.store(received.len() as u32, Ordering::Relaxed);
        received.len() >= COUNT as usize
    });
    let writer = feeder.join().unwrap();

    assert!(received.iter().enumerate().all(|(i, sample)| first_word(sample) == i as u32));
    assert_nothing_more(&reader, &writer);
    assert_eq!(reader.lost(), 0, "{transports:?}");
}

#[test]
fn a_reliable_burst_is_lossless_over_dds() {
    assert_burst_is_lossless(DDS);
}

#[test]
fn a_reliable_burst_is_lossless_over_shared_memory() {
    assert_burst_is_lossless(SHM);
}

#[test]
fn a_reader_that_sleeps_through_thousands_of_samples_has_them_all() {
    // RustDDS alone would keep 64.
    let (publisher, subscriber) = participant_pair(DDS);
    let topic = keyed_topic("sleep");
    let (reader, writer) = connect(&publisher, &subscriber, &topic);
    let write = |i| writer.write_words(&[i % 7, i]);
    let mut received = Vec::new();
    (0..WARM_UP).for_each(write);
    take_at_least(&reader, &mut received, WARM_UP as usize);

    (WARM_UP..3_000).for_each(write);
    assert!(writer.wait_for_acknowledgments(TIMEOUT));

    take_at_least(&reader, &mut received, 3_000);
    assert_eq!(reader.lost(), 0);
}

#[test]
fn waiting_ends_when_a_sample_comes_and_misses_none() {
    for transports in [DDS, SHM, BOTH] {
        let (publisher, subscriber) = participant_pair(transports);
        let topic = unkeyed_topic("wake");
        let (reader, writer) = connect(&publisher, &subscriber, &topic);

        let feeder = std::thread::spawn(move || {
            for i in 0..50 {
                std::thread::sleep(Duration::from_millis(u64::from(i % 3)));
                writer.write_words(&[i]);
            }
            writer
        });

        let mut received = Vec::new();
        while received.len() < 50 {
            reader.take_into(&mut received, 100);
            if received.len() < 50 {
                // Some of the waits have no time limit.
                let timeout = if received.len() % 2 == 0 { TIMEOUT } else { Duration::MAX };
                assert!(subscriber.wait(timeout), "{transports:?}: a wake-up was missed");
            }
        }
        feeder.join().unwrap();
    }
}

#[test]
fn async_readers_are_woken() {
    let (publisher, subscriber) = participant_pair(BOTH);
    let topic = unkeyed_topic("async");
    let (reader, writer) = connect(&publisher, &subscriber, &topic);

    let feeder = std::thread::spawn(move || {
        for i in 0..20 {
            std::thread::sleep(Duration::from_millis(1));
            writer.write_words(&[i]);
        }
        writer
    });

    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    runtime.block_on(async {
        for i in 0..20 {
            let sample = tokio::time::timeout(TIMEOUT, reader.recv()).await.unwrap().unwrap();
            assert_eq!(first_word(&sample), i);
        }
    });
    feeder.join().unwrap();
}

/// Longer than a thread is likely to be preempted.
const SEPARATION: tidewire_qos::Duration = tidewire_qos::Duration::from_secs(1);

#[test]
fn a_time_based_filter_thins_a_stream() {
    let reliable = lossless_qos().reliability;
    // Under RELIABLE the last sample comes, too. Without it any may get lost on the wire.
    for (transports, reliability, expected) in [
        (DDS, reliable, &[0, 10, 20, 30, 40, 49][..]),
        (SHM, reliable, &[0, 10, 20, 30, 40, 49]),
        (SHM, Reliability::BestEffort, &[0, 10, 20, 30, 40]),
    ] {
        let (publisher, subscriber) = participant_pair(transports);
        let topic = unkeyed_topic("thin");
        let qos = Qos { time_based_filter: SEPARATION, reliability, ..lossless_qos() };
        let reader = subscriber.raw_reader(&topic, &qos).unwrap();
        let writer = publisher.raw_writer(&topic, &lossless_qos()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        reader.wait_for_writers(1, TIMEOUT).unwrap();

        // The source times are a tenth of a second apart.
        for tenth in 0..50 {
            writer.write_words_at(&[tenth], 1 + i64::from(tenth) * 100_000_000);
        }

        let mut received = Vec::new();
        until("all of them", || {
            reader.take_into(&mut received, 100);
            received.len() >= expected.len()
        });

        // A sample that is still held would come within the separation.
        std::thread::sleep(Duration::from_millis(1300));
        reader.take_into(&mut received, 100);
        let received: Vec<u32> = received.iter().map(first_word).collect();
        assert_eq!(received, expected, "{transports:?} {reliability:?}");
    }
}

/// Every kind of wait is woken for the last sample.
#[test]
fn the_last_sample_that_a_time_based_filter_holds_wakes_waiters() {
    for transports in [DDS, SHM] {
        let (publisher, subscriber) = participant_pair(transports);
        let topic = unkeyed_topic("last");
        let brief = tidewire_qos::Duration::from_millis(100);
        let qos = Qos { time_based_filter: brief, ..lossless_qos() };
        let blocking = subscriber.raw_reader(&topic, &qos).unwrap();
        let asynchronous = subscriber.raw_reader(&topic, &qos).unwrap();
        let listening = subscriber.raw_reader(&topic, &qos).unwrap();
        let (found, heard) = std::sync::mpsc::channel();
        listening
            .on_data(move |reader| {
                while let Ok(Some(sample)) = reader.take() {
                    let _ = found.send(first_word(&sample));
                }
            })
            .unwrap();
        let writer = publisher.raw_writer(&topic, &lossless_qos()).unwrap();
        writer.wait_for_readers(3, TIMEOUT).unwrap();

        for value in [1, 2, 3] {
            writer.write_words_at(&[value], i64::from(value));
        }

        // The filter passes 1, and holds 2 until 3 replaces it.
        for value in [1, 3] {
            assert_eq!(recv_first_word(&blocking), value);
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async {
            for value in [1, 3] {
                let sample = tokio::time::timeout(TIMEOUT, asynchronous.recv()).await;
                assert_eq!(first_word(&sample.unwrap().unwrap()), value);
            }
        });
        for value in [1, 3] {
            assert_eq!(heard.recv_timeout(TIMEOUT).unwrap(), value);
        }
    }
}

#[test]
fn an_undelivered_sample_can_be_retried_without_a_gap() {
    let (publisher, subscriber) = participant_pair(SHM);
    let topic = unkeyed_topic("again");
    let max_blocking_time = tidewire_qos::Duration::from_nanos(1_000_000);
    let qos = Qos { reliability: Reliability::Reliable { max_blocking_time }, ..lossless_qos() };
    let reader = subscriber.raw_reader(&topic, &qos).unwrap();
    let writer = publisher.raw_writer(&topic, &qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    let large = payload(&[7; 1 << 20]);
    let mut written = 0;
    let mut refused = 0;
    let mut received = 0;

    while written < 100 {
        match writer.write(&large, 0, None) {
            Ok(()) => written += 1,
            Err(_) => {
                assert!(writer.take_back());
                assert!(!writer.take_back(), "a sequence number is taken back only once");
                refused += 1;
                // The reader is slow, and wakes up at times.
                if refused % 5 == 0 {
                    received += discard(&reader, 10);
                }
            }
        }
    }

    until("all", || {
        received += discard(&reader, usize::MAX);
        received >= 100
    });
    assert!(refused > 0);
    assert_eq!((received, reader.lost()), (100, 0));
}

#[test]
fn a_writer_can_wait_until_its_readers_are_done() {
    let (publisher, subscriber) = participant_pair(SHM);
    let topic = unkeyed_topic("steps");
    let writer = publisher.raw_writer(&topic, &lossless_qos()).unwrap();
    assert!(writer.wait_until_taken(TIMEOUT), "no reader is matched");

    let reader = subscriber.raw_reader(&topic, &lossless_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    let moment = Duration::from_millis(50);
    for i in 0..3 {
        writer.write_words_at(&[i], i64::from(i));
        assert!(!writer.wait_until_taken(moment), "it was not taken");
        assert_eq!(recv_first_word(&reader), i);
        assert!(!writer.wait_until_taken(moment), "it is still worked on");

        // The reader is done with a sample when it asks for the next.
        assert!(reader.take().unwrap().is_none());
        assert!(writer.wait_until_taken(TIMEOUT));
    }

    writer.write_words_at(&[9], 9);
    drop(reader);
    assert!(writer.wait_until_taken(TIMEOUT), "who has left takes nothing");
}
