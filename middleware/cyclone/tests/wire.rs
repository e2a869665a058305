//! Two participants of one process talk over UDP: bytes, keys, disposes, bursts, late joiners.
//!
//! Each test numbers a domain of its own. A sample's key is the first four bytes of its body.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_cyclone::{DdsParticipant, DdsReader, DdsWriteError, DdsWriter};
use tidewire_idl::{InstanceState, KeyHash};
use tidewire_qos::Qos;
use tidewire_qos::policy::History;
use tidewire_transport::EndpointSpec;

use crate::collect::ENCAPSULATIONS;
use crate::common::{
    BlockingSink, CollectingSink, XCDR1_LE, XCDR2_LE, numbered, participant_pair,
    patterned_payload, payload, payload_key, reliable_qos, until,
};

const KEYED: bool = true;
const UNKEYED: bool = false;

/// A source time that shows whether single nanoseconds survive.
const FIRST_TIME: i64 = 1_700_000_000_000_000_001;

fn wait_for_reader(writer: &DdsWriter) {
    until("a matched reader", || !writer.matched().is_empty());
}

fn reliable_spec(topic: impl Into<String>, keyed: bool) -> EndpointSpec {
    let mut spec = EndpointSpec::new(topic, "T", keyed);
    spec.qos = reliable_qos();
    spec
}

/// A reader of `subscriber` with its sink, and a writer of `publisher` that has matched it.
fn connect(
    publisher: &DdsParticipant,
    subscriber: &DdsParticipant,
    spec: &EndpointSpec,
) -> (Arc<CollectingSink>, DdsReader, DdsWriter) {
    let sink = Arc::new(CollectingSink::default());
    let reader = subscriber.reader(spec, sink.clone()).unwrap();
    let writer = publisher.writer(spec).unwrap();
    wait_for_reader(&writer);
    (sink, reader, writer)
}

#[test]
fn every_encapsulation_arrives_byte_for_byte() {
    let (publisher, subscriber) = participant_pair(0);
    for (header, representation) in ENCAPSULATIONS {
        for keyed in [false, true] {
            let mut spec = reliable_spec(format!("bytes/{}/{keyed}", header[1]), keyed);
            let sink = Arc::new(CollectingSink::default());
            let _reader = subscriber.reader(&spec, sink.clone()).unwrap();
            spec.qos.data_representation = vec![representation];
            let writer = publisher.writer(&spec).unwrap();
            wait_for_reader(&writer);

            // The header's two bytes of options must arrive unchanged too.
            let sent: Vec<Bytes> = (0..5u8)
                .map(|i| [&header[..], &[0, 0x10], &[i, 0, 0, 0, 9, 8, 7, 6]].concat().into())
                .collect();
            for (i, bytes) in sent.iter().enumerate() {
                let time = FIRST_TIME + i as i64;
                assert_eq!(
                    writer.write(bytes.clone(), payload_key(bytes), time).unwrap(),
                    i as u64 + 1
                );
            }

            until("five samples", || sink.len() == 5);
            for (i, sample) in sink.samples().iter().enumerate() {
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
fn dispose_and_unregister_carry_the_serialised_key_and_are_distinguished() {
    let (publisher, subscriber) = participant_pair(1);
    let spec = reliable_spec("dispose", KEYED);
    let (sink, _reader, writer) = connect(&publisher, &subscriber, &spec);
    let data = payload(XCDR1_LE, &[5, 0, 0, 0, 1, 1, 0, 0]);
    let key_only = payload(XCDR1_LE, &[5, 0, 0, 0]);

    writer.write(data.clone(), payload_key(&data), 1).unwrap();
    writer.dispose(key_only.clone(), payload_key(&key_only), 2).unwrap();
    writer.write(data.clone(), payload_key(&data), 3).unwrap();
    for (source_time, also_dispose) in [(4, false), (5, true)] {
        writer
            .unregister(key_only.clone(), payload_key(&key_only), source_time, also_dispose)
            .unwrap();
    }

    until("five changes", || sink.len() == 5);
    use InstanceState::{Alive, Disposed, Unregistered};
    let expected = [Alive, Disposed, Alive, Unregistered, Disposed];
    for (i, (sample, state)) in sink.samples().iter().zip(expected).enumerate() {
        assert_eq!(sample.state, state, "change {i}");
        assert_eq!(sample.sequence, i as u64 + 1);
        assert_eq!(sample.key, payload_key(&data));
        assert_eq!(sample.payload, if state == Alive { &data } else { &key_only });
    }

    let refused = publisher.writer(&reliable_spec("unkeyed", UNKEYED)).unwrap().dispose(
        key_only,
        payload_key(&data),
        0,
    );
    assert!(matches!(refused, Err(DdsWriteError::NoKey(_))));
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
        let spec = reliable_spec(format!("burst/{keyed}"), keyed);
        let (sink, _reader, writer) = connect(&publisher, &subscriber, &spec);

        for i in 0..20_000u32 {
            let bytes = numbered(i % 16, i);
            let key = payload_key(&bytes);
            writer.write(bytes, key, i64::from(i)).unwrap();
        }
        assert!(writer.wait_for_acknowledgments(Duration::from_secs(30)));

        until("the burst", || sink.len() >= 20_000);
        let received = sink.samples();
        assert_eq!(received.len(), 20_000);
        assert!(received.iter().enumerate().all(|(i, sample)| sample.sequence == i as u64 + 1));
    }
}

#[test]
fn a_sample_of_4_mb_arrives_in_fragments_and_whole() {
    let (publisher, subscriber) = participant_pair(4);
    let spec = reliable_spec("large", UNKEYED);
    let (sink, _reader, writer) = connect(&publisher, &subscriber, &spec);

    let sent =
        [patterned_payload(4 << 20), patterned_payload((4 << 20) + 4), patterned_payload(65_536)];
    for bytes in &sent {
        writer.write(bytes.clone(), KeyHash::default(), 1).unwrap();
    }

    until("three samples", || sink.len() == 3);
    for (i, sample) in sink.samples().iter().enumerate() {
        assert_eq!(sample.sequence, i as u64 + 1);
        assert!(sample.payload == sent[i], "sample {i} differs");
    }
}

#[test]
fn a_payload_of_odd_length_is_padded_as_its_header_declares() {
    let (publisher, subscriber) = participant_pair(5);
    let spec = reliable_spec("odd", UNKEYED);
    let (sink, _reader, writer) = connect(&publisher, &subscriber, &spec);

    writer.write(payload(XCDR1_LE, &[7, 8, 9]), KeyHash::default(), 1).unwrap();

    // The last byte of the header counts the padding.
    until("a sample", || sink.len() == 1);
    assert_eq!(&sink.samples()[0].payload[..], [0, 1, 0, 1, 7, 8, 9, 0]);
}

#[test]
fn a_late_joiner_gets_the_last_of_each_instance() {
    let (publisher, subscriber) = participant_pair(6);
    let mut spec = reliable_spec("late", KEYED);
    spec.qos = Qos { history: History::KeepLast(2), ..Qos::event() };
    let writer = publisher.writer(&spec).unwrap();
    for i in 0..400u32 {
        let bytes = numbered(i % 4, i);
        writer.write(bytes.clone(), payload_key(&bytes), 0).unwrap();
    }

    let sink = Arc::new(CollectingSink::default());
    let _reader = subscriber.reader(&spec, sink.clone()).unwrap();
    until("the history", || sink.len() >= 8);

    // Each of the four instances has its last two of the 400 samples.
    let mut instances = BTreeMap::<KeyHash, Vec<u64>>::new();
    for sample in sink.samples() {
        instances.entry(sample.key).or_default().push(sample.sequence);
    }
    let expected: Vec<Vec<u64>> = (1..=4).map(|i| vec![392 + i, 396 + i]).collect();
    assert_eq!(instances.into_values().collect::<Vec<_>>(), expected);
}

#[test]
fn a_full_reader_makes_the_writer_wait_and_then_time_out() {
    let (publisher, subscriber) = participant_pair(7);
    let spec = EndpointSpec { qos: Qos::reliable(), ..reliable_spec("held", UNKEYED) };
    let (slow, gate) = BlockingSink::new();
    let _reader = subscriber.reader(&spec, slow).unwrap();
    let writer = publisher.writer(&spec).unwrap();
    wait_for_reader(&writer);
    let bytes = patterned_payload(64 << 10);
    writer.write(bytes.clone(), KeyHash::default(), 1).unwrap();
    gate.wait_until_entered();

    // These writes go well beyond the limit on unacknowledged data.
    let refused = (0..1000).find_map(|_| writer.write(bytes.clone(), KeyHash::default(), 1).err());
    assert!(matches!(refused, Some(DdsWriteError::Timeout)), "{refused:?}");

    gate.open();
    until("a write to succeed again", || {
        writer.write(bytes.clone(), KeyHash::default(), 1).is_ok()
    });
}
