//! Several recordings as one, and the same order every time.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::common::*;
use tidewire_bus::RawReader;
use tidewire_qos::{History, Qos};
use tidewire_replay::{ReplayError, ReplayOptions, Summary};
use tidewire_store::StoreReader;

fn play(bus: &tidewire_bus::Participant, options: &ReplayOptions) -> Result<Summary, ReplayError> {
    tidewire_replay::run(bus, options, &AtomicBool::new(false), &mut |_| ())
}

#[test]
fn recordings_are_merged_by_time() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = |name: &str| scratch.path().join(name);
    let even = (0..50).map(|i| (2 * i, 1, 2 * i as u8));
    let odd = (0..50).map(|i| (2 * i + 1, 2, 2 * i as u8 + 1));
    record(&dir("one"), "shared", &Qos::sensor_data(), even);
    record(&dir("other"), "shared", &Qos::event(), odd);
    record(&dir("other"), "alone", &Qos::reliable(), [(200, 3, 9)].into_iter());
    let (player, office) = pair();
    // Only the second recording's writers would have served it.
    let shared = office.raw_reader(
        &tidewire_bus::RawTopic::new("shared", "Number", false),
        &Qos { history: History::KeepAll, ..Qos::event() },
    );
    let (shared, alone) = (shared.unwrap(), listen(&office, "alone"));
    let options = ReplayOptions {
        with: vec![dir("other")],
        rate: f64::INFINITY,
        wait: 5.0,
        ..ReplayOptions::new(dir("one"))
    };
    let summary = play(&player, &options).unwrap();
    assert_eq!(numbers(&shared, 100), (0..100).collect::<Vec<u8>>());
    assert_eq!(numbers(&alone, 1), [9]);
    assert_eq!(summary.topics.iter().map(|t| t.samples).collect::<Vec<_>>(), [100, 1]);

    let store = tidewire_store::Store::open(dir("third"), Default::default()).unwrap();
    store.register_topic(&tidewire_store::TopicMeta::raw("shared", "Text")).unwrap();
    store.close().unwrap();
    let options = ReplayOptions { with: vec![dir("third")], ..options };
    let error = play(&player, &options).unwrap_err().to_string();
    for words in ["\"shared\"", "type Number", "type Text", "third", "`exclude`"] {
        assert!(error.contains(words), "{error}");
    }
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
    let samples = [(0, 1, 0), (1, 1, 1), (2, 1, 2), (900, 1, 3)].into_iter();
    record(&dir, "rt/tf_static", &latched, samples.clone());
    record(&dir, "rt/map", &Qos::reliable(), samples);
    let overrides = scratch.path().join("qos.yaml");
    std::fs::write(&overrides, "/map: {durability: transient_local, depth: 1}\n").unwrap();
    let (player, office) = pair();
    let (transforms, map) = (listen(&office, "rt/tf_static"), listen(&office, "rt/map"));
    let options = ReplayOptions {
        rate: f64::INFINITY,
        wait: 5.0,
        start_offset: 0.5,
        topics: vec!["/tf_static".into(), "/m*".into()],
        qos_profile_overrides_path: Some(overrides),
        ..ReplayOptions::new(&dir)
    };
    play(&player, &options).unwrap();
    assert_eq!(numbers(&transforms, 4), [0, 1, 2, 3]);
    // The file says that this one was latched, too.
    assert_eq!(numbers(&map, 2), [2, 3]);
    let error = play(&player, &ReplayOptions { end_offset: Some(0.1), ..options }).unwrap_err();
    assert!(error.to_string().contains("before the start"), "{error}");
}

/// Takes what comes on any of the topics, until it is to stop.
fn receive(readers: &[RawReader], done: &AtomicBool) -> Vec<(usize, Vec<u8>)> {
    let mut received = Vec::new();
    loop {
        let ends = done.load(Ordering::Acquire);
        let before = received.len();
        for (topic, reader) in readers.iter().enumerate() {
            while let Some(sample) = reader.take().unwrap() {
                received.push((topic, sample.payload.to_vec()));
            }
        }
        if ends && received.len() == before {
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
        // Two writers each, and all at the same times.
        let samples = (0..200).map(|n| (i64::from(n / 8), (7 * i as u8 + n % 2) % 5, n));
        record(dir.path(), topic, &Qos::reliable(), samples);
    }
    let expected = order(dir.path(), &TOPICS);
    for _ in 0..2 {
        let (player, office) = pair();
        let readers = TOPICS.map(|topic| listen(&office, topic));
        let options = ReplayOptions {
            rate: f64::INFINITY,
            lockstep: true,
            wait: 5.0,
            ..ReplayOptions::new(dir.path())
        };
        let done = AtomicBool::new(false);
        let received = std::thread::scope(|scope| {
            let received = scope.spawn(|| receive(&readers, &done));
            let summary = play(&player, &options);
            done.store(true, Ordering::Release);
            assert_eq!(summary.unwrap().samples, 600);
            received.join().unwrap()
        });
        assert!(received == expected, "{} samples, in another order", received.len());
    }
}

/// The samples by time, writer and number.
fn order(dir: &Path, topics: &[&str]) -> Vec<(usize, Vec<u8>)> {
    let reader = StoreReader::open(dir).unwrap();
    let all: Vec<_> = reader.merged(topics, None, None).unwrap().map(Result::unwrap).collect();
    let place = |(_, sample): &(usize, tidewire_idl::Sample)| {
        (sample.info.source_time, sample.info.writer, sample.info.sequence)
    };
    assert!(all.is_sorted_by_key(place));
    all.into_iter().map(|(topic, sample)| (topic, sample.payload.to_vec())).collect()
}
