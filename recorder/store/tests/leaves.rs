//! Leaves of a block are what its samples decode to, or they are refused.

use crate::common::{lazy, sample, vibration_payload, vibration_topic};
use tidewire_idl::InstanceState;
use tidewire_store::{Leaf, Leaves, Scan, Store, StoreReader};

const ALL: [&str; 5] = ["point", "x", "z", "t", "q[1]"];

/// The leaves of the first chunk of a recording that has 100 samples, one of them changed.
fn leaves(change: impl Fn(&mut Vec<u8>), state: InstanceState, scan: &Scan) -> Option<Leaves> {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let topic = store.register_topic(&vibration_topic()).unwrap();
    for i in 0..100 {
        let mut payload = vibration_payload("pump1", i);
        if i == 50 {
            change(&mut payload);
        }
        let mut sample = sample("pump1", i as i64 * 10, i, &payload);
        if i == 50 {
            sample.info.state = state;
        }
        store.append(topic, &sample).unwrap();
    }
    store.sync().unwrap();
    let first = || {
        let reader = StoreReader::open(dir.path()).unwrap();
        let chunk = reader.scan(scan).unwrap().next().unwrap().unwrap();
        let leaves = chunk.leaves(&ALL);
        let times: Vec<i64> = chunk.samples().unwrap().iter().map(|s| s.info.source_time).collect();
        assert!(leaves.as_ref().is_none_or(|leaves| leaves.times == times));
        assert!(chunk.leaves(&["nothing"]).is_none());
        let all_alive = chunk.header().alive == chunk.header().count;
        let alone = chunk.leaves(&[]).map(|leaves| leaves.times);
        assert!(alone.is_none_or(|alone| all_alive && alone == times));
        leaves
    };
    assert_eq!(first(), None, "the journal has no columns");
    store.seal().unwrap();
    first()
}

#[test]
fn leaves_are_the_values_of_the_samples() {
    let part = Scan { start: Some(201), end: Some(810), ..Scan::topic("vibration") };
    for (scan, range) in [(Scan::topic("vibration"), 0..100), (part, 21..81)] {
        let found = leaves(|_| {}, InstanceState::Alive, &scan).unwrap();
        let [Leaf::Text(points), rest @ ..] = &found.values[..] else { panic!("{found:?}") };
        assert!(points.numbers().iter().all(|number| points.get(*number) == "pump1"));
        assert_eq!(points.numbers().len(), range.clone().count());
        let x = range.clone().map(|i| i as f32 * 0.25).collect();
        let z = range.clone().map(|i| i as f64 * 1.5).collect();
        let t = range.clone().map(|i| i - 5).collect();
        let q = range.map(|i| i % 50 + 1).collect();
        assert_eq!(rest, [Leaf::F32(x), Leaf::F64(z), Leaf::I64(t), Leaf::I64(q)]);
    }
}

#[test]
fn what_may_not_decode_is_left_to_the_samples() {
    let refused = |change: fn(&mut Vec<u8>), state| {
        assert_eq!(leaves(change, state, &Scan::topic("vibration")), None);
    };
    refused(|_| {}, InstanceState::Disposed);
    // Truncated, a string without its NUL, and padding that is declared but absent.
    refused(|payload| payload.truncate(20), InstanceState::Alive);
    refused(|payload| payload[4 + 4 + 5] = b'!', InstanceState::Alive);
    refused(|payload| payload[3] = 1, InstanceState::Alive);
}
