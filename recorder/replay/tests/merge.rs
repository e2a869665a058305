//! Tests the order of a replay: across several recordings, for latched topics, and in lockstep.
//! Each sample carries a number, by which the listener recognises it.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::common::*;
use tidewire_bus::RawReader;
use tidewire_qos::{History, Qos};
use tidewire_replay::{ReplayError, ReplayOptions};
use tidewire_store::StoreReader;

#[test]
fn recordings_are_merged_by_time() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = |name: &str| scratch.path().join(name);
    let even = (0..50).map(|i| Numbered { ms: 2 * i, writer: 1, number: 2 * i as u8 });
    let odd = (0..50).map(|i| Numbered { ms: 2 * i + 1, writer: 2, number: 2 * i as u8 + 1 });
    record(&dir("one"), "shared", &Qos::sensor_data(), even);
    record(&dir("other"), "shared", &Qos::event(), odd);
    record(&dir("other"), "alone", &Qos::reliable(), [Numbered { ms: 200, writer: 3, number: 9 }]);

    let (player, listener) = player_and_listener();
    // Only the QoS of the second recording's writer matches this reader.
    let durable = Qos { history: History::KeepAll, ..Qos::event() };
    let topic = tidewire_bus::RawTopic::new("shared", "Number", false);
    let shared = listener.raw_reader(&topic, &durable).unwrap();
    let alone = listen(&listener, "alone");
    let options = ReplayOptions {
        with: vec![dir("other")],
        rate: f64::INFINITY,
        wait: 5.0,
        ..ReplayOptions::new(dir("one"))
    };

    let summary = play(&player, &options).unwrap();

    assert_eq!(receive_numbers(&shared, 100), (0..100).collect::<Vec<u8>>());
    assert_eq!(receive_numbers(&alone, 1), [9]);
    assert_eq!(summary.topics.iter().map(|topic| topic.samples).collect::<Vec<_>>(), [100, 1]);

    // A recording in which the topic has another type cannot be merged.
    let store = tidewire_store::Store::open(dir("third"), Default::default()).unwrap();
    store.register_topic(&tidewire_store::TopicMeta::raw("shared", "Text")).unwrap();
    store.close().unwrap();
    let options = ReplayOptions { with: vec![dir("third")], ..options };
    let error = play(&player, &options).unwrap_err().to_string();
    for expected in ["\"shared\"", "type Number", "type Text", "third", "`exclude`"] {
        assert!(error.contains(expected), "{error}");
    }

    // Excluding the topic ends the conflict, but leaves nothing to play.
    let exclude = vec!["shared".into()];
    let error = play(&player, &ReplayOptions { exclude, ..options }).unwrap_err();
    assert!(matches!(error, ReplayError::NothingSelected { .. }), "{error}");
}

#[test]
fn a_bag_keeps_what_several_latched_writers_had() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("bag");
    // An import knows one writer per topic, and how many samples all of them kept.
    let latched = Qos { history: History::KeepLast(64), ..Qos::event() };
    let samples =
        [(0, 0), (1, 1), (2, 2), (900, 3)].map(|(ms, number)| Numbered { ms, writer: 1, number });
    record(&dir, "rt/tf_static", &latched, samples);
    record(&dir, "rt/map", &Qos::reliable(), samples);
    let overrides = scratch.path().join("qos.yaml");
    std::fs::write(&overrides, "/map: {durability: transient_local, depth: 1}\n").unwrap();

    let (player, listener) = player_and_listener();
    let transforms = listen(&listener, "rt/tf_static");
    let map = listen(&listener, "rt/map");
    let options = ReplayOptions {
        rate: f64::INFINITY,
        wait: 5.0,
        start_offset: 0.5,
        topics: vec!["/tf_static".into(), "/m*".into()],
        qos_profile_overrides_path: Some(overrides),
        ..ReplayOptions::new(&dir)
    };

    play(&player, &options).unwrap();

    assert_eq!(receive_numbers(&transforms, 4), [0, 1, 2, 3]);
    // The overrides make the map latched too, with a depth of one.
    assert_eq!(receive_numbers(&map, 2), [2, 3]);

    let error = play(&player, &ReplayOptions { end_offset: Some(0.1), ..options }).unwrap_err();
    assert!(error.to_string().contains("before the start"), "{error}");
}

/// Polls the readers until `done` is set and they are empty. Returns each sample as the index of
/// its reader and its payload.
fn receive_until(readers: &[RawReader], done: &AtomicBool) -> Vec<(usize, Vec<u8>)> {
    let mut received = Vec::new();
    loop {
        let was_done = done.load(Ordering::Acquire);
        let before = received.len();
        for (topic, reader) in readers.iter().enumerate() {
            while let Some(sample) = reader.take().unwrap() {
                received.push((topic, sample.payload.to_vec()));
            }
        }
        if was_done && received.len() == before {
            return received;
        }
        std::thread::yield_now();
    }
}

#[test]
fn in_lockstep_a_reader_gets_the_same_each_time() {
    const TOPICS: [&str; 3] = ["c", "a", "b"];
    let dir = tempfile::tempdir().unwrap();
    for (i, topic) in TOPICS.iter().enumerate() {
        // Each topic has two writers and eight samples per millisecond, so most times are ties.
        let samples = (0..200).map(|number| Numbered {
            ms: i64::from(number / 8),
            writer: (7 * i as u8 + number % 2) % 5,
            number,
        });
        record(dir.path(), topic, &Qos::reliable(), samples);
    }
    let expected = recorded_order(dir.path(), &TOPICS);

    for _ in 0..2 {
        let (player, listener) = player_and_listener();
        let readers = TOPICS.map(|topic| listen(&listener, topic));
        let options = ReplayOptions {
            rate: f64::INFINITY,
            lockstep: true,
            wait: 5.0,
            ..ReplayOptions::new(dir.path())
        };

        let done = AtomicBool::new(false);
        let received = std::thread::scope(|scope| {
            let received = scope.spawn(|| receive_until(&readers, &done));
            let summary = play(&player, &options);
            done.store(true, Ordering::Release);
            assert_eq!(summary.unwrap().samples, 600);
            received.join().unwrap()
        });

        assert!(received == expected, "{} samples, in another order", received.len());
    }
}

/// Returns the topic index and payload of each recorded sample, by time, writer and sequence.
fn recorded_order(dir: &Path, topics: &[&str]) -> Vec<(usize, Vec<u8>)> {
    let reader = StoreReader::open(dir).unwrap();
    let samples: Vec<_> = reader.merged(topics, None, None).unwrap().map(Result::unwrap).collect();
    let sort_key = |(_, sample): &(usize, tidewire_idl::Sample)| {
        (sample.info.source_time, sample.info.writer, sample.info.sequence)
    };
    assert!(samples.is_sorted_by_key(sort_key));
    samples.into_iter().map(|(topic, sample)| (topic, sample.payload.to_vec())).collect()
}
