//! A follower, such as a recorder, announces patterns of the topics that it will read as they
//! appear. A new writer can wait for it, so that it gets the very first sample.
//!
//! `is_followed` is true when a writer has no follower left to wait for. `unread` counts the
//! samples that were written without a reader.

use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidewire_bus::{Participant, RawReader, testing};
use tidewire_qos::Qos;

use crate::common::*;

const NO_EXCLUSIONS: [&str; 0] = [];

/// Reads every topic below `new/` once it has a writer, as a recorder does, until `stop`.
fn follow_new_topics(recorder: &Participant, ready: &Barrier, stop: &AtomicBool) -> Vec<RawReader> {
    let _follower = recorder.follow_topics(&["new/*"], &["new/camera"]).unwrap();
    ready.wait();
    let mut readers: Vec<RawReader> = Vec::new();
    while !stop.load(Ordering::Acquire) {
        for topic in recorder.topics() {
            let known = readers.iter().any(|reader| reader.topic() == topic.name);
            if topic.name.starts_with("new/") && topic.name != "new/camera" && !known {
                let topic = unkeyed_topic(&topic.name);
                readers.push(recorder.raw_reader(&topic, &Qos::reliable()).unwrap());
            }
        }
        std::thread::sleep(Duration::from_millis(30));
    }
    readers
}

#[test]
fn a_follower_gets_the_first_sample() {
    for (recorder_transports, plant_transports) in
        [(SHM, SHM), (DDS, DDS), (BOTH, BOTH), (DDS, BOTH)]
    {
        let domain = testing::free_domain();
        let recorders = [
            join(domain, "recorder", recorder_transports),
            join(domain, "backup", recorder_transports),
        ];
        let stop = AtomicBool::new(false);
        let ready = Barrier::new(3);

        std::thread::scope(|scope| {
            let following = recorders
                .each_ref()
                .map(|recorder| scope.spawn(|| follow_new_topics(recorder, &ready, &stop)));
            ready.wait();

            // The plant joins last, so its first writer starts before any peer is discovered.
            let plant = join(domain, "plant", plant_transports);
            for name in ["new/a", "new/b"] {
                let writer = plant.raw_writer(&unkeyed_topic(name), &Qos::reliable()).unwrap();
                assert!(
                    writer.wait_for_followers(TIMEOUT),
                    "{recorder_transports:?} {plant_transports:?}"
                );
                for i in 0..3 {
                    writer.write_words(&[i]);
                }
                writer.wait_for_acknowledgments(TIMEOUT);
                assert_eq!((writer.unread(), writer.matched_readers()), (0, 2));
            }

            stop.store(true, Ordering::Release);
            for readers in following {
                for reader in readers.join().unwrap() {
                    let received = [(); 3].map(|()| recv_first_word(&reader));
                    assert_eq!(
                        received,
                        [0, 1, 2],
                        "{recorder_transports:?} {plant_transports:?} {}",
                        reader.topic()
                    );
                }
            }
        });
    }
}

#[test]
fn only_followers_are_waited_for() {
    let (publisher, subscriber) = participant_pair(SHM);
    let _follower = subscriber.follow_topics(&["new/*"], &["new/camera"]).unwrap();

    // The pattern does not cover the first topic, and the second is excluded.
    for name in ["old", "new/camera"] {
        let writer = publisher.raw_writer(&unkeyed_topic(name), &Qos::reliable()).unwrap();
        assert!(writer.is_followed(), "{name}");
        writer.write_words(&[1]);
        assert_eq!((writer.written(), writer.unread()), (1, 1), "{name}");
    }
    assert!(publisher.topics().iter().all(|topic| !topic.name.starts_with("_tidewire/")));
}

/// Bridges of one domain read what programs write, and not what the other one does.
#[test]
fn relays_wait_for_recorders_and_not_for_each_other() {
    let domain = testing::free_domain();
    let [one, other, plant, recorder] =
        ["one", "other", "plant", "recorder"].map(|name| join(domain, name, SHM));
    let _relays = [&one, &other].map(|relay| relay.relay_topics(&["*"], &NO_EXCLUSIONS).unwrap());
    let new_writer =
        |bus: &Participant| bus.raw_writer(&unkeyed_topic("t"), &Qos::reliable()).unwrap();

    assert!(new_writer(&one).is_followed());
    assert!(!new_writer(&plant).is_followed(), "two relays are to read it");

    let _follower = recorder.follow_topics(&["*"], &NO_EXCLUSIONS).unwrap();
    assert!(!new_writer(&one).is_followed(), "a recorder is to read it");
}

/// A recorder may have a reason not to record a topic that its patterns name.
#[test]
fn a_topic_that_a_follower_leaves_costs_no_sample_of_others() {
    let domain = testing::free_domain();
    let recorder = join(domain, "recorder", SHM);
    let plant = join(domain, "plant", SHM);
    let _follower = recorder.follow_topics(&["*"], &NO_EXCLUSIONS).unwrap();

    // The recorder never reads this topic, so the writer gives up on it.
    let ignored = plant.raw_writer(&unkeyed_topic("odd"), &Qos::reliable()).unwrap();
    assert!(!ignored.is_followed());
    assert!(ignored.wait_for_followers(TIMEOUT), "not for ever");

    // The writer of the next topic still waits for the recorder.
    let stop = AtomicBool::new(false);
    let ready = Barrier::new(2);
    std::thread::scope(|scope| {
        let following = scope.spawn(|| follow_new_topics(&recorder, &ready, &stop));
        ready.wait();
        let writer = plant.raw_writer(&unkeyed_topic("new/a"), &Qos::reliable()).unwrap();
        assert!(writer.wait_for_followers(TIMEOUT));
        writer.write_words(&[7]);
        assert_eq!(writer.unread(), 0);

        stop.store(true, Ordering::Release);
        let readers = following.join().unwrap();
        let first = readers[0].recv_timeout(TIMEOUT).unwrap().expect("the first sample");
        assert_eq!(first_word(&first), 7);
    });
}

#[test]
fn samples_are_unread_as_long_as_there_is_no_reader() {
    for transports in [SHM, DDS, BOTH] {
        let (publisher, subscriber) = participant_pair(transports);
        let writer = publisher.raw_writer(&unkeyed_topic("log"), &Qos::reliable()).unwrap();
        let durable = publisher.raw_writer(&unkeyed_topic("state"), &Qos::event()).unwrap();
        let write = || writer.write_words(&[1]);

        write();
        write();
        let reader = subscriber.raw_reader(&unkeyed_topic("log"), &Qos::reliable()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        write();
        assert!(reader.recv_timeout(TIMEOUT).unwrap().is_some());

        assert_eq!((writer.written(), writer.unread()), (3, 2), "{transports:?}");

        durable.write_words(&[1]);
        assert_eq!(durable.unread(), 0, "kept for who comes later");
    }
}
