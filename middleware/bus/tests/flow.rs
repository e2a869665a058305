//! Bursts, queues, waiting.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use crate::common::*;
use tidewire_bus::Transports;
use tidewire_qos::Qos;
use tidewire_qos::policy::Reliability;

fn burst(transports: Transports) {
    const COUNT: u32 = 20_000;
    let (a, b) = pair(transports);
    let topic = raw("burst", false);
    let (reader, writer) = connect(&a, &b, &topic);
    // RustDDS acknowledges more than it caches if the taking thread gets no CPU. The type is
    // unknown, so it must see some samples first to size its cache.
    let taken = Arc::new(AtomicU32::new(0));
    let seen = taken.clone();
    let feeder = std::thread::spawn(move || {
        for i in 0..COUNT {
            until("the reader to catch up", || {
                let taken = seen.load(Ordering::Relaxed);
                i - taken < if taken < 300 { 500 } else { 4_000 }
            });
            let mut words = [0; 16];
            words[0] = i;
            writer.write(&payload(&words), i64::from(i), None).unwrap();
        }
        writer
    });
    let mut got = Vec::with_capacity(COUNT as usize);
    until("the whole burst", || {
        reader.take_into(&mut got, usize::MAX);
        taken.store(got.len() as u32, Ordering::Relaxed);
        got.len() >= COUNT as usize
    });
    let writer = feeder.join().unwrap();
    assert!(got.iter().enumerate().all(|(i, sample)| word(sample, 0) == i as u32));
    assert_nothing_more(&reader, &writer);
    assert_eq!(reader.lost(), 0, "{transports:?}");
}

#[test]
fn a_reliable_burst_is_lossless_over_dds() {
    burst(DDS);
}

#[test]
fn a_reliable_burst_is_lossless_over_shared_memory() {
    burst(SHM);
}

#[test]
fn a_reader_that_sleeps_through_thousands_of_samples_has_them_all() {
    // RustDDS alone would keep 64.
    let (a, b) = pair(DDS);
    let topic = raw("sleep", true);
    let (reader, writer) = connect(&a, &b, &topic);
    // These let it size its cache.
    let put = |i| writer.write(&payload(&[i % 7, i]), 0, None).unwrap();
    let mut got = Vec::new();
    let mut take = |count| {
        until("all", || {
            reader.take_into(&mut got, usize::MAX);
            got.len() >= count
        });
    };
    (0..300).for_each(put);
    take(300);
    (300..3_000).for_each(put);
    assert!(writer.wait_for_acknowledgments(TIMEOUT));
    take(3_000);
    assert_eq!(reader.lost(), 0);
}

#[test]
fn waiting_ends_when_a_sample_comes_and_misses_none() {
    for transports in [DDS, SHM, BOTH] {
        let (a, b) = pair(transports);
        let topic = raw("wake", false);
        let (reader, writer) = connect(&a, &b, &topic);
        let feeder = std::thread::spawn(move || {
            for i in 0..50 {
                std::thread::sleep(Duration::from_millis(u64::from(i % 3)));
                writer.write(&payload(&[i]), 0, None).unwrap();
            }
            writer
        });
        let mut got = Vec::new();
        while got.len() < 50 {
            reader.take_into(&mut got, 100);
            if got.len() < 50 {
                // Also without end.
                let timeout = if got.len() % 2 == 0 { TIMEOUT } else { Duration::MAX };
                assert!(b.wait(timeout), "{transports:?}: a wake-up was missed");
            }
        }
        feeder.join().unwrap();
    }
}

#[test]
fn async_readers_are_woken() {
    let (a, b) = pair(BOTH);
    let topic = raw("async", false);
    let (reader, writer) = connect(&a, &b, &topic);
    let feeder = std::thread::spawn(move || {
        for i in 0..20 {
            std::thread::sleep(Duration::from_millis(1));
            writer.write(&payload(&[i]), 0, None).unwrap();
        }
        writer
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    runtime.block_on(async {
        for i in 0..20 {
            let sample = tokio::time::timeout(TIMEOUT, reader.recv()).await.unwrap().unwrap();
            assert_eq!(word(&sample, 0), i);
        }
    });
    feeder.join().unwrap();
}

/// Longer than a thread is likely to be preempted.
const SEPARATION: tidewire_qos::Duration = tidewire_qos::Duration::from_secs(1);

#[test]
fn a_time_based_filter_thins_a_stream() {
    let reliable = everything().reliability;
    // Under RELIABLE the last sample comes, too. Without it any may get lost on the wire.
    for (transports, reliability, expected) in [
        (DDS, reliable, &[0, 10, 20, 30, 40, 49][..]),
        (SHM, reliable, &[0, 10, 20, 30, 40, 49]),
        (SHM, Reliability::BestEffort, &[0, 10, 20, 30, 40]),
    ] {
        let (a, b) = pair(transports);
        let topic = raw("thin", false);
        let qos = Qos { time_based_filter: SEPARATION, reliability, ..everything() };
        let reader = b.raw_reader(&topic, &qos).unwrap();
        let writer = a.raw_writer(&topic, &everything()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        reader.wait_for_writers(1, TIMEOUT).unwrap();
        for tenth in 0..50 {
            writer.write(&payload(&[tenth]), 1 + i64::from(tenth) * 100_000_000, None).unwrap();
        }
        let mut got = Vec::new();
        until("all of them", || {
            reader.take_into(&mut got, 100);
            got.len() >= expected.len()
        });
        std::thread::sleep(Duration::from_millis(1300));
        reader.take_into(&mut got, 100);
        let got: Vec<u32> = got.iter().map(|sample| word(sample, 0)).collect();
        assert_eq!(got, expected, "{transports:?} {reliability:?}");
    }
}

/// Every kind of wait is woken for the last sample.
#[test]
fn the_last_sample_that_a_time_based_filter_holds_wakes_waiters() {
    for transports in [DDS, SHM] {
        let (a, b) = pair(transports);
        let topic = raw("last", false);
        let brief = tidewire_qos::Duration::from_millis(100);
        let qos = Qos { time_based_filter: brief, ..everything() };
        let (blocking, asynchronous, called) = (
            b.raw_reader(&topic, &qos).unwrap(),
            b.raw_reader(&topic, &qos).unwrap(),
            b.raw_reader(&topic, &qos).unwrap(),
        );
        let (found, heard) = std::sync::mpsc::channel();
        called
            .on_data(move |reader| {
                while let Ok(Some(sample)) = reader.take() {
                    let _ = found.send(word(&sample, 0));
                }
            })
            .unwrap();
        let writer = a.raw_writer(&topic, &everything()).unwrap();
        writer.wait_for_readers(3, TIMEOUT).unwrap();
        for value in [1, 2, 3] {
            writer.write(&payload(&[value]), i64::from(value), None).unwrap();
        }
        let next = || blocking.recv_timeout(TIMEOUT).unwrap().map(|sample| word(&sample, 0));
        assert_eq!((next(), next()), (Some(1), Some(3)));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async {
            for value in [1, 3] {
                let sample = tokio::time::timeout(TIMEOUT, asynchronous.recv()).await;
                assert_eq!(word(&sample.unwrap().unwrap(), 0), value);
            }
        });
        for value in [1, 3] {
            assert_eq!(heard.recv_timeout(TIMEOUT).unwrap(), value);
        }
    }
}

#[test]
fn an_undelivered_sample_can_be_retried_without_a_gap() {
    let (a, b) = pair(SHM);
    let topic = raw("again", false);
    let max_blocking_time = tidewire_qos::Duration::from_nanos(1_000_000);
    let qos = Qos { reliability: Reliability::Reliable { max_blocking_time }, ..everything() };
    let reader = b.raw_reader(&topic, &qos).unwrap();
    let writer = a.raw_writer(&topic, &qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    let large = payload(&[7; 1 << 20]);
    let (mut written, mut refused, mut got) = (0, 0, 0);
    // Samples that are held take the writer's memory.
    let take = |max| {
        let mut some = Vec::new();
        reader.take_into(&mut some, max);
        some.len()
    };
    while written < 100 {
        match writer.write(&large, 0, None) {
            Ok(()) => written += 1,
            Err(_) => {
                assert!(writer.take_back() && !writer.take_back());
                refused += 1;
                // The reader is slow, and wakes up at times.
                if refused % 5 == 0 {
                    got += take(10);
                }
            }
        }
    }
    until("all", || {
        got += take(usize::MAX);
        got >= 100
    });
    assert!(refused > 0);
    assert_eq!((got, reader.lost()), (100, 0));
}

#[test]
fn a_writer_can_wait_until_its_readers_are_done() {
    let (a, b) = pair(SHM);
    let topic = raw("steps", false);
    let writer = a.raw_writer(&topic, &everything()).unwrap();
    assert!(writer.wait_until_taken(TIMEOUT), "no reader is matched");
    let reader = b.raw_reader(&topic, &everything()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    let moment = Duration::from_millis(50);
    for i in 0..3 {
        writer.write(&payload(&[i]), i64::from(i), None).unwrap();
        assert!(!writer.wait_until_taken(moment), "it was not taken");
        assert_eq!(word(&reader.recv_timeout(TIMEOUT).unwrap().unwrap(), 0), i);
        assert!(!writer.wait_until_taken(moment), "it is still worked on");
        assert!(reader.take().unwrap().is_none());
        assert!(writer.wait_until_taken(TIMEOUT));
    }
    writer.write(&payload(&[9]), 9, None).unwrap();
    drop(reader);
    assert!(writer.wait_until_taken(TIMEOUT), "who has left takes nothing");
}
