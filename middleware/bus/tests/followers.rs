//! Programs that read topics as they appear get the very first sample.

use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::common::*;
use tidewire_bus::{Participant, RawReader, testing};
use tidewire_qos::Qos;

const NONE: [&str; 0] = [];

/// Reads every topic below `new/` once it has a writer, as a recorder does, until `stop`.
fn follow(recorder: &Participant, ready: &Barrier, stop: &AtomicBool) -> Vec<RawReader> {
    let _follower = recorder.follow_topics(&["new/*"], &["new/camera"]).unwrap();
    ready.wait();
    let mut readers: Vec<RawReader> = Vec::new();
    while !stop.load(Ordering::Acquire) {
        for topic in recorder.topics() {
            let known = readers.iter().any(|reader| reader.topic() == topic.name);
            if topic.name.starts_with("new/") && topic.name != "new/camera" && !known {
                readers
                    .push(recorder.raw_reader(&raw(&topic.name, false), &Qos::reliable()).unwrap());
            }
        }
        std::thread::sleep(Duration::from_millis(30));
    }
    readers
}

#[test]
fn a_follower_gets_the_first_sample() {
    for (there, here) in [(SHM, SHM), (DDS, DDS), (BOTH, BOTH), (DDS, BOTH)] {
        let domain = testing::free_domain();
        let recorders = [join(domain, "recorder", there), join(domain, "backup", there)];
        let (stop, ready) = (AtomicBool::new(false), Barrier::new(3));
        std::thread::scope(|scope| {
            let following = recorders.each_ref().map(|r| scope.spawn(|| follow(r, &ready, &stop)));
            ready.wait();
            // It has discovered no peer yet.
            let plant = join(domain, "plant", here);
            for name in ["new/a", "new/b"] {
                let writer = plant.raw_writer(&raw(name, false), &Qos::reliable()).unwrap();
                assert!(writer.wait_for_followers(TIMEOUT), "{there:?} {here:?}");
                for i in 0..3 {
                    writer.write(&payload(&[i]), 0, None).unwrap();
                }
                writer.wait_for_acknowledgments(TIMEOUT);
                assert_eq!((writer.unread(), writer.matched_readers()), (0, 2));
            }
            stop.store(true, Ordering::Release);
            for readers in following {
                for reader in readers.join().unwrap() {
                    let next = || reader.recv_timeout(TIMEOUT).unwrap().expect("three samples");
                    let got = [(); 3].map(|()| word(&next(), 0));
                    assert_eq!(got, [0, 1, 2], "{there:?} {here:?} {}", reader.topic());
                }
            }
        });
    }
}

#[test]
fn only_followers_are_waited_for() {
    let (a, b) = pair(SHM);
    let _follower = b.follow_topics(&["new/*"], &["new/camera"]).unwrap();
    for name in ["old", "new/camera"] {
        let writer = a.raw_writer(&raw(name, false), &Qos::reliable()).unwrap();
        assert!(writer.is_followed(), "{name}");
        writer.write(&payload(&[1]), 0, None).unwrap();
        assert_eq!((writer.written(), writer.unread()), (1, 1), "{name}");
    }
    assert!(a.topics().iter().all(|topic| !topic.name.starts_with("_tidewire/")));
}

/// Bridges of one domain read what programs write, and not what the other one does.
#[test]
fn relays_wait_for_recorders_and_not_for_each_other() {
    let domain = testing::free_domain();
    let [one, other, plant, recorder] =
        ["one", "other", "plant", "recorder"].map(|name| join(domain, name, SHM));
    let _relays = [&one, &other].map(|relay| relay.relay_topics(&["*"], &NONE).unwrap());
    let writer = |of: &Participant| of.raw_writer(&raw("t", false), &Qos::reliable()).unwrap();
    assert!(writer(&one).is_followed());
    assert!(!writer(&plant).is_followed(), "two relays are to read it");
    let _all = recorder.follow_topics(&["*"], &NONE).unwrap();
    assert!(!writer(&one).is_followed(), "a recorder is to read it");
}

/// A recorder may have a reason not to record a topic that its patterns name.
#[test]
fn a_topic_that_a_follower_leaves_costs_no_sample_of_others() {
    let domain = testing::free_domain();
    let (recorder, plant) = (join(domain, "recorder", SHM), join(domain, "plant", SHM));
    let _all = recorder.follow_topics(&["*"], &NONE).unwrap();
    let odd = plant.raw_writer(&raw("odd", false), &Qos::reliable()).unwrap();
    assert!(!odd.is_followed());
    assert!(odd.wait_for_followers(TIMEOUT), "not for ever");
    let (stop, ready) = (AtomicBool::new(false), Barrier::new(2));
    std::thread::scope(|scope| {
        let following = scope.spawn(|| follow(&recorder, &ready, &stop));
        ready.wait();
        let writer = plant.raw_writer(&raw("new/a", false), &Qos::reliable()).unwrap();
        assert!(writer.wait_for_followers(TIMEOUT));
        writer.write(&payload(&[7]), 0, None).unwrap();
        assert_eq!(writer.unread(), 0);
        stop.store(true, Ordering::Release);
        let readers = following.join().unwrap();
        let first = readers[0].recv_timeout(TIMEOUT).unwrap().expect("the first sample");
        assert_eq!(word(&first, 0), 7);
    });
}

#[test]
fn samples_are_unread_as_long_as_there_is_no_reader() {
    for transports in [SHM, DDS, BOTH] {
        let (a, b) = pair(transports);
        let writer = a.raw_writer(&raw("log", false), &Qos::reliable()).unwrap();
        let durable = a.raw_writer(&raw("state", false), &Qos::event()).unwrap();
        let write = || writer.write(&payload(&[1]), 0, None).unwrap();
        write();
        write();
        let reader = b.raw_reader(&raw("log", false), &Qos::reliable()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        write();
        assert!(reader.recv_timeout(TIMEOUT).unwrap().is_some());
        assert_eq!((writer.written(), writer.unread()), (3, 2), "{transports:?}");
        durable.write(&payload(&[1]), 0, None).unwrap();
        assert_eq!(durable.unread(), 0, "kept for who comes later");
    }
}
