//! Policies that Cyclone DDS enforces itself (partitions, liveliness, deadlines, latency budgets,
//! announced data), and its ways to discover peers.
//!
//! The participants live in this process. Each test numbers a domain of its own.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration as StdDuration;

use parking_lot::Mutex;
use tidewire_cyclone::{DdsEvent, DdsOptions, DdsParticipant, DdsSample, DdsStatus, Sink};
use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_qos::policy::{LivelinessKind, Ownership, Reliability};
use tidewire_qos::{Duration, Liveliness, Qos};
use tidewire_transport::EndpointSpec;

use crate::common::{
    BlockingSink, CollectingSink, domain, numbered, participant, participant_pair, until,
    while_blocked, write_keyed,
};

const TIMEOUT: StdDuration = StdDuration::from_secs(30);

fn spec(topic: &str, qos: Qos) -> EndpointSpec {
    let mut spec = EndpointSpec::new(topic, "T", true);
    spec.qos = qos;
    spec
}

/// Status changes of a participant's endpoints.
fn statuses(participant: &DdsParticipant) -> Receiver<(Guid, DdsStatus)> {
    let (sender, receiver) = channel();
    let sender = Mutex::new(sender);
    participant.observe(move |event| {
        if let DdsEvent::Status { local, status } = event {
            let _ = sender.lock().send((*local, *status));
        }
    });
    receiver
}

#[test]
fn endpoints_of_one_partition_meet_by_name_or_pattern_and_others_do_not() {
    let (publisher, subscriber) = participant_pair(50);
    let in_partitions = |names: &[&str]| Qos {
        partition: names.iter().map(|name| (*name).to_owned()).collect(),
        ..Qos::reliable()
    };
    let readers: Vec<_> = [&["east"][..], &["ea*"], &["west"], &[]]
        .into_iter()
        .map(|names| {
            let sink = Arc::new(CollectingSink::default());
            (subscriber.reader(&spec("parts", in_partitions(names)), sink.clone()).unwrap(), sink)
        })
        .collect();
    let writer = publisher.writer(&spec("parts", in_partitions(&["east", "north"]))).unwrap();
    until("two of four readers", || writer.matched().len() == 2);

    write_keyed(&writer, &numbered(1, 1));

    until("two readers to have it", || {
        readers.iter().map(|(_, sink)| sink.len()).sum::<usize>() == 2
    });
    let counts: Vec<usize> = readers.iter().map(|(_, sink)| sink.len()).collect();
    assert_eq!(counts, [1, 1, 0, 0]);
    let seen = subscriber.discovered();
    assert_eq!(seen.writers[&writer.guid()].qos.partition, ["east", "north"]);
}

#[test]
fn lost_liveliness_is_reported_on_both_sides() {
    let (publisher, subscriber) = participant_pair(51);
    let lease = Duration::from_millis(200);
    let qos = Qos {
        liveliness: Liveliness { kind: LivelinessKind::ManualByTopic, lease },
        ..Qos::reliable()
    };
    let writer_statuses = statuses(&publisher);
    let reader_statuses = statuses(&subscriber);
    let reader = subscriber
        .reader(&spec("alive", qos.clone()), Arc::new(CollectingSink::default()))
        .unwrap();
    let writer = publisher.writer(&spec("alive", qos)).unwrap();
    until("a match", || !writer.matched().is_empty() && !reader.matched().is_empty());

    // The writer asserts its liveliness once, and then lets the lease run out.
    writer.assert_liveliness().unwrap();
    let (local, lost) = writer_statuses.recv_timeout(TIMEOUT).unwrap();
    assert_eq!((local, lost), (writer.guid(), DdsStatus::LivelinessLost { total: 1 }));
    let mut seen = Vec::new();
    until("the reader to see it come and go", || {
        for (local, status) in reader_statuses.try_iter() {
            assert_eq!(local, reader.guid());
            seen.push(status);
        }
        matches!(
            seen.last(),
            Some(DdsStatus::LivelinessChanged {
                writer: Some(gone),
                is_alive: Some(false),
                alive: 0,
                not_alive: 1,
            }) if *gone == writer.guid()
        )
    });

    // An assertion alone is not enough for Cyclone's readers. A loaded machine may find it silent
    // again.
    let sample = numbered(1, 1);
    let before = seen.len();
    until("the reader to see it back", || {
        write_keyed(&writer, &sample);
        seen.extend(reader_statuses.try_iter().map(|(_, status)| status));
        seen[before..].iter().any(|status| {
            matches!(
                status,
                DdsStatus::LivelinessChanged { is_alive: Some(true), alive: 1, not_alive: 0, .. }
            )
        })
    });
}

#[test]
fn a_missed_deadline_is_reported_to_the_writer() {
    let (publisher, _subscriber) = participant_pair(52);
    let receiver = statuses(&publisher);
    let qos = Qos { deadline: Duration::from_millis(100), ..Qos::reliable() };
    let writer = publisher.writer(&spec("deadline", qos)).unwrap();

    write_keyed(&writer, &numbered(1, 1));

    let (local, missed) = receiver.recv_timeout(TIMEOUT).unwrap();
    assert_eq!(local, writer.guid());
    assert!(matches!(missed, DdsStatus::OfferedDeadlineMissed { total: 1.. }), "{missed:?}");
}

#[test]
fn samples_with_a_latency_budget_wait_for_each_other_but_not_for_ever() {
    let (publisher, subscriber) = participant_pair(58);
    let qos = Qos { latency_budget: Duration::from_millis(40), ..Qos::reliable() };
    let sink = Arc::new(CollectingSink::default());
    let _reader = subscriber.reader(&spec("packed", qos.clone()), sink.clone()).unwrap();
    let writer = publisher.writer(&spec("packed", qos)).unwrap();
    until("a match", || !writer.matched().is_empty());

    for round in 1..=3 {
        for i in 0..100 {
            write_keyed(&writer, &numbered(i % 3, i));
        }
        until("a hundred more without being asked", || sink.len() == round * 100);
    }

    write_keyed(&writer, &numbered(1, 1));
    drop(writer);
    until("the last, sent when its writer goes", || sink.len() == 301);
    assert!(sink.samples().iter().enumerate().all(|(i, sample)| sample.sequence == i as u64 + 1));
}

#[test]
fn a_blocked_batching_writer_delays_no_other() {
    let (publisher, subscriber) = participant_pair(59);
    let other_subscriber = participant(59, "c");
    let mut qos = Qos { latency_budget: Duration::from_millis(40), ..Qos::reliable() };
    qos.reliability = Reliability::Reliable { max_blocking_time: Duration::from_secs(25) };
    let (slow, gate) = BlockingSink::new();
    let sink = Arc::new(CollectingSink::default());
    let _readers = [
        subscriber.reader(&spec("held", qos.clone()), slow).unwrap(),
        other_subscriber.reader(&spec("free", qos.clone()), sink.clone()).unwrap(),
    ];
    let [held, free] =
        ["held", "free"].map(|topic| publisher.writer(&spec(topic, qos.clone())).unwrap());
    until("matches", || !held.matched().is_empty() && !free.matched().is_empty());

    while_blocked(&held, gate, || {
        for count in 1..=5 {
            write_keyed(&free, &numbered(1, count));
            until("the other's sample", || sink.len() == count as usize);
        }
    });
}

#[test]
fn policies_and_data_are_announced_as_they_are() {
    let (publisher, subscriber) = participant_pair(53);
    let qos = Qos {
        ownership: Ownership::Exclusive,
        ownership_strength: 12,
        user_data: b"serial 7".to_vec(),
        topic_data: b"topic".to_vec(),
        group_data: b"group".to_vec(),
        transport_priority: 5,
        lifespan: Duration::from_secs(7),
        deadline: Duration::from_millis(1500),
        latency_budget: Duration::from_micros(250),
        ..Qos::event()
    };

    let writer = publisher.writer(&spec("told", qos.clone())).unwrap();
    until("discovery", || subscriber.discovered().writers.contains_key(&writer.guid()));

    let seen = subscriber.discovered();
    let found = &seen.writers[&writer.guid()].qos;
    let expected = Qos {
        // Discovery does not carry these as they were given.
        history: found.history,
        resource_limits: found.resource_limits,
        data_representation: found.data_representation.clone(),
        ..qos
    };
    assert_eq!(*found, expected);
    assert_eq!(seen.participants[&publisher.prefix()].name.as_deref(), Some("a"));
}

#[test]
fn unicast_peers_meet_without_multicast_and_on_loopback_alone() {
    let loopback = || vec!["127.0.0.1".parse().unwrap()];
    let start = |peers, name| {
        let options =
            DdsOptions { interfaces: loopback(), peers, ..DdsOptions::new(domain(54), name) };
        DdsParticipant::start(options).unwrap()
    };
    let publisher = start(loopback(), "a");
    let subscriber = start(loopback(), "b");
    let sink = Arc::new(CollectingSink::default());
    let _reader = subscriber.reader(&spec("unicast", Qos::reliable()), sink.clone()).unwrap();
    let writer = publisher.writer(&spec("unicast", Qos::reliable())).unwrap();
    until("a match", || !writer.matched().is_empty());

    write_keyed(&writer, &numbered(1, 1));
    until("the sample", || sink.len() == 1);
}

#[test]
fn loopback_alone_is_enough_for_discovery() {
    let start = |name| {
        let interfaces = vec!["127.0.0.1".parse().unwrap()];
        DdsParticipant::start(DdsOptions { interfaces, ..DdsOptions::new(domain(55), name) })
            .unwrap()
    };
    let publisher = start("a");
    let subscriber = start("b");

    until("each other", || {
        publisher.discovered().participants.contains_key(&subscriber.prefix())
            && subscriber.discovered().participants.contains_key(&publisher.prefix())
    });
}

#[test]
fn wrong_use_gets_a_clear_error() {
    // Domains end at 232.
    let error = DdsParticipant::start(DdsOptions::new(233, "a")).err().unwrap().to_string();
    assert!(error.contains("233"), "{error}");

    // No interface has this address, which is reserved for documentation.
    let nowhere = DdsOptions {
        interfaces: vec!["203.0.113.9".parse().unwrap()],
        ..DdsOptions::new(domain(56), "a")
    };
    let error = DdsParticipant::start(nowhere).err().unwrap().to_string();
    assert!(error.contains("cannot join DDS domain"), "{error}");

    let (publisher, _subscriber) = participant_pair(56);
    let error = publisher.writer(&spec("wrong\0name", Qos::reliable())).err().unwrap().to_string();
    assert!(error.contains("NUL"), "{error}");
}

/// Drops the participant in the middle of a delivery, as the last one to hold it.
struct DroppingSink {
    participant: Mutex<Option<DdsParticipant>>,
    delivered: Mutex<Sender<InstanceState>>,
}

impl Sink for DroppingSink {
    fn key_of(&self, _payload: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn key_of_disposed(&self, _payload: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn deliver(&self, sample: DdsSample) {
        drop(self.participant.lock().take());
        let _ = self.delivered.lock().send(sample.state);
    }
    fn flush(&self) {}
}

#[test]
fn a_participant_may_be_dropped_where_samples_are_delivered() {
    let (publisher, subscriber) = participant_pair(57);
    let (sender, receiver) = channel();
    let sink =
        Arc::new(DroppingSink { participant: Mutex::new(None), delivered: Mutex::new(sender) });
    let reader = subscriber.reader(&spec("last", Qos::reliable()), sink.clone()).unwrap();
    let writer = publisher.writer(&spec("last", Qos::reliable())).unwrap();
    until("a match", || !writer.matched().is_empty());
    let prefix = subscriber.prefix();
    *sink.participant.lock() = Some(subscriber);

    write_keyed(&writer, &numbered(1, 1));

    assert_eq!(receiver.recv_timeout(TIMEOUT).unwrap(), InstanceState::Alive);
    drop(reader);
    until("it to leave", || !publisher.discovered().participants.contains_key(&prefix));
}
