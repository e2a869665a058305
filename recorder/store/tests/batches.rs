//! Tests `Store::append_batch`, which appends many samples in one call, on a topic without a type.

use tidewire_idl::Sample;
use tidewire_store::{Store, StoreError, StoreOptions, TopicId, TopicMeta};

use crate::common::{fast, lazy, read_all, sample};

const MAX_PAYLOAD_BYTES: usize = 256 << 20;

/// Samples of two points, with sizes from a few bytes to 200 KB.
fn mixed_samples(count: u64) -> Vec<Sample> {
    let make = |number: u64| {
        let point = if number % 7 < 3 { "left" } else { "right" };
        let size = if number % 50 < 2 { 200_000 } else { 4 + number as usize % 900 };
        sample(point, number as i64, number, &vec![number as u8; size])
    };
    (0..count).map(make).collect()
}

#[test]
fn a_batch_larger_than_all_buffers_is_taken_whole_and_survives_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let options =
        StoreOptions { max_backlog_bytes: 300 << 10, max_unsealed_bytes: 1 << 20, ..fast() };
    let store = Store::open(dir.path(), options).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("raw", "Raw")).unwrap();
    let samples = mixed_samples(1000);

    let taken = store.append_batch(topic, &samples).unwrap();
    assert_eq!((taken.count, taken.last_seq), (1000, store.last_seq()));
    assert_eq!(store.stats().samples, 1000);

    store.wait(taken.last_seq).unwrap();
    store.abandon();
    assert!(read_all(dir.path(), "raw") == samples);
}

#[test]
fn a_batch_ends_before_a_sample_that_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("raw", "Raw")).unwrap();
    let mut samples = mixed_samples(10);
    samples[6].payload = vec![0; MAX_PAYLOAD_BYTES + 1].into();

    assert_eq!(store.append_batch(topic, &samples).unwrap().count, 6);
    let refused = store.append_batch(topic, &samples[6..]);
    assert!(matches!(refused, Err(StoreError::TooLarge { .. })));

    let unknown = store.append_batch(TopicId(9), &samples[7..]);
    assert!(matches!(unknown, Err(StoreError::UnknownTopicId(9))));
    assert_eq!(store.append_batch(topic, &[]).unwrap().count, 0);

    store.close().unwrap();
    assert!(read_all(dir.path(), "raw") == samples[..6]);
}
