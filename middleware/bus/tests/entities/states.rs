//! Samples, views and instances: their states, and reading by them (DDS 1.4, 2.2.2.5.1 and
//! 2.2.2.5.3).
//!
//! A cached reader keeps samples that are read, and removes those that are taken. The end of an
//! instance shows as a sample without a value. Most tests run on every transport, typed and raw,
//! keyed and unkeyed.

use tidewire_bus::{
    BusError, InstanceStateKind, Participant, ReadError, SampleStateKind, States, ViewStateKind,
};
use tidewire_idl::TypeSupport;
use tidewire_qos::policy::{History, Ownership};
use tidewire_qos::{Duration, Qos};
use tidewire_types::sensor::Temperature;

use crate::common::*;
use crate::entities::harness::*;

/// Whether the newest sample of instance 1 shows this state.
fn first_instance_is(
    fixture: &Fixture,
    reader: &AnyCachedReader,
    state: InstanceStateKind,
) -> bool {
    let Ok(samples) = reader.read_instance(fixture.handle(Instance(1))) else { return false };
    samples.last().is_some_and(|newest| newest.states.instance_state == state)
}

#[test]
fn samples_are_read_stay_and_are_taken() {
    with_each_endpoint_kind(|fixture| {
        let (writer, reader) = fixture.matched_pair("read", &lossless_qos(), &lossless_qos());

        // Reading marks the first two samples as read.
        writer.write(Instance(1), 10);
        writer.write(Instance(1), 11);
        until("two samples", || {
            reader.lookup(Instance(1)).is_some() && reader.read_values().len() == 2
        });
        assert_eq!(values(&reader.read(States::NOT_READ)), [0; 0]);

        // Taking the unread samples removes only the third.
        writer.write(Instance(1), 12);
        until("the third", || {
            !reader.read(States::ANY.samples(SampleStateKind::Read)).is_empty()
                && reader
                    .take(States::ANY.samples(SampleStateKind::NotRead))
                    .iter()
                    .any(|sample| sample.value == Some(12))
        });

        let taken = reader.take(States::ANY);
        assert_eq!(values(&taken), [10, 11], "those that were read are there still");
        assert!(taken.iter().all(|seen| seen.states.sample_state == SampleStateKind::Read));
        assert!(taken.iter().all(|seen| seen.states.view_state == ViewStateKind::NotNew));
        assert!(taken.iter().all(|seen| seen.states.instance_state == InstanceStateKind::Alive));
        assert_eq!(
            taken.iter().map(|sample| sample.states.sample_rank).collect::<Vec<_>>(),
            [1, 0]
        );
        assert!(reader.take(States::ANY).is_empty());
    });
}

/// The whole life of an instance, over the wire: written, disposed, written again, left by its
/// writer.
#[test]
fn instances_end_and_come_back() {
    with_each_endpoint_kind(|fixture| {
        if !fixture.keyed {
            return;
        }
        let (writer, reader) = fixture.matched_pair("life", &lossless_qos(), &lossless_qos());

        // The instance is disposed.
        writer.write(Instance(1), 1);
        writer.end(Instance(1), Ending::Dispose).unwrap();
        until("the dispose", || {
            first_instance_is(fixture, &reader, InstanceStateKind::NotAliveDisposed)
        });
        let seen = reader.take(States::NOT_ALIVE);
        assert_eq!((seen[0].value, seen[1].value, seen[1].key), (Some(1), None, Some(1)));
        assert_eq!(seen[1].info.key, fixture.handle(Instance(1)));

        // Writing it again begins a new generation.
        writer.write(Instance(1), 2);
        writer.write(Instance(2), 3);
        until("both instances", || {
            reader.lookup(Instance(2)).is_some()
                && first_instance_is(fixture, &reader, InstanceStateKind::Alive)
        });
        let seen = reader.read_instance(fixture.handle(Instance(1))).unwrap();
        assert_eq!(seen[0].states.disposed_generation_count, 1);
        assert_eq!(seen[0].states.no_writers_generation_count, 0);

        // The writer leaves both of its instances.
        drop(writer);
        until("the writer's end", || {
            first_instance_is(fixture, &reader, InstanceStateKind::NotAliveNoWriters)
        });
        let seen = reader.take(States::ANY);
        assert_eq!(values(&seen).len(), 2);
        assert_eq!(
            seen.iter().filter(|sample| sample.value.is_none()).count(),
            2,
            "both instances ended"
        );
        assert!(
            seen.iter()
                .all(|sample| sample.states.instance_state == InstanceStateKind::NotAliveNoWriters)
        );

        // The reader forgets an instance that has neither writers nor samples.
        assert_eq!(
            (reader.lookup(Instance(1)), reader.lookup(Instance(2))),
            (None, None),
            "all its samples were taken"
        );
        let gone = reader.read_instance(fixture.handle(Instance(1)));
        assert!(matches!(gone, Err(ReadError::Instance { .. })), "{gone:?}");
    });
}

/// Topics without a key have one instance, which ends with its last writer and comes back with the
/// next.
#[test]
fn the_last_writer_takes_the_instance_along() {
    with_each_endpoint_kind(|fixture| {
        let (first, reader) = fixture.matched_pair("last", &lossless_qos(), &lossless_qos());
        let second = fixture.writer("last", &lossless_qos());
        second.wait_for_matches(1);
        reader.wait_for_matches(2);
        first.write(Instance(1), 1);
        second.write(Instance(1), 2);
        until("both samples", || reader.read_values().len() == 2);

        drop(first);
        until("the first writer's end", || reader.matched_writers() == 1);
        // A read first handles the writers that have left.
        assert!(!reader.has_ended_instance(), "the second writes it still");

        drop(second);
        until("no writers", || reader.has_ended_instance());
        let seen = reader.read(States::ANY);
        assert_eq!(seen.len(), 3, "two values and the end: {seen:?}");
        assert_eq!((seen[2].value, seen[2].info.sequence), (None, 0));

        let third = fixture.writer("last", &lossless_qos());
        third.wait_for_matches(1);
        reader.wait_for_matches(1);
        third.write(Instance(1), 3);
        until("the third", || {
            values(&reader.read(States::ANY.instances([InstanceStateKind::Alive]))).contains(&3)
        });
        let seen = reader.read(States::ANY);
        let last = seen.iter().find(|seen| seen.value == Some(3)).unwrap();
        assert_eq!(last.states.no_writers_generation_count, 1);
        assert_eq!(seen[0].states.absolute_generation_rank, 1);
    });
}

/// A weaker writer keeps the instance alive too, although its samples are dropped.
#[test]
fn an_instance_is_not_left_while_a_weaker_writer_writes_it() {
    with_each_endpoint_kind(|fixture| {
        // Under KEEP_LAST, DDS samples are filtered on arrival. Other samples are filtered later.
        for history in [History::KeepAll, History::KeepLast(8)] {
            a_weaker_writer_writes_on(fixture, history);
        }
    });
}

fn a_weaker_writer_writes_on(fixture: &Fixture, history: History) {
    let exclusive_with_strength = |strength| Qos {
        ownership: Ownership::Exclusive,
        ownership_strength: strength,
        ..lossless_qos()
    };
    let topic = format!("owned/{history}");
    let requested = Qos { history, ..exclusive_with_strength(0) };
    let (strong, reader) = fixture.matched_pair(&topic, &exclusive_with_strength(2), &requested);
    let weak = fixture.writer(&topic, &exclusive_with_strength(1));
    weak.wait_for_matches(1);
    reader.wait_for_matches(2);

    strong.write(Instance(1), 1);
    until("the owner's sample", || reader.lookup(Instance(1)).is_some());
    weak.write(Instance(1), 2);
    weak.wait_for_acknowledgments();
    // The acknowledged sample reaches the reader at the latest in one batch with the owner's next,
    // and so before the one after that.
    for value in [3, 4] {
        strong.write(Instance(1), value);
        until("the owner's next sample", || reader.read_values().contains(&value));
    }
    assert_eq!(reader.read_values(), [1, 3, 4], "the weaker is not heard");

    strong.leave(&fixture.reading);
    until("the owner's end", || reader.matched_writers() == 1);
    assert!(!reader.has_ended_instance(), "the weaker one writes it still");
    weak.write(Instance(1), 5);
    until("the weaker one", || reader.read_values() == [1, 3, 4, 5]);
    let seen = reader.read(States::ANY);
    assert_eq!(seen[3].states.no_writers_generation_count, 0);

    drop(weak);
    until("no writers", || reader.has_ended_instance());
}

/// A sample that TIME_BASED_FILTER holds is delivered before the end of its writer, not after it.
#[test]
fn the_last_value_comes_before_its_writer_is_gone() {
    with_each_endpoint_kind(|fixture| {
        let an_hour = Duration::from_secs(3600);
        let requested = Qos { time_based_filter: an_hour, ..lossless_qos() };
        let (writer, reader) = fixture.matched_pair("held", &lossless_qos(), &requested);
        for value in 1..=3 {
            writer.write(Instance(1), value);
        }
        writer.wait_for_acknowledgments();
        until("the first", || reader.read_values() == [1]);

        drop(writer);
        until("no writers", || reader.has_ended_instance());
        // Nothing may follow the end, and a later sample would revive the instance.
        settle();

        let seen = reader.read(States::ANY);
        let changes: Vec<_> = seen.iter().map(|seen| seen.value).collect();
        assert_eq!(changes, [Some(1), Some(3), None]);
        assert!(
            seen.iter()
                .all(|seen| seen.states.instance_state == InstanceStateKind::NotAliveNoWriters)
        );
    });
}

/// A writer that writes and goes: its samples come before its end, however close that follows.
#[test]
fn what_was_written_before_the_end_comes_before_it() {
    with_each_endpoint_kind(|fixture| {
        let reader = fixture.reader("brief", &lossless_qos()).unwrap();
        for round in 0..10 {
            let writer = fixture.writer("brief", &lossless_qos());
            writer.wait_for_matches(1);
            reader.wait_for_matches(1);

            for value in 0..20 {
                writer.write(Instance(1), value);
            }
            writer.wait_for_acknowledgments();
            drop(writer);

            until("the end", || {
                first_instance_is(fixture, &reader, InstanceStateKind::NotAliveNoWriters)
            });
            let seen = reader.take(States::ANY);
            let kind = (fixture.transports, fixture.typed, fixture.keyed);
            assert_eq!(values(&seen), (0..20).collect::<Vec<_>>(), "round {round}: {kind:?}");
            assert!(seen.len() == 21 && seen[20].value.is_none(), "round {round}: {seen:?}");
            assert!(seen.iter().all(|sample| sample.states.absolute_generation_rank == 0));
            assert_eq!(reader.lookup(Instance(1)), None);
        }
    });
}

#[test]
fn unregistering_the_last_writer_ends_an_instance() {
    with_each_endpoint_kind(|fixture| {
        if !fixture.keyed {
            return;
        }
        for autodispose in [true, false] {
            let mut qos = lossless_qos();
            qos.writer_data_lifecycle.autodispose_unregistered_instances = autodispose;
            let (writer, reader) =
                fixture.matched_pair(&format!("unregister/{autodispose}"), &qos, &lossless_qos());
            writer.write(Instance(1), 1);

            if writer.end(Instance(1), Ending::Unregister).is_err() {
                assert!(!autodispose && fixture.transports.dds, "RustDDS alone refuses");
                continue;
            }

            until("the end", || reader.has_ended_instance());
            let state = reader.read(States::ANY)[0].states.instance_state;
            let expected = if autodispose {
                InstanceStateKind::NotAliveDisposed
            } else {
                InstanceStateKind::NotAliveNoWriters
            };
            assert_eq!(state, expected, "autodispose={autodispose} {:?}", fixture.transports);
        }
    });
}

#[test]
fn instances_are_looked_up_and_walked() {
    with_each_endpoint_kind(|fixture| {
        let (writer, reader) = fixture.matched_pair("walk", &lossless_qos(), &lossless_qos());
        let instances: &[u8] = if fixture.keyed { &[1, 2, 3] } else { &[0] };
        for round in 0..2 {
            for &number in instances {
                writer.write(Instance(number), 10 * round + u32::from(number));
            }
        }
        let sample_count = 2 * instances.len();
        until("all samples", || reader.read(States::ANY).len() == sample_count);

        // A walk visits each instance once, in the order of the handles.
        let mut walked = Vec::new();
        let mut previous = None;
        loop {
            let samples = reader.read_next_instance(previous);
            let Some(first) = samples.first() else { break };
            assert!(
                samples.len() == 2 && samples.iter().all(|seen| seen.info.key == first.info.key)
            );
            previous = Some(first.info.key);
            walked.push(first.info.key);
        }
        assert!(walked.len() == instances.len() && walked.is_sorted(), "{walked:?}");

        // Keys and handles translate into each other.
        for instance in instances {
            let handle = reader.lookup(Instance(*instance)).unwrap();
            assert_eq!(handle, fixture.handle(Instance(*instance)));
            assert_eq!(reader.key_value(handle), fixture.keyed.then_some(*instance));
        }

        // Taking instance by instance empties the cache.
        if fixture.keyed {
            assert_eq!(reader.lookup(Instance(9)), None);
            assert_eq!(
                values(&reader.take_instance(fixture.handle(Instance(2))).unwrap()),
                [2, 12]
            );
        }
        let mut remaining = reader.take_next_instance(None).len();
        remaining += reader.take_next_instance(None).len();
        assert_eq!(remaining, if fixture.keyed { 4 } else { 2 });
        assert!(reader.read(States::ANY).is_empty());
    });
}

#[test]
fn a_key_must_be_known() {
    let (bus, _) = participant_pair(SHM);
    let topic = keyed_topic("unknown");

    let refused = bus.raw_cached_reader(&topic, None, &lossless_qos()).err().unwrap();
    assert!(refused.to_string().contains("give the type"), "{refused}");

    let refused = bus.raw_reader(&topic, &lossless_qos()).unwrap().cached().err().unwrap();
    assert!(matches!(refused, BusError::UnknownKey(topic) if topic == "unknown"));
}

#[test]
fn a_cache_computes_the_key_hashes_that_a_local_writer_leaves_out() {
    let (publisher, subscriber) = participant_pair(SHM);
    let topic = tidewire_bus::RawTopic::new("unhashed", Temperature::TYPE_NAME, true);
    let writer = publisher.raw_writer(&topic, &lossless_qos()).unwrap();
    let reader = subscriber.cached_reader::<Temperature>("unhashed", &lossless_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    reader.wait_for_writers(1, TIMEOUT).unwrap();

    let written = [temperature(Instance(1), 5), temperature(Instance(2), 6)];
    for value in &written {
        let mut payload = Vec::new();
        value.encode(Default::default(), &mut payload);
        writer.write(&payload, 1, None).unwrap();
    }

    until("both samples", || reader.read(MAX_SAMPLES, States::ANY).unwrap().len() == 2);
    for sample in reader.take(MAX_SAMPLES, States::ANY).unwrap() {
        assert_eq!(sample.info.key, sample.data.unwrap().key_hash());
    }
}

/// An undecodable sample is reported once, and affects no other.
#[test]
fn a_broken_sample_is_dropped_with_an_error() {
    on_each_transport(|publisher: &Participant, subscriber: &Participant, _| {
        let topic = tidewire_bus::RawTopic::new("broken", Temperature::TYPE_NAME, true);
        let writer = publisher.raw_writer(&topic, &lossless_qos()).unwrap();
        let reader =
            subscriber.reader::<Temperature>("broken", &lossless_qos()).unwrap().cached().unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        reader.wait_for_writers(1, TIMEOUT).unwrap();
        let value = temperature(Instance(1), 5);
        let mut good = Vec::new();
        let hash = Some(value.key_hash());
        value.encode(Default::default(), &mut good);

        // The broken sample declares a string that is longer than the payload.
        let mut broken = good.clone();
        broken[4..8].copy_from_slice(&1_000_u32.to_le_bytes());

        writer.write(&good, 1, hash).unwrap();
        writer.write(&broken, 2, hash).unwrap();
        writer.write(&good, 3, hash).unwrap();
        until("all three", || reader.received() == 3);

        let error = reader.take(MAX_SAMPLES, States::ANY).unwrap_err();
        assert!(matches!(error, ReadError::Decode { .. }), "{error}");

        let rest = reader.take(MAX_SAMPLES, States::ANY).unwrap();
        assert_eq!(rest.len(), 2, "nothing else was lost");
        assert!(rest.iter().all(|sample| sample.info.key == value.key_hash()));
        let next = reader.read_next_instance(None, MAX_SAMPLES, States::ANY).unwrap();
        assert!(next.is_empty() && reader.key_value(Default::default()).unwrap().is_none());
        assert!(rest.iter().all(|sample| sample.states.sample_state == SampleStateKind::NotRead));
    });
}

#[test]
fn writers_register_instances() {
    let (bus, _) = participant_pair(SHM);
    let writer = bus.writer::<Temperature>("registered", &lossless_qos()).unwrap();
    let value = temperature(Instance(1), 5);
    assert_eq!(writer.lookup_instance(&value), None);

    let handle = writer.register_instance(&value).unwrap();
    assert_eq!(handle, value.key_hash());
    assert_eq!(
        writer.lookup_instance(&temperature(Instance(1), 7)),
        Some(handle),
        "only the key counts"
    );
    assert_eq!(writer.key_value(handle).unwrap().point, "p1");

    writer.write(&value).unwrap();
    writer.unregister(&value).unwrap();
    assert_eq!(writer.lookup_instance(&value), None);

    let plain = bus.writer::<tidewire_types::bench::Block64>("plain", &lossless_qos()).unwrap();
    assert!(plain.register_instance(&block(1)).is_err());
}
