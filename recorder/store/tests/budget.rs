//! Tests that the store's buffers count against the memory budget, by appending ten times as much.
//!
//! The budget is per process, and each test has a process of its own.

use tidewire_idl::{Sample, SampleInfo};
use tidewire_store::{Store, StoreOptions, StoreReader, TopicMeta};

const BUDGET_BYTES: usize = 2 << 20;
const SAMPLES: u64 = 2000;
/// The peak may pass half of the budget by a few samples.
const OVERSHOOT_BYTES: usize = 50_000;

fn sample(number: u64) -> Sample {
    let info = SampleInfo {
        source_time: number as i64,
        reception_time: 0,
        writer: Default::default(),
        sequence: number,
        key: Default::default(),
        state: Default::default(),
        point: "pump".into(),
    };
    Sample { info, payload: vec![number as u8; 10_000].into() }
}

#[test]
fn appends_wait_at_half_of_the_budget_and_give_it_all_back() {
    tidewire_memory::set_budget(BUDGET_BYTES);
    let dir = tempfile::tempdir().unwrap();
    // The store's own limits are far higher, and no block fills.
    let options = StoreOptions { block_bytes: 64 << 20, ..StoreOptions::default() };
    let store = Store::open(dir.path(), options).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("raw", "Raw")).unwrap();

    for number in 0..SAMPLES {
        store.append(topic, &sample(number)).unwrap();
    }

    let peak = tidewire_memory::take_peak();
    assert!((BUDGET_BYTES / 8..BUDGET_BYTES / 2 + OVERSHOOT_BYTES).contains(&peak), "{peak} bytes");

    store.seal().unwrap();
    store.sync().unwrap();
    assert_eq!(tidewire_memory::used(), 0);
    assert_eq!(StoreReader::open(dir.path()).unwrap().topics()[0].samples, SAMPLES);
}
