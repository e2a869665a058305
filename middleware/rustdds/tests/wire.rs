//! Two participants of one process talk over UDP: bytes, keys, disposes, bursts, late joiners.
//!
//! Each test numbers a domain of its own. A sample's key is the first four bytes of its body.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_dds::{DdsEvent, DdsOptions, DdsParticipant, DdsReader, DdsWriteError, DdsWriter};
use tidewire_idl::{InstanceState, KeyHash};
use tidewire_qos::Qos;
use tidewire_qos::policy::Reliability;
use tidewire_skip::until;
use tidewire_transport::{EndpointSpec, now_ns};

use crate::collect::{CollectingSink, ENCAPSULATIONS, XCDR1_LE, XCDR2_LE, payload, payload_key};
use crate::domain::domain;

/// A source time that shows whether single nanoseconds survive.
const FIRST_TIME: i64 = 1_700_000_000_000_000_001;
const HOUR_NS: i64 = 3_600_000_000_000;

/// RELIABLE, however long a thread has to wait for a CPU.
fn reliable_qos() -> Qos {
    let max_blocking_time = tidewire_qos::Duration::from_secs(10);
    Qos { reliability: Reliability::Reliable { max_blocking_time }, ..Qos::reliable() }
}

fn participant_pair(domain_number: u32) -> (DdsParticipant, DdsParticipant) {
    let start = |name| DdsParticipant::start(DdsOptions::new(domain(domain_number), name)).unwrap();
    (start("a"), start("b"))
}

fn sequences(sink: &CollectingSink) -> Vec<u64> {
    sink.samples().iter().map(|sample| sample.sequence).collect()
}

fn wait_for_reader(writer: &DdsWriter) {
    until("a matched reader", || !writer.matched().is_empty());
}

#[test]
fn every_encapsulation_arrives_byte_for_byte() {
    let (publisher, subscriber) = participant_pair(0);
    for (header, representation) in ENCAPSULATIONS {
        for keyed in [false, true] {
            let topic = format!("bytes/{}/{keyed}", header[1]);
            let mut spec = EndpointSpec::new(topic, "T", keyed);
            spec.qos = Qos::reliable();
            let sink = Arc::new(CollectingSink::default());
            let _reader = subscriber.reader(&spec, sink.clone()).unwrap();
            spec.qos.data_representation = vec![representation];
            let writer = publisher.writer(&spec).unwrap();
            wait_for_reader(&writer);

            // RTPS pads submessages to four bytes, so a payload off the wire has such a length.
            let sent: Vec<Bytes> =
                (0..5u8).map(|i| payload(header, &[i, 0, 0, 0, 9, 8, 7, 6])).collect();
            for (i, bytes) in sent.iter().enumerate() {
                writer.write(bytes.clone(), payload_key(bytes), FIRST_TIME + i as i64).unwrap();
            }

            until("five samples", || sink.len() == 5);
            let received = sink.samples();
            for (i, sample) in received.iter().enumerate() {
                assert_eq!(sample.payload, sent[i], "{header:?} keyed {keyed}");
                assert_eq!(sample.source_time, FIRST_TIME + i as i64);
                assert_eq!(sample.sequence, i as u64 + 1);
                assert_eq!(sample.writer, writer.guid());
                assert_eq!(
                    sample.key,
                    if keyed { payload_key(&sent[i]) } else { KeyHash::default() }
                );
            }
        }
    }
}

#[test]
fn dispose_carries_the_serialised_key() {
    let (publisher, subscriber) = participant_pair(1);
    let mut spec = EndpointSpec::new("dispose", "T", true);
    spec.qos = Qos::reliable();
    let sink = Arc::new(CollectingSink::default());
    let _reader = subscriber.reader(&spec, sink.clone()).unwrap();
    let writer = publisher.writer(&spec).unwrap();
    wait_for_reader(&writer);
    let data = payload(XCDR1_LE, &[5, 0, 0, 0, 1, 1]);
    let key_only = payload(XCDR1_LE, &[5, 0, 0, 0]);

    writer.write(data.clone(), payload_key(&data), 1).unwrap();
    writer.dispose(key_only.clone(), payload_key(&key_only), 2).unwrap();

    until("data and dispose", || sink.len() == 2);
    let received = sink.samples();
    assert_eq!(received[1].state, InstanceState::Disposed);
    assert_eq!(received[1].payload, key_only);
    assert_eq!(received[1].key, received[0].key);
}

#[test]
fn a_payload_of_another_representation_than_announced_is_refused() {
    let (publisher, _subscriber) = participant_pair(2);
    let writer = publisher.writer(&EndpointSpec::new("refuse", "T", false)).unwrap();

    let refused = writer.write(payload(XCDR2_LE, &[1]), KeyHash::default(), 0);
    assert!(matches!(refused, Err(DdsWriteError::Representation { found: "XCDR2", .. })));
    assert!(matches!(
        writer.write(Bytes::from_static(&[0]), KeyHash::default(), 0),
        Err(DdsWriteError::Header(1))
    ));
}

#[test]
fn a_reliable_burst_of_20_000_arrives_whole_and_in_order() {
    let (publisher, subscriber) = participant_pair(3);
    for keyed in [false, true] {
        let mut spec = EndpointSpec::new(format!("burst/{keyed}"), "T", keyed);
        spec.qos = reliable_qos();
        spec.plain_size = Some(64);
        let sink = Arc::new(CollectingSink::default());
        let _reader = subscriber.reader(&spec, sink.clone()).unwrap();
        spec.qos.resource_limits.max_samples = None;
        let writer = publisher.writer(&spec).unwrap();
        wait_for_reader(&writer);

        let start = Instant::now();
        for i in 0..20_000u32 {
            let mut body = [0u8; 64];
            body[..4].copy_from_slice(&(i % 16).to_le_bytes());
            body[4..8].copy_from_slice(&i.to_le_bytes());
            let bytes = payload(XCDR1_LE, &body);
            let key = payload_key(&bytes);
            writer.write(bytes, key, i64::from(i)).unwrap();
            // RustDDS acknowledges more than it caches if our thread gets no CPU meanwhile.
            if i % 500 == 0 {
                until("the reader to catch up", || (i as usize).saturating_sub(sink.len()) < 4_000);
            }
        }
        let written = start.elapsed();

        until("the burst", || sink.len() >= 20_000);
        println!("keyed {keyed}: written in {written:?}, all received after {:?}", start.elapsed());
        let received = sink.samples();
        assert_eq!(received.len(), 20_000);
        assert!(received.iter().enumerate().all(|(i, sample)| sample.sequence == i as u64 + 1));
    }
}

/// RustDDS keeps what readers have received for those of the topic that come later.
#[test]
fn a_second_volatile_reader_gets_what_is_written_after_it_was_made() {
    let (publisher, subscriber) = participant_pair(9);
    for keyed in [false, true] {
        let mut spec = EndpointSpec::new(format!("second/{keyed}"), "T", keyed);
        spec.qos = reliable_qos();
        let [first, second, third] = [(); 3].map(|()| Arc::new(CollectingSink::default()));
        let _first = subscriber.reader(&spec, first.clone()).unwrap();
        let writer = publisher.writer(&spec).unwrap();
        wait_for_reader(&writer);
        let bytes = payload(XCDR1_LE, &[5, 0, 0, 0, 1, 1, 1, 1]);
        let write_at =
            |source_time| writer.write(bytes.clone(), payload_key(&bytes), source_time).unwrap();
        for _ in 0..5 {
            write_at(now_ns());
        }
        until("the first reader's", || sequences(&first) == [1, 2, 3, 4, 5]);

        let _second = subscriber.reader(&spec, second.clone()).unwrap();
        until("a second match", || writer.matched().len() == 2);
        write_at(now_ns());
        until("the second reader's", || !sequences(&second).is_empty());
        assert_eq!(sequences(&second), [6], "keyed {keyed}");

        // RustDDS gives the reception time only on topics without a key. On others, the source time
        // makes it new.
        write_at(now_ns() + HOUR_NS);
        until("the seventh", || sequences(&first).len() == 7);
        let _third = subscriber.reader(&spec, third.clone()).unwrap();
        until("a third match", || writer.matched().len() == 3);
        write_at(now_ns());
        until("the third reader's", || sequences(&third).last() == Some(&8));
        let expected: &[u64] = if keyed { &[7, 8] } else { &[8] };
        assert_eq!(sequences(&third), expected, "keyed {keyed}");
    }
}

#[test]
fn a_late_joiner_finds_every_instance_although_history_is_per_writer() {
    let (publisher, subscriber) = participant_pair(4);
    let mut spec = EndpointSpec::new("late", "T", true);
    spec.qos = Qos::event();
    let writer = publisher.writer(&spec).unwrap();
    for i in 0..400u32 {
        let mut body = [0u8; 8];
        body[..4].copy_from_slice(&(i % 4).to_le_bytes());
        let bytes = payload(XCDR1_LE, &body);
        writer.write(bytes.clone(), payload_key(&bytes), 0).unwrap();
    }

    let sink = Arc::new(CollectingSink::default());
    let _reader = subscriber.reader(&spec, sink.clone()).unwrap();

    until("the history", || sink.len() >= 400);
    let keys: std::collections::BTreeSet<_> =
        sink.samples().iter().map(|sample| sample.key).collect();
    assert_eq!(keys.len(), 4);
}

/// Waits until `sink` has all that was `sent`, and compares payloads and keys.
fn assert_received(sink: &CollectingSink, sent: &[Bytes], keyed: bool) {
    until("all samples", || sink.len() >= sent.len());
    let mut received = sink.samples();
    received.sort_by_key(|sample| sample.sequence);
    assert!(received.iter().map(|sample| &sample.payload).eq(sent));
    assert!(!keyed || received.iter().all(|sample| sample.key == payload_key(&sample.payload)));
}

#[test]
fn fragmented_samples_reach_each_reader_of_a_topic_and_a_later_one() {
    let (publisher, subscriber) = participant_pair(40);
    for keyed in [false, true] {
        let mut spec = EndpointSpec::new(format!("fragments/{keyed}"), "T", keyed);
        spec.qos = Qos::event();
        let new_reader = || {
            let sink = Arc::new(CollectingSink::default());
            (subscriber.reader(&spec, sink.clone()).unwrap(), sink)
        };
        let early = [new_reader(), new_reader()];
        let writer = publisher.writer(&spec).unwrap();

        // The sizes lie around multiples of a fragment's 1,024 bytes, with unfragmented samples
        // between.
        let sent = [1024, 8, 1028, 2044, 2048, 12, 70_000, 300_004].map(|size: u32| {
            let body: Vec<u8> =
                (0..size / 4).flat_map(|word| (size + word).to_le_bytes()).collect();
            payload(XCDR1_LE, &body)
        });
        for payload in &sent {
            writer.write(payload.clone(), payload_key(payload), 0).unwrap();
        }

        for (_, sink) in &early {
            assert_received(sink, &sent, keyed);
        }
        let (_late_reader, late_sink) = new_reader();
        assert_received(&late_sink, &sent, keyed);
    }
}

#[test]
fn discovery_names_topics_types_and_policies_of_others() {
    let (publisher, subscriber) = participant_pair(5);
    let mut spec = EndpointSpec::new("found", "plant::Vibration", true);
    spec.qos = Qos::event();
    let writer = publisher.writer(&spec).unwrap();

    until("discovery", || subscriber.discovered().writers.contains_key(&writer.guid()));
    let found = subscriber.discovered().writers[&writer.guid()].clone();
    assert_eq!((found.topic.as_str(), found.type_name.as_str()), ("found", "plant::Vibration"));
    assert!(found.guid.is_keyed());
    assert_eq!(found.qos.reliability, spec.qos.reliability);
    assert_eq!(found.qos.durability, spec.qos.durability);
    assert_eq!(subscriber.with_discovered(|known| known.keyed("found")), Some(true));

    drop(writer);
    until("the writer to go", || subscriber.discovered().writers.is_empty());
}

#[test]
fn another_type_on_the_same_topic_is_not_delivered() {
    let (publisher, subscriber) = participant_pair(6);
    let mut spec = EndpointSpec::new("types", "Mine", false);
    spec.qos = Qos::reliable();
    let sink = Arc::new(CollectingSink::default());
    let reader = subscriber.reader(&spec, sink.clone()).unwrap();
    let mine = publisher.writer(&spec).unwrap();
    spec.type_name = "Other".into();
    let other = publisher.writer(&spec).unwrap();
    wait_for_reader(&mine);
    wait_for_reader(&other);
    until("both writers", || subscriber.discovered().writers.len() == 2);

    for writer in [&other, &mine] {
        writer.write(payload(XCDR1_LE, &[1]), KeyHash::default(), 0).unwrap();
    }

    until("one of two", || reader.foreign() == 1 && sink.len() == 1);
    assert_eq!(sink.samples()[0].writer, mine.guid());
}

fn matched_endpoints(
    publisher: &DdsParticipant,
    subscriber: &DdsParticipant,
    spec: &EndpointSpec,
) -> (DdsWriter, DdsReader, Arc<CollectingSink>) {
    let sink = Arc::new(CollectingSink::default());
    let reader = subscriber.reader(spec, sink.clone()).unwrap();
    let writer = publisher.writer(spec).unwrap();
    wait_for_reader(&writer);
    until("the reader's match", || !reader.matched().is_empty());
    (writer, reader, sink)
}

/// Makes the discovery of a writer on `topic` block the receive thread of `subscriber` for as long as
/// `gate` is locked. The flag is set once that thread has reached the gate.
fn gate_discovery(
    subscriber: &DdsParticipant,
    topic: &'static str,
    gate: Arc<Mutex<()>>,
) -> Arc<AtomicBool> {
    let held = Arc::new(AtomicBool::new(false));
    let is_held = held.clone();
    subscriber.observe(move |event| {
        if matches!(event, DdsEvent::WriterFound(found) if found.topic == topic) {
            is_held.store(true, Ordering::Release);
            drop(gate.lock());
        }
    });
    held
}

/// Blocks the receive thread of `subscriber` in a discovery event for as long as `gate` is locked.
/// Returns the writer of `publisher` that caused the event.
fn hold_receive_thread(
    publisher: &DdsParticipant,
    subscriber: &DdsParticipant,
    gate: Arc<Mutex<()>>,
) -> DdsWriter {
    let held = gate_discovery(subscriber, "hold", gate);
    let writer = publisher.writer(&EndpointSpec::new("hold", "T", false)).unwrap();
    until("the receive thread to be held", || held.load(Ordering::Acquire));
    writer
}

#[test]
fn a_poller_needs_no_receive_thread_and_leaves_unknown_writers_to_it() {
    let (publisher, subscriber) = participant_pair(7);
    let mut spec = EndpointSpec::new("polled", "T", false);
    spec.qos = Qos::reliable();
    let (writer, reader, sink) = matched_endpoints(&publisher, &subscriber, &spec);
    let gate = Arc::new(Mutex::new(()));
    let closed = gate.lock();
    let _hold = hold_receive_thread(&publisher, &subscriber, gate.clone());
    let write = |writer: &DdsWriter, byte| {
        writer.write(payload(XCDR1_LE, &[byte; 4]), KeyHash::default(), 0).unwrap();
    };

    write(&writer, 1);
    until("a sample that only the poller can take", || {
        reader.pump();
        sink.len() == 1
    });

    // This writer has another type, which only the receive thread can learn from discovery.
    spec.type_name = "Other".into();
    let stranger = publisher.writer(&spec).unwrap();
    wait_for_reader(&stranger);
    write(&stranger, 2);
    let start = Instant::now();
    while start.elapsed() < Duration::from_millis(500) {
        reader.pump();
        std::thread::sleep(Duration::from_millis(2));
    }
    assert_eq!((sink.len(), reader.foreign()), (1, 0), "its type is not known yet");

    drop(closed);
    until("the stranger's sample to be checked", || reader.foreign() == 1);
    assert_eq!(sink.len(), 1);
}

#[test]
fn a_writer_that_appears_just_before_a_drain_has_its_type_checked() {
    // Nothing tells when a message has reached a participant whose receive thread is held.
    let let_arrive = || std::thread::sleep(Duration::from_millis(500));
    let write = |writer: &DdsWriter| {
        writer.write(payload(XCDR1_LE, &[0; 4]), KeyHash::default(), 0).unwrap();
    };
    let (publisher, subscriber) = participant_pair(41);
    let mut spec = EndpointSpec::new("late", "T", false);
    spec.qos = Qos::reliable();
    let (writer, reader, sink) = matched_endpoints(&publisher, &subscriber, &spec);

    // A sample and an event queue up, so that the thread updates discovery and then drains.
    let [first_gate, second_gate] = [(); 2].map(|()| Arc::new(Mutex::new(())));
    let first_closed = first_gate.lock();
    let second_closed = second_gate.lock();
    let is_updating = gate_discovery(&subscriber, "second", second_gate.clone());
    let _first = hold_receive_thread(&publisher, &subscriber, first_gate.clone());
    write(&writer);
    let _second = publisher.writer(&EndpointSpec::new("second", "T", false)).unwrap();
    let_arrive();
    drop(first_closed);
    until("the update before the drain", || is_updating.load(Ordering::Acquire));

    // This writer comes too late for that update, and its sample in time for the drain.
    spec.type_name = "Other".into();
    let stranger = publisher.writer(&spec).unwrap();
    wait_for_reader(&stranger);
    write(&stranger);
    let_arrive();
    drop(second_closed);

    until("both samples", || sink.len() + reader.foreign() as usize == 2);
    assert_eq!((sink.len(), reader.foreign()), (1, 1));
}
