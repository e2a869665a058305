//! Unused features cost nothing: no thread monitors statuses unless a wait set needs them.
//!
//! `launch/bench/tests/allocations.rs` checks that a sample needs no extra allocation.

use crate::common::*;
use tidewire_bus::{States, StatusMask};
use tidewire_types::bench::Block64;

fn threads(name: &str) -> usize {
    let tasks = std::fs::read_dir("/proc/self/task").unwrap().flatten();
    let names = tasks.filter_map(|task| std::fs::read_to_string(task.path().join("comm")).ok());
    names.filter(|comm| comm.trim() == name).count()
}

#[test]
fn statuses_and_caches_start_no_thread_until_used() {
    let (a, b) = pair(BOTH);
    let reader = b.reader::<Block64>("quiet", &everything()).unwrap();
    let writer = a.writer::<Block64>("quiet", &everything()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    writer.write(&Block64::default()).unwrap();
    assert!(reader.recv_timeout(TIMEOUT).unwrap().is_some());
    until("the match", || reader.subscription_matched().current == 1);
    let (set, guard) = (b.wait_set(), b.guard_condition());
    set.attach(&guard).unwrap();
    assert_eq!(threads("tidewire-watch"), 0);
    set.attach(&reader.status_condition(StatusMask::SUBSCRIPTION_MATCHED)).unwrap();
    until("the thread of the participant that asked", || threads("tidewire-watch") == 1);
    let cached = a.cached_reader::<Block64>("quiet", &everything()).unwrap();
    until("the thread of the other", || threads("tidewire-watch") == 2);
    assert!(cached.read(1, States::ANY).unwrap().is_empty());
}
