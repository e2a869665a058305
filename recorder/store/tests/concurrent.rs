//! Tests readers, `verify` and several writers that use one recording at the same time.
//!
//! A reader must always see a consistent cut: exactly the samples up to one position of the journal
//! (a seq), which never goes back.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_store::{Scan, Store, StoreOptions, StoreReader, TopicId, TopicMeta, verify};

use crate::common::{count_samples, fast, read_all, sample};

const MIN_READ_ROUNDS: usize = 20;

/// Pauses a writer now and then, so that other threads get to run.
fn pace(number: u64) {
    if number.is_multiple_of(16) {
        std::thread::sleep(Duration::from_micros(300));
    }
}

/// Appends samples with numbers from 1 on, to both topics in turn. Returns how many.
fn append_for_two_seconds(store: &Store, topics: [TopicId; 2]) -> u64 {
    let begun = Instant::now();
    let mut number = 0u64;
    while begun.elapsed() < Duration::from_secs(2) || number <= 1000 {
        number += 1;
        let point = ["p", "q", "r"][number as usize % 3];
        let next = sample(point, number as i64 * 10_000_000, number, &number.to_le_bytes());
        store.append(topics[number as usize % 2], &next).unwrap();
        pace(number);
    }
    store.sync().unwrap();
    number
}

/// Refreshes and checks a reader until `stop` is set. Returns the number of rounds.
fn check_cuts_until(stop: &AtomicBool, store: &Store) -> usize {
    let mut reader = StoreReader::open(store.dir()).unwrap();
    let mut last_through = 0;
    let mut rounds = 0;
    while !stop.load(Ordering::SeqCst) || rounds < MIN_READ_ROUNDS {
        let acknowledged = store.acknowledged();
        reader.refresh().unwrap();
        assert_eq!(reader.problems(), []);
        let through = reader.through();
        assert!(through >= acknowledged, "{through} < {acknowledged}");
        assert!(through >= last_through);
        last_through = through;

        let counted: u64 = reader.topics().iter().map(|topic| topic.samples).sum();
        assert_eq!(counted, through, "exactly the samples up to one seq");
        let found =
            count_samples(&reader, &Scan::topic("a")) + count_samples(&reader, &Scan::topic("b"));
        assert_eq!(found as u64, through);

        // Samples carry their position in the order of appends: a cut has no holes.
        if rounds % 8 == 0 {
            let all = reader.merged(&["a", "b"], None, None).unwrap();
            assert!(all.map(|next| next.unwrap().1.info.sequence).eq(1..=through));
        }
        rounds += 1;
    }
    rounds
}

#[test]
fn a_reader_beside_a_writer_sees_monotone_exact_counts() {
    let dir = tempfile::tempdir().unwrap();
    let options = StoreOptions { segment_bytes: 32 << 10, ..fast() };
    let store = Store::open(dir.path(), options).unwrap();
    let topics = ["a", "b"].map(|topic| store.register_topic(&TopicMeta::raw(topic, "T")).unwrap());
    let stop = AtomicBool::new(false);

    let (rounds, written) = std::thread::scope(|scope| {
        let reading = scope.spawn(|| check_cuts_until(&stop, &store));
        let writing = scope.spawn(|| {
            let written = append_for_two_seconds(&store, topics);
            stop.store(true, Ordering::SeqCst);
            written
        });
        (reading.join().unwrap(), writing.join().unwrap())
    });

    assert!(rounds >= MIN_READ_ROUNDS && written > 1000, "{rounds} rounds, {written} samples");
    let report = verify(dir.path(), |_| {}).unwrap();
    assert_eq!((report.problems.len(), report.samples()), (0, written));
    store.close().unwrap();
    assert_eq!(read_all(dir.path(), "a").len() + read_all(dir.path(), "b").len(), written as usize);
}

#[test]
fn verifying_a_recording_that_grows_finds_nothing_wrong() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), fast()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("a", "A")).unwrap();
    let stop = AtomicBool::new(false);

    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut number = 0u64;
            while !stop.load(Ordering::SeqCst) {
                number += 1;
                store
                    .append(topic, &sample("p", number as i64, number, &number.to_le_bytes()))
                    .unwrap();
                pace(number);
            }
        });

        for _ in 0..20 {
            std::thread::sleep(Duration::from_millis(20));
            assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
        }
        stop.store(true, Ordering::SeqCst);
    });
}

#[test]
fn many_threads_may_append() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), fast()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("a", "A")).unwrap();

    std::thread::scope(|scope| {
        for thread in 0..4u64 {
            let store = &store;
            scope.spawn(move || {
                for number in 0..500u64 {
                    let point = format!("p{thread}");
                    store
                        .append(topic, &sample(&point, number as i64, number, &[thread as u8]))
                        .unwrap();
                }
                store.sync().unwrap();
            });
        }
    });

    assert_eq!(store.stats().samples, 2000);
    store.close().unwrap();
    assert_eq!(read_all(dir.path(), "a").len(), 2000);
}

#[test]
fn a_file_that_is_compacted_after_it_was_verified_counts_once() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("a", "A")).unwrap();
    let add_file = |number: u64| {
        store.append(topic, &sample("p", number as i64, number, b"data")).unwrap();
        store.seal().unwrap();
    };
    add_file(1);

    let mut steps = 0;
    let report = verify(dir.path(), |_| {
        steps += 1;
        // The first step is the journal, and the second is the file.
        if steps == 2 {
            (2..=40).for_each(add_file);
            while store.compact_once().unwrap() {}
        }
    });

    let report = report.unwrap();
    assert!(report.files < 40, "nothing was compacted");
    assert_eq!(report.samples(), 40);
}
