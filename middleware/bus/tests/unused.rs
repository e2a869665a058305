//! Unused features cost nothing: no thread monitors statuses unless a wait set needs them.
//!
//! `launch/bench/tests/allocations.rs` checks that a sample needs no extra allocation.

use tidewire_bus::{States, StatusMask};
use tidewire_types::bench::Block64;

use crate::common::*;

fn count_threads_named(name: &str) -> usize {
    let tasks = std::fs::read_dir("/proc/self/task").unwrap().flatten();
    let names = tasks.filter_map(|task| std::fs::read_to_string(task.path().join("comm")).ok());
    names.filter(|comm| comm.trim() == name).count()
}

#[test]
fn statuses_and_caches_start_no_thread_until_used() {
    let (publisher, subscriber) = participant_pair(BOTH);

    // Delivery, reading a status and a guard condition need no thread.
    let reader = subscriber.reader::<Block64>("quiet", &lossless_qos()).unwrap();
    let writer = publisher.writer::<Block64>("quiet", &lossless_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    writer.write(&Block64::default()).unwrap();
    assert!(reader.recv_timeout(TIMEOUT).unwrap().is_some());
    until("the match", || reader.subscription_matched().current == 1);
    let set = subscriber.wait_set();
    let guard = subscriber.guard_condition();
    set.attach(&guard).unwrap();
    assert_eq!(count_threads_named("tidewire-watch"), 0);

    // A status condition starts one for its participant.
    set.attach(&reader.status_condition(StatusMask::SUBSCRIPTION_MATCHED)).unwrap();
    until("the thread of the participant that asked", || {
        count_threads_named("tidewire-watch") == 1
    });

    // So does a cached reader.
    let cached = publisher.cached_reader::<Block64>("quiet", &lossless_qos()).unwrap();
    until("the thread of the other", || count_threads_named("tidewire-watch") == 2);
    assert!(cached.read(1, States::ANY).unwrap().is_empty());
}
