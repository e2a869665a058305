//! Compares a recording with a plain map after random appends, seals, restarts and crashes, under
//! random options. It must hold the samples that were appended, and no others.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_idl::{InstanceState, Sample};
use tidewire_store::{Scan, Store, StoreOptions, StoreReader, TopicId, TopicMeta, verify};

use crate::common::{count_samples, fast, sample, scan_all, vibration_payload, vibration_topic};

/// Identifies a sample, and sorts the samples of a topic as `scan_all` does.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SampleKey {
    /// An index into [`TOPICS`].
    topic: usize,
    time: i64,
    point: String,
    sequence: u64,
}

type Model = BTreeMap<SampleKey, Sample>;

const TOPICS: [&str; 3] = ["vibration", "raw/a", "raw b"];

fn topic_metas() -> [TopicMeta; 3] {
    [vibration_topic(), TopicMeta::raw(TOPICS[1], "A"), TopicMeta::raw(TOPICS[2], "B")]
}

fn random_options(random: &mut StdRng) -> StoreOptions {
    StoreOptions {
        block_bytes: random.random_range(1..8000),
        block_age: Duration::from_millis(random.random_range(1..100)),
        segment_bytes: random.random_range(1000..50_000),
        // Many small operations: the order of syncs is not what this test is about.
        fsync: false,
        period: Duration::from_secs([1, 60, 3600][random.random_range(0..3)]),
        ..fast()
    }
}

/// Most samples are in time order. A few are late, are disposes, or do not fit their topic's type.
fn random_sample(random: &mut StdRng, topic: usize, sequence: u64) -> Sample {
    let point = ["site/a", "site/b", "c"][random.random_range(0..3)];
    let base = sequence as i64 * 20_000_000;
    let time = match random.random_range(0..20) {
        0 => base - random.random_range(0..5_000_000_000),
        1 => random.random_range(-5_000_000_000..5_000_000_000),
        _ => base,
    };
    let payload = match topic {
        0 if random.random_bool(0.95) => vibration_payload(point, sequence),
        _ => (0..random.random_range(0..200)).map(|_| random.random()).collect(),
    };

    let mut sample = sample(point, time, sequence, &payload);
    sample.info.key.0[0] = random.random_range(0..3);
    if random.random_bool(0.02) {
        sample.info.state = InstanceState::Disposed;
    }
    sample
}

fn append_random_sample(store: &Store, ids: &[TopicId; 3], model: &mut Model, random: &mut StdRng) {
    let topic = random.random_range(0..3);
    let sequence = model.len() as u64;
    let sample = random_sample(random, topic, sequence);
    store.append(ids[topic], &sample).unwrap();

    let point = sample.info.point.to_string();
    model.insert(SampleKey { topic, time: sample.info.source_time, point, sequence }, sample);
}

/// Seals, gives the background threads some time, or does nothing.
fn maybe_seal(store: &Store, random: &mut StdRng) {
    match random.random_range(0..4) {
        0 => store.seal().unwrap(),
        1 => std::thread::sleep(Duration::from_millis(random.random_range(0..60))),
        _ => {}
    }
}

fn assert_topics_match(reader: &StoreReader, model: &Model) {
    for (topic, name) in TOPICS.iter().enumerate() {
        let expected: Vec<&Sample> =
            model.iter().filter(|(key, _)| key.topic == topic).map(|(_, sample)| sample).collect();
        let found = scan_all(reader, name);
        assert_eq!(found.iter().collect::<Vec<_>>(), expected, "topic {name}");

        let summary =
            reader.topics().into_iter().find(|summary| summary.meta.name == *name).unwrap();
        assert_eq!(summary.samples, expected.len() as u64);
        assert_eq!(
            summary.bytes,
            expected.iter().map(|sample| sample.payload.len() as u64).sum::<u64>()
        );
        assert_eq!(summary.first, expected.first().map(|sample| sample.info.source_time));
        assert_eq!(summary.last, expected.last().map(|sample| sample.info.source_time));
    }
}

/// Reads a random time range, of all topics and of one point.
fn assert_range_matches(reader: &StoreReader, model: &Model, random: &mut StdRng) {
    let start = random.random_range(-1..20) * 400_000_000;
    let end = 9_000_000_000;

    let merged = reader.merged(&TOPICS, Some(start), Some(end)).unwrap();
    let merged: Vec<(usize, Sample)> = merged.map(|sample| sample.unwrap()).collect();
    assert!(merged.is_sorted_by_key(|(_, sample)| sample.info.source_time));
    let inside = |key: &&SampleKey| (start..end).contains(&key.time);
    assert_eq!(merged.len(), model.keys().filter(inside).count());

    let scan = Scan {
        start: Some(start),
        end: Some(end),
        points: Some(vec!["site/b".into()]),
        ..Scan::topic(TOPICS[1])
    };
    let expected =
        model.keys().filter(inside).filter(|key| key.topic == 1 && key.point == "site/b");
    assert_eq!(count_samples(reader, &scan), expected.count());
}

#[test]
fn a_recording_is_a_map() {
    for seed in 0..4 {
        let mut random = StdRng::seed_from_u64(seed);
        let dir = tempfile::tempdir().unwrap();
        let mut model = Model::new();
        // A reader is often kept for the next check, also across a restart of the writer.
        let mut follower: Option<StoreReader> = None;

        for _ in 0..random.random_range(2..5) {
            let store = Store::open(dir.path(), random_options(&mut random)).unwrap();
            assert_eq!(store.recovery().problems, [], "seed {seed}");
            let ids = topic_metas().map(|meta| store.register_topic(&meta).unwrap());

            for _ in 0..random.random_range(1..4) {
                for _ in 0..random.random_range(0..200) {
                    append_random_sample(&store, &ids, &mut model, &mut random);
                }
                store.sync().unwrap();
                maybe_seal(&store, &mut random);

                let mut reader = match follower.take() {
                    Some(reader) => reader,
                    None => StoreReader::open(dir.path()).unwrap(),
                };
                reader.refresh().unwrap();
                assert_eq!(reader.problems(), [], "seed {seed}");
                assert_topics_match(&reader, &model);
                assert_range_matches(&reader, &model, &mut random);
                if random.random_bool(0.7) {
                    follower = Some(reader);
                }
            }

            if random.random_bool(0.5) {
                store.close().unwrap();
            } else {
                store.abandon();
            }
            let report = verify(dir.path(), |_| {}).unwrap();
            assert_eq!(report.problems, [], "seed {seed}");
            assert_eq!(report.samples(), model.len() as u64);
        }
    }
}
