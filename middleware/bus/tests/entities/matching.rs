//! Statuses of readers and writers (DDS 1.4, 2.2.4.1): each event counts once, whichever transport
//! reports it.
//!
//! Two participants of this process talk over shared memory, DDS or both. Reading a status resets
//! its `*_change` fields and its bit in `status_changes`.

use tidewire_bus::{Event, Guid, Matched, StatusMask, now_ns};
use tidewire_qos::policy::{History, Policy};
use tidewire_qos::{Duration, Qos};
use tidewire_types::bench::Block64;
use tidewire_types::sensor::Temperature;

use crate::common::*;
use crate::entities::harness::*;

/// The status of an endpoint that has just matched `peer`, and nothing before it.
fn first_match(peer: Guid) -> Matched {
    Matched { total: 1, total_change: 1, current: 1, current_change: 1, last: Some(peer) }
}

#[test]
fn a_match_counts_once() {
    on_each_transport(|publisher, subscriber, transports| {
        let publisher_events = DdsEvents::of(publisher, transports);
        let subscriber_events = DdsEvents::of(subscriber, transports);
        let topic = keyed_topic("matched");
        let qos = lossless_qos();
        let reader = subscriber.raw_reader(&topic, &qos).unwrap();
        assert_eq!(reader.subscription_matched(), Matched::default());

        // A writer comes.
        let writer = publisher.raw_writer(&topic, &qos).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        reader.wait_for_writers(1, TIMEOUT).unwrap();
        until("the status", || reader.status_changes().contains(StatusMask::LIVELINESS_CHANGED));
        // The other transport may report it later.
        publisher_events.wait_for_match(reader.guid());
        subscriber_events.wait_for_match(writer.guid());

        let changed = StatusMask::SUBSCRIPTION_MATCHED | StatusMask::LIVELINESS_CHANGED;
        assert_eq!(reader.status_changes(), changed, "{transports:?}");
        let liveliness = reader.liveliness_changed();
        assert_eq!(
            (liveliness.alive_count, liveliness.alive_count_change),
            (1, 1),
            "{transports:?}"
        );
        assert_eq!(reader.liveliness_changed().alive_count_change, 0);
        assert_eq!(writer.status_changes(), StatusMask::PUBLICATION_MATCHED);
        assert_eq!(reader.subscription_matched(), first_match(writer.guid()), "{transports:?}");
        assert_eq!(writer.publication_matched(), first_match(reader.guid()), "{transports:?}");
        assert_eq!(reader.matched_publications(), [writer.guid()]);
        assert_eq!(writer.matched_subscriptions(), [reader.guid()]);

        // Every status has been read by now.
        assert!(reader.status_changes().is_empty() && writer.status_changes().is_empty());
        let after_reading =
            Matched { total_change: 0, current_change: 0, ..first_match(writer.guid()) };
        assert_eq!(reader.subscription_matched(), after_reading);

        // The writer leaves.
        let gone = writer.guid();
        drop(writer);
        until("its end", || reader.status_changes().contains(StatusMask::SUBSCRIPTION_MATCHED));
        subscriber_events.wait_for_end(gone);
        let left = Matched { current: 0, current_change: -1, last: Some(gone), ..after_reading };
        assert_eq!(reader.subscription_matched(), left, "{transports:?}");

        // Another one comes.
        let second_writer = publisher.raw_writer(&topic, &qos).unwrap();
        reader.wait_for_writers(1, TIMEOUT).unwrap();
        subscriber_events.wait_for_match(second_writer.guid());
        let matched = reader.subscription_matched();
        assert_eq!((matched.total, matched.total_change, matched.current), (2, 1, 1));
        assert_eq!(matched.last, Some(second_writer.guid()));
    });
}

#[test]
fn endpoints_of_one_participant_match_too() {
    on_each_transport(|publisher, _, transports| {
        let writer_events = DdsEvents::of(publisher, transports);
        let reader_events = DdsEvents::of(publisher, transports);
        let writer = publisher.writer::<Temperature>("own", &lossless_qos()).unwrap();
        let reader = publisher.reader::<Temperature>("own", &lossless_qos()).unwrap();

        reader.wait_for_writers(1, TIMEOUT).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        writer_events.wait_for_match(reader.guid());
        reader_events.wait_for_match(writer.guid());

        assert_eq!(reader.subscription_matched().total, 1, "{transports:?}");
        assert_eq!(writer.publication_matched().last, Some(reader.guid()), "{transports:?}");
    });
}

#[test]
fn another_type_on_the_topic_is_no_match() {
    on_each_transport(|publisher, subscriber, transports| {
        let reader = subscriber.reader::<Block64>("types", &lossless_qos()).unwrap();
        let other = tidewire_bus::RawTopic::new("types", "test::Other", false);

        // The witness has the writer's type, and shows when discovery is done.
        let witness = subscriber.raw_reader(&other, &lossless_qos()).unwrap();
        let writer = publisher.raw_writer(&other, &lossless_qos()).unwrap();
        until("the witness", || witness.subscription_matched().current == 1);
        until("the writer's match", || writer.matched_subscriptions().contains(&witness.guid()));
        // A wrong match could follow that of the witness, and no event reports its absence.
        settle();

        assert_eq!(reader.subscription_matched(), Matched::default(), "{transports:?}");
        assert_eq!(writer.publication_matched().total, 1, "{transports:?}");
    });
}

#[test]
fn incompatible_qos_is_reported_once_by_policy() {
    on_each_transport(|publisher, subscriber, transports| {
        let publisher_events = DdsEvents::of(publisher, transports);
        let subscriber_events = DdsEvents::of(subscriber, transports);
        let topic = unkeyed_topic("misfit");
        let reader = subscriber.raw_reader(&topic, &Qos::event()).unwrap();

        // The first writer offers too little of both DURABILITY and RELIABILITY.
        let writer = publisher.raw_writer(&topic, &Qos::sensor_data()).unwrap();
        until("both sides' word", || {
            reader.status_changes().contains(StatusMask::REQUESTED_INCOMPATIBLE_QOS)
                && writer.status_changes().contains(StatusMask::OFFERED_INCOMPATIBLE_QOS)
        });
        for events in [&publisher_events, &subscriber_events] {
            events
                .wait_for("the report of DDS", |event| matches!(event, Event::Incompatible { .. }));
        }

        for status in [reader.requested_incompatible_qos(), writer.offered_incompatible_qos()] {
            assert_eq!((status.total, status.total_change), (1, 1), "{transports:?}");
            let policies = [(Policy::Durability, 1), (Policy::Reliability, 1)];
            assert_eq!(status.policies, policies, "{transports:?}");
            assert!(policies.iter().any(|(policy, _)| Some(*policy) == status.last_policy));
        }
        assert_eq!(reader.requested_incompatible_qos().total_change, 0);
        assert!(reader.status_changes().is_empty() && writer.status_changes().is_empty());
        assert_eq!(reader.subscription_matched(), Matched::default());
        assert_eq!(writer.publication_matched(), Matched::default());

        // The second lacks only DURABILITY.
        let _second = publisher.raw_writer(&topic, &Qos::reliable()).unwrap();
        until("the second", || reader.requested_incompatible_qos().total == 2);
        let status = reader.requested_incompatible_qos();
        assert_eq!(status.policies, [(Policy::Durability, 2), (Policy::Reliability, 1)]);
        assert_eq!(status.last_policy, Some(Policy::Durability));
    });
}

#[test]
fn lost_samples_are_a_status() {
    let (publisher, subscriber) = participant_pair(SHM);
    let qos = Qos { history: History::KeepLast(1), ..Qos::sensor_data() };
    let reader = subscriber.reader::<Block64>("lossy", &qos).unwrap();
    let writer = publisher.writer::<Block64>("lossy", &qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    // A reader can count losses only after its first sample of a writer.
    writer.write(&block(0)).unwrap();
    assert!(reader.recv_timeout(TIMEOUT).unwrap().is_some());

    for round in 1..=2 {
        for value in 0..1_000 {
            writer.write(&block(value)).unwrap();
        }
        while reader.take().unwrap().is_some() {}

        assert!(reader.status_changes().contains(StatusMask::SAMPLE_LOST));
        let lost = reader.sample_lost();
        assert!(lost.total_change > 0 && lost.total == reader.lost(), "{lost:?}");
        assert!(round == 1 || lost.total_change < lost.total);
        assert_eq!(reader.sample_lost().total_change, 0);
        assert!(!reader.status_changes().contains(StatusMask::SAMPLE_LOST));
    }
}

#[test]
fn missed_deadlines_are_a_status_of_both_sides() {
    on_each_transport(|publisher, subscriber, _| {
        let timed = Qos { deadline: Duration::from_millis(100), ..lossless_qos() };
        let reader = subscriber.reader::<Temperature>("timed", &timed).unwrap();
        let writer = publisher.writer::<Temperature>("timed", &timed).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        reader.wait_for_writers(1, TIMEOUT).unwrap();

        writer.write_at(&temperature(Instance(1), 1), now_ns()).unwrap();
        until("both to miss", || {
            reader.status_changes().contains(StatusMask::REQUESTED_DEADLINE_MISSED)
                && writer.status_changes().contains(StatusMask::OFFERED_DEADLINE_MISSED)
        });

        let requested = reader.requested_deadline_missed();
        let offered = writer.offered_deadline_missed();
        assert!(requested.total_change > 0 && requested.total_change == requested.total);
        assert!(offered.total_change > 0 && offered.last == requested.last);
        until("another", || reader.requested_deadline_missed().total > requested.total);
    });
}
