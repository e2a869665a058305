//! Tests `Chunk::leaves`, which reads members as columns without decoding the samples. It must give
//! what the samples decode to, or refuse. The fixture has 100 samples of the type `Vibration`.

use std::path::Path;

use tidewire_idl::InstanceState;
use tidewire_store::{Leaf, Leaves, Scan, Store, StoreReader};

use crate::common::{lazy, sample, vibration_payload, vibration_topic};

const MEMBERS: [&str; 5] = ["point", "x", "z", "t", "q[1]"];

const CHANGED_SAMPLE: u64 = 50;

/// Returns the leaves of a scan's first chunk, and checks their times against its samples.
fn first_leaves(dir: &Path, scan: &Scan) -> Option<Leaves> {
    let reader = StoreReader::open(dir).unwrap();
    let chunk = reader.scan(scan).unwrap().next().unwrap().unwrap();
    let leaves = chunk.leaves(&MEMBERS);

    let times: Vec<i64> =
        chunk.samples().unwrap().iter().map(|sample| sample.info.source_time).collect();
    assert!(leaves.as_ref().is_none_or(|leaves| leaves.times == times));
    assert!(chunk.leaves(&["nothing"]).is_none());
    let all_alive = chunk.header().alive == chunk.header().count;
    let only_times = chunk.leaves(&[]).map(|leaves| leaves.times);
    assert!(only_times.is_none_or(|only_times| all_alive && only_times == times));
    leaves
}

/// Records 100 samples 10 ns apart, and returns their leaves. One sample gets `change` and `state`.
fn recorded_leaves(
    change: impl Fn(&mut Vec<u8>),
    state: InstanceState,
    scan: &Scan,
) -> Option<Leaves> {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let topic = store.register_topic(&vibration_topic()).unwrap();
    for number in 0..100 {
        let mut payload = vibration_payload("pump1", number);
        if number == CHANGED_SAMPLE {
            change(&mut payload);
        }
        let mut sample = sample("pump1", number as i64 * 10, number, &payload);
        if number == CHANGED_SAMPLE {
            sample.info.state = state;
        }
        store.append(topic, &sample).unwrap();
    }
    store.sync().unwrap();

    assert_eq!(first_leaves(dir.path(), scan), None, "the journal has no columns");
    store.seal().unwrap();
    first_leaves(dir.path(), scan)
}

#[test]
fn leaves_are_the_values_of_the_samples() {
    let part = Scan { start: Some(201), end: Some(810), ..Scan::topic("vibration") };
    for (scan, range) in [(Scan::topic("vibration"), 0..100), (part, 21..81)] {
        let found = recorded_leaves(|_| {}, InstanceState::Alive, &scan).unwrap();

        let [Leaf::Text(points), rest @ ..] = &found.values[..] else { panic!("{found:?}") };
        assert!(points.numbers().iter().all(|number| points.get(*number) == "pump1"));
        assert_eq!(points.numbers().len(), range.clone().count());

        // These are the formulas of `vibration_payload`.
        let x = range.clone().map(|number| number as f32 * 0.25).collect();
        let z = range.clone().map(|number| number as f64 * 1.5).collect();
        let t = range.clone().map(|number| number - 5).collect();
        let q = range.map(|number| number % 50 + 1).collect();
        assert_eq!(rest, [Leaf::F32(x), Leaf::F64(z), Leaf::I64(t), Leaf::I64(q)]);
    }
}

#[test]
fn what_may_not_decode_is_left_to_the_samples() {
    let assert_refused = |change: fn(&mut Vec<u8>), state| {
        assert_eq!(recorded_leaves(change, state, &Scan::topic("vibration")), None);
    };

    assert_refused(|_| {}, InstanceState::Disposed);
    // The payload is truncated.
    assert_refused(|payload| payload.truncate(20), InstanceState::Alive);
    // The NUL is missing after the header, the string's length and "pump1".
    assert_refused(|payload| payload[4 + 4 + 5] = b'!', InstanceState::Alive);
    // The header declares padding that is absent.
    assert_refused(|payload| payload[3] = 1, InstanceState::Alive);
}
