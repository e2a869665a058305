//! Wait sets and their conditions (DDS 1.4, 2.2.2.1.6 to 2.2.2.1.9).
//!
//! `WaitSet::wait` returns the attached conditions that are true, or none at its timeout. Each test
//! has two participants of this process.

use std::time::Duration as StdDuration;

use tidewire_bus::{
    BusError, Condition, Participant, ReadError, SampleStateKind, States, StatusMask, Transports,
    WaitSet,
};
use tidewire_qos::policy::History;
use tidewire_qos::{Duration, Qos};
use tidewire_types::sensor::Temperature;

use crate::common::*;
use crate::entities::harness::*;

/// Whether no condition of `set` becomes true within a moment.
fn stays_quiet(set: &WaitSet) -> bool {
    let active = set.wait(StdDuration::from_millis(5));
    active.is_empty()
}

/// Runs `act` while another thread waits on `set`, and returns the conditions that woke that
/// thread.
fn woken_by(set: &WaitSet, act: impl FnOnce()) -> Vec<Condition> {
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| set.wait(TIMEOUT));
        std::thread::sleep(StdDuration::from_millis(20));
        act();
        waiting.join().unwrap()
    })
}

#[test]
fn data_and_matches_wake_waiters() {
    on_each_transport(|publisher, subscriber, transports| {
        let reader = subscriber.cached_reader::<Temperature>("wake", &lossless_qos()).unwrap();
        let set = subscriber.wait_set();
        let matched = reader.status_condition(StatusMask::SUBSCRIPTION_MATCHED);
        let unread = reader.read_condition(States::NOT_READ);
        set.attach(&matched).unwrap();
        set.attach(&unread).unwrap();
        assert!(stays_quiet(&set), "nothing has happened");

        // A new writer triggers the status condition.
        let writer = std::thread::scope(|scope| {
            let waiting = scope.spawn(|| set.wait(TIMEOUT));
            std::thread::sleep(StdDuration::from_millis(20));
            let writer = publisher.writer::<Temperature>("wake", &lossless_qos()).unwrap();
            let active = waiting.join().unwrap();
            assert!(active.len() == 1 && active[0] == matched, "{transports:?} {active:?}");
            writer
        });
        assert_eq!(reader.subscription_matched().current, 1);
        writer.wait_for_readers(1, TIMEOUT).unwrap();

        // A sample triggers the read condition, until it is read.
        let active = woken_by(&set, || writer.write(&temperature(Instance(1), 5)).unwrap());
        assert!(active.len() == 1 && active[0] == unread, "{transports:?} {active:?}");
        assert_eq!(reader.read_with(&unread, MAX_SAMPLES).unwrap().len(), 1);
        assert!(stays_quiet(&set), "read by now");

        // A sample and the end of its writer trigger both.
        writer.write(&temperature(Instance(1), 6)).unwrap();
        drop(writer);
        until("both", || set.wait(TIMEOUT).len() == 2);
        assert_eq!(set.wait(TIMEOUT), [Condition::from(&matched), Condition::from(&unread)]);
    });
}

/// TIME_BASED_FILTER releases the last sample without a further write.
#[test]
fn the_last_sample_of_a_time_filter_wakes_waiters() {
    on_each_transport(|publisher, subscriber, _| {
        let time_based_filter = Duration::from_millis(300);
        let requested = Qos { time_based_filter, ..lossless_qos() };
        let reader = subscriber.cached_reader::<Temperature>("last", &requested).unwrap();
        let writer = publisher.writer::<Temperature>("last", &lossless_qos()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        for value in 1..=3 {
            writer.write(&temperature(Instance(1), value)).unwrap();
        }
        until("the first", || reader.read(MAX_SAMPLES, States::NOT_READ).unwrap().len() == 1);

        // The wait is far longer than the test, so only a wake-up ends it.
        let set = subscriber.wait_set();
        let unread = reader.read_condition(States::NOT_READ);
        set.attach(&unread).unwrap();
        let (woken, heard) = std::sync::mpsc::channel();
        std::thread::spawn(move || woken.send(set.wait(StdDuration::from_secs(3600)).len()));

        assert_eq!(heard.recv_timeout(TIMEOUT), Ok(1));
        let seen = reader.read(MAX_SAMPLES, States::NOT_READ).unwrap();
        assert_eq!(seen[0].data, Some(temperature(Instance(1), 3)));
    });
}

#[test]
fn queries_look_at_values_and_states() {
    on_each_transport(|publisher, subscriber, _| {
        let reader = subscriber.cached_reader::<Temperature>("query", &lossless_qos()).unwrap();
        let writer = publisher.writer::<Temperature>("query", &lossless_qos()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        reader.wait_for_writers(1, TIMEOUT).unwrap();
        let hot = reader.query_condition(States::NOT_READ, "celsius > %0", &["50"]).unwrap();
        let set = subscriber.wait_set();
        set.attach(&hot).unwrap();

        for value in 1..=40 {
            writer.write(&temperature(Instance(1), value)).unwrap();
        }
        until("all", || {
            reader.read(99, States::ANY.samples(SampleStateKind::NotRead)).is_ok()
                && reader.received() == 40
        });
        assert!(set.wait(StdDuration::from_millis(20)).is_empty(), "none is hot");

        writer.write(&temperature(Instance(2), 60)).unwrap();
        assert!(set.wait(TIMEOUT)[0] == hot);
        let taken = reader.take_with(&hot, MAX_SAMPLES).unwrap();
        assert_eq!(
            taken.iter().map(|sample| sample.data.as_ref().unwrap().celsius).collect::<Vec<_>>(),
            [60.0]
        );
        assert!(stays_quiet(&set));

        // All samples have been read, so this query accepts any state. Its parameter can change.
        let warm = reader.query_condition(States::ANY, "celsius > %0", &["38"]).unwrap();
        assert_eq!(reader.read_with(&warm, MAX_SAMPLES).unwrap().len(), 2);
        warm.set_query_parameters(&["39"]).unwrap();
        assert_eq!(reader.read_with(&warm, MAX_SAMPLES).unwrap().len(), 1);

        // An invalid parameter, an unknown member and another reader's condition are refused.
        assert!(warm.set_query_parameters(&["hot"]).is_err());
        assert!(reader.query_condition(States::ANY, "kelvin > 3", &[]).is_err());
        let other = subscriber.cached_reader::<Temperature>("other", &lossless_qos()).unwrap();
        assert!(matches!(other.read_with(&hot, MAX_SAMPLES), Err(ReadError::Condition(_))));
    });
}

/// A sleeping thread is woken for what another thread detects.
#[test]
fn rejections_losses_and_ends_wake_waiters() {
    on_each_transport(rejections_and_ends_wake_waiters);
    losses_wake_waiters();
}

fn rejections_and_ends_wake_waiters(
    publisher: &Participant,
    subscriber: &Participant,
    transports: Transports,
) {
    let mut limited = lossless_qos();
    limited.resource_limits.max_samples = Some(16);
    let reader = subscriber.cached_reader::<Temperature>("rejects", &limited).unwrap();
    let writer = publisher.writer::<Temperature>("rejects", &lossless_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    reader.wait_for_writers(1, TIMEOUT).unwrap();
    let rejected = reader.status_condition(StatusMask::SAMPLE_REJECTED);
    let ended = reader.read_condition(States::NOT_ALIVE);
    // The reader has room for all but the last of these samples.
    let active = woken_by(&wait_set_of(subscriber, &rejected), || {
        for value in 0..17 {
            writer.write(&temperature(Instance(1), value)).unwrap();
        }
    });
    assert!(active == [Condition::from(&rejected)], "{transports:?}");
    assert_eq!(reader.sample_rejected().total, 1);
    assert_eq!(reader.take(99, States::ANY).unwrap().len(), 16);

    let active = woken_by(&wait_set_of(subscriber, &ended), || {
        drop(writer);
        until("another thread to notice", || reader.subscription_matched().current == 0);
    });
    assert!(active == [Condition::from(&ended)], "{transports:?}");
}

fn wait_set_of(bus: &Participant, condition: impl Into<Condition>) -> WaitSet {
    let set = bus.wait_set();
    set.attach(condition).unwrap();
    set
}

fn losses_wake_waiters() {
    let (publisher, subscriber) = participant_pair(SHM);
    let qos = Qos { history: History::KeepLast(1), ..Qos::sensor_data() };
    let reader = subscriber.reader::<Temperature>("lossy", &qos).unwrap();
    let writer = publisher.writer::<Temperature>("lossy", &qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    writer.write(&temperature(Instance(1), 0)).unwrap();
    assert!(reader.recv_timeout(TIMEOUT).unwrap().is_some());

    // The queue overflows, which the reader detects when it takes.
    for value in 0..1_000 {
        writer.write(&temperature(Instance(1), value)).unwrap();
    }
    let set = subscriber.wait_set();
    set.attach(&reader.status_condition(StatusMask::SAMPLE_LOST)).unwrap();
    let active = woken_by(&set, || while reader.take().unwrap().is_some() {});

    assert_eq!(active.len(), 1);
}

#[test]
fn a_guard_is_the_applications() {
    on_each_transport(|bus, other_bus, _| {
        let guard = bus.guard_condition();
        let set = bus.wait_set();
        set.attach(&guard).unwrap();
        set.attach(&guard).unwrap();
        assert_eq!(set.conditions().len(), 1, "once");

        let active = woken_by(&set, || guard.set_trigger_value(true));
        assert!(active[0] == guard);
        assert_eq!(set.wait(StdDuration::ZERO).len(), 1, "until it is made false");
        guard.set_trigger_value(false);
        assert!(stays_quiet(&set));

        // A detached guard wakes nobody.
        guard.set_trigger_value(true);
        assert!(set.detach(&guard) && !set.detach(&guard));
        assert!(stays_quiet(&set));

        // A guard belongs to its participant.
        let refused = other_bus.wait_set().attach(&guard).unwrap_err();
        assert!(
            matches!(&refused, BusError::OtherParticipant { theirs, .. } if theirs == "plant/a")
        );
        assert!(refused.to_string().contains("one wait set per participant"), "{refused}");
    });
}

#[test]
fn a_condition_attached_to_a_waiting_set_counts_at_once() {
    let (bus, _) = participant_pair(SHM);
    let guard = bus.guard_condition();
    let set = bus.wait_set();
    guard.set_trigger_value(true);

    let active = woken_by(&set, || set.attach(&guard).unwrap());
    assert!(active[0] == guard);
}

#[test]
fn conditions_do_not_keep_their_entities() {
    let (publisher, subscriber) = participant_pair(SHM);
    let writer = publisher.writer::<Temperature>("gone", &lossless_qos()).unwrap();
    let reader = subscriber.cached_reader::<Temperature>("gone", &lossless_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    let set = subscriber.wait_set();
    let any = reader.read_condition(States::ANY);
    set.attach(&any).unwrap();
    writer.write(&temperature(Instance(1), 1)).unwrap();
    assert!(set.wait(TIMEOUT)[0] == any);

    drop(reader);
    until("the reader's end", || writer.matched_readers() == 0);

    assert!(stays_quiet(&set));
    assert!(matches!(set.attach(&any), Err(BusError::Gone)));
}

/// Plain readers have DATA_AVAILABLE while a sample is queued, cached ones until the next read.
#[test]
fn available_data_is_a_status() {
    on_each_transport(|publisher, subscriber, transports| {
        let plain = subscriber.reader::<Temperature>("available", &lossless_qos()).unwrap();
        let cached = subscriber.cached_reader::<Temperature>("available", &lossless_qos()).unwrap();
        let writer = publisher.writer::<Temperature>("available", &lossless_qos()).unwrap();
        writer.wait_for_readers(2, TIMEOUT).unwrap();
        plain.wait_for_writers(1, TIMEOUT).unwrap();
        cached.wait_for_writers(1, TIMEOUT).unwrap();
        let set = subscriber.wait_set();
        let plain_has_data = plain.status_condition(StatusMask::DATA_AVAILABLE);
        let cached_has_data = cached.status_condition(StatusMask::DATA_AVAILABLE);
        set.attach(&plain_has_data).unwrap();
        set.attach(&cached_has_data).unwrap();
        assert!(stays_quiet(&set));

        writer.write(&temperature(Instance(1), 1)).unwrap();
        until("both", || set.wait(TIMEOUT).len() == 2);
        assert_eq!(plain_has_data.changes(), StatusMask::DATA_AVAILABLE);

        // Even a read that finds nothing resets the cached reader's status.
        assert!(
            cached
                .read(MAX_SAMPLES, States::ANY.samples(SampleStateKind::Read))
                .unwrap()
                .is_empty()
        );
        assert!(
            set.wait(TIMEOUT) == [Condition::from(&plain_has_data)],
            "a read was made: {transports:?}"
        );

        assert!(plain.take().unwrap().is_some());
        assert!(stays_quiet(&set));
    });
}
