//! Interoperability with the Python package of Cyclone DDS: samples both ways, and types read from
//! discovery. A [`Peer`] runs a script of `tests/interop`, which reports events as lines of JSON.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tidewire_cyclone::{DdsEvent, DdsOptions, DdsParticipant, DdsSample, DdsStatus, Sink};
use tidewire_idl::{InstanceState, KeyHash, KeyReader, TypeRegistry};
use tidewire_qos::policy::{Liveliness, LivelinessKind};
use tidewire_qos::{Duration as QosDuration, Qos};
use tidewire_transport::EndpointSpec;

use crate::common::{CollectingSink, domain, peer, python, until};

const TIMEOUT: Duration = Duration::from_secs(30);
const CYCLONE_VENDOR: [u8; 2] = [1, 0x10];

/// A peer and the lines it prints; ends when dropped.
struct Peer {
    child: Child,
    lines: Receiver<Value>,
}

impl Peer {
    /// Starts a peer that writes `count` samples of the type `ty`.
    fn publish(domain: u16, topic: &str, ty: &str, count: usize) -> Self {
        Self::run(&mut peer("pub", domain, topic, ty, count))
    }

    /// Starts a peer that reads `count` samples of the type `ty`.
    fn subscribe(domain: u16, topic: &str, ty: &str, count: usize) -> Self {
        Self::run(&mut peer("sub", domain, topic, ty, count))
    }

    fn run(command: &mut Command) -> Self {
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("python runs");
        let stdout = BufReader::new(child.stdout.take().unwrap());
        let (send, lines) = channel();
        std::thread::spawn(move || {
            for line in stdout.lines().map_while(Result::ok) {
                let _ = send.send(serde_json::from_str(&line).expect("a JSON line"));
            }
        });
        Self { child, lines }
    }

    /// Waits for the next event of this name, and skips others.
    fn wait_for_event(&self, name: &str) -> Value {
        loop {
            let line = self.lines.recv_timeout(TIMEOUT).expect("a line of the peer");
            if line["event"] == name {
                return line;
            }
        }
    }

    /// The payloads, in hexadecimal, of the next `count` events of this name.
    fn payloads(&self, event: &str, count: usize) -> Vec<String> {
        (0..count)
            .map(|_| self.wait_for_event(event)["bytes"].as_str().unwrap().to_owned())
            .collect()
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn from_hex(hex: &str) -> Vec<u8> {
    (0..hex.len())
        .step_by(2)
        .map(|offset| u8::from_str_radix(&hex[offset..offset + 2], 16).unwrap())
        .collect()
}

/// RTPS aligns a payload to 4 bytes (RTPS 2.5, 9.4.5.4): what a peer puts on the wire.
fn padded(sample: &str) -> String {
    format!("{sample:0<width$}", width = sample.len().next_multiple_of(8))
}

/// Groups `Valve` samples by their key. The Python reader takes instance by instance, and DDS
/// promises an order only within one.
fn by_instance(samples: &[String]) -> Vec<String> {
    let mut samples = samples.to_vec();
    // The key follows the header: a string such as "line-0" with its length and padding, and a
    // number.
    const KEY_DIGITS: std::ops::Range<usize> = 8..40;
    samples.sort_by(|one, other| one[KEY_DIGITS].cmp(&other[KEY_DIGITS]));
    samples
}

/// Asserts that `value` is the `i`th `Machine` that `peer.py` writes.
fn assert_is_machine(value: &Value, i: usize) {
    assert_eq!(
        value["place"],
        json!({ "hall": format!("hall {}", i % 2), "position": [i as f64, 0.5, -1.0] })
    );
    assert_eq!(value["serial"], i % 3);
    assert_eq!(value["mode"], ["idle", "running", "failed"][i % 3]);
    assert_eq!(value["trace"].as_array().unwrap().len(), i % 8);
    assert_eq!(value["grid"], json!([[i, 2, 3], [4, 5, -(i as i64)]]));
    let note = if i % 2 == 1 { json!(format!("note {i}")) } else { Value::Null };
    assert_eq!(value["note"], note);

    // The reading is a union, whose three branches take turns.
    let reading = value["reading"].to_string();
    let expected = [format!("{i}"), format!("{}", i as f64 * 0.5), format!("cause {i}")];
    assert!(reading.contains(&expected[i % 3]), "{reading}");
}

#[test]
fn a_type_is_read_from_discovery_and_decodes_what_comes() {
    const COUNT: usize = 12;
    let domain_id = domain(40);
    let participant = DdsParticipant::start(DdsOptions::new(domain_id, "reader")).unwrap();
    let _publisher = Peer::publish(domain_id, "works/machine", "Machine", COUNT);

    let find_writer = || {
        let known = participant.discovered();
        known.writers.into_values().find(|writer| writer.topic == "works/machine")
    };
    until("the peer's writer", || find_writer().is_some());
    let writer = find_writer().unwrap();
    assert_eq!(writer.type_name, "works::Machine");
    let ty = participant.type_of(&writer.guid, TIMEOUT).unwrap();
    assert_eq!(ty.name, "works::Machine");

    let mut spec = EndpointSpec::new("works/machine", "works::Machine", true);
    spec.qos = Qos::reliable();
    let sink = Arc::new(CollectingSink::default());
    let _reader = participant.reader(&spec, sink.clone()).unwrap();
    until("all samples", || sink.len() >= COUNT);

    let keys = KeyReader::new(&ty).expect("it has a key");
    for (i, sample) in sink.samples().iter().take(COUNT).enumerate() {
        let value = tidewire_idl::decode(&ty, &sample.payload).unwrap().to_json();
        assert_is_machine(&value, i);
        assert!(keys.key_hash(&sample.payload).is_ok());
    }
}

#[test]
fn keyed_and_unkeyed_samples_of_a_peer_arrive_byte_for_byte() {
    const COUNT: usize = 200;
    for (domain_number, ty, keyed) in [(41, "Valve", true), (42, "Tick", false)] {
        let domain_id = domain(domain_number);
        let participant = DdsParticipant::start(DdsOptions::new(domain_id, "reader")).unwrap();
        let mut spec = EndpointSpec::new("works/topic", format!("works::{ty}"), keyed);
        spec.qos = Qos::reliable();
        let sink = Arc::new(CollectingSink::default());
        let _reader = participant.reader(&spec, sink.clone()).unwrap();

        let publisher = Peer::publish(domain_id, "works/topic", ty, COUNT);
        let sent = publisher.payloads("sent", COUNT);
        until("all samples", || sink.len() >= COUNT);

        let received: Vec<String> =
            sink.samples().iter().take(COUNT).map(|sample| hex(&sample.payload)).collect();
        let wire: Vec<String> = sent.iter().map(|sample| padded(sample)).collect();
        assert_eq!(received, wire);
        let info = participant.discovered();
        assert_eq!(info.participants.values().next().map(|peer| peer.vendor), Some(CYCLONE_VENDOR));
    }
}

#[test]
fn samples_of_ours_reach_a_peer_byte_for_byte() {
    const COUNT: usize = 100;
    let source_domain = domain(43);
    let domain_id = domain(44);

    // A peer in another domain supplies the payloads.
    let source = Peer::publish(source_domain, "works/valve", "Valve", COUNT);
    let listener = DdsParticipant::start(DdsOptions::new(source_domain, "listener")).unwrap();
    let mut spec = EndpointSpec::new("works/valve", "works::Valve", true);
    spec.qos = Qos::reliable();
    let _reader = listener.reader(&spec, Arc::new(CollectingSink::default())).unwrap();
    let samples = source.payloads("sent", COUNT);

    let participant = DdsParticipant::start(DdsOptions::new(domain_id, "writer")).unwrap();
    let writer = participant.writer(&spec).unwrap();
    let subscriber = Peer::subscribe(domain_id, "works/valve", "Valve", COUNT);
    until("the peer's reader", || !writer.matched().is_empty());

    for (i, sample) in samples.iter().enumerate() {
        let mut key = KeyHash::default();
        key.0[0] = (i % 6) as u8;
        writer.write(from_hex(sample).into(), key, 1).unwrap();
    }

    let received = subscriber.payloads("received", COUNT);
    assert_eq!(by_instance(&received), by_instance(&samples));
}

#[test]
fn partitions_keep_a_peer_apart_from_some_readers() {
    const COUNT: usize = 20;
    let domain_id = domain(45);
    let participant = DdsParticipant::start(DdsOptions::new(domain_id, "reader")).unwrap();
    let reader_in = |partition: &str| {
        let mut spec = EndpointSpec::new("works/parts", "works::Valve", true);
        spec.qos = Qos { partition: vec![partition.to_owned()], ..Qos::reliable() };
        let sink = Arc::new(CollectingSink::default());
        (participant.reader(&spec, sink.clone()).unwrap(), sink)
    };
    let readers = ["plant/e*", "plant/north", "plant/west", ""].map(reader_in);

    let mut command = peer("pub", domain_id, "works/parts", "Valve", COUNT);
    let publisher = Peer::run(command.arg("partition=plant/east,plant/north"));
    publisher.wait_for_event("done");
    let [(_, by_pattern), (_, by_name), ..] = &readers;
    until("all samples", || by_pattern.len() + by_name.len() >= 2 * COUNT);

    let counts = readers.each_ref().map(|(_, sink)| sink.len());
    assert_eq!(counts, [COUNT, COUNT, 0, 0]);
    let known = participant.discovered();
    let announced: Vec<_> = known.writers.values().map(|writer| &writer.qos.partition).collect();
    assert_eq!(announced, [&["plant/east", "plant/north"]]);
}

#[test]
fn a_peer_that_loses_liveliness_is_reported() {
    let domain_id = domain(46);
    let participant = DdsParticipant::start(DdsOptions::new(domain_id, "reader")).unwrap();
    let (send, statuses) = channel();
    let send = Mutex::new(send);
    participant.observe(move |event| {
        if let DdsEvent::Status { status, .. } = event {
            let _ = send.lock().send(*status);
        }
    });

    let mut spec = EndpointSpec::new("works/silent", "works::Valve", true);
    let kind = LivelinessKind::ManualByTopic;
    let lease = QosDuration::from_secs(1);
    spec.qos = Qos { liveliness: Liveliness { kind, lease }, ..Qos::reliable() };
    let sink = Arc::new(CollectingSink::default());
    let _reader = participant.reader(&spec, sink.clone()).unwrap();

    let mut command = peer("pub", domain_id, "works/silent", "Valve", 5);
    let publisher = Peer::run(command.arg("manual=1"));
    publisher.wait_for_event("done");

    // The peer stays in the domain, but asserts its liveliness no more.
    let silent = |status: &DdsStatus| {
        matches!(status, DdsStatus::LivelinessChanged { is_alive: Some(false), .. })
    };
    let status = loop {
        let status = statuses.recv_timeout(TIMEOUT).expect("its lost liveliness to be reported");
        if silent(&status) && sink.len() == 5 {
            break status;
        }
    };
    let DdsStatus::LivelinessChanged { writer: Some(writer), alive: 0, not_alive: 1, .. } = status
    else {
        panic!("{status:?}")
    };
    assert!(participant.discovered().writers.contains_key(&writer), "it has not left");
}

/// A collecting sink that knows the type, and so finds the keys itself.
struct TypedSink {
    keys: KeyReader,
    samples: Mutex<Vec<DdsSample>>,
}

impl Sink for TypedSink {
    fn key_of(&self, payload: &[u8]) -> KeyHash {
        self.keys.key_hash(payload).unwrap_or_default()
    }
    fn key_of_disposed(&self, key_payload: &[u8]) -> KeyHash {
        self.keys.key_hash_of_key(key_payload).unwrap_or_default()
    }
    fn key_payload(&self, payload: &[u8]) -> Option<Bytes> {
        self.keys.key_payload(payload).ok().map(Bytes::from)
    }
    fn deliver(&self, sample: DdsSample) {
        self.samples.lock().push(sample);
    }
    fn flush(&self) {}
}

#[test]
fn a_value_that_is_disposed_as_it_is_written_is_both() {
    let mut types = TypeRegistry::new();
    let idl = "module works { @final struct Gauge { double v; @key string point; }; };";
    types.add_str("gauge.idl", idl).unwrap();
    let ty = types.get("works::Gauge").unwrap();
    let keys = KeyReader::new(&ty).expect("it has a key");

    let domain_id = domain(47);
    let participant = DdsParticipant::start(DdsOptions::new(domain_id, "reader")).unwrap();
    let mut spec = EndpointSpec::new("works/gauge", "works::Gauge", true);
    spec.qos = Qos::reliable();
    let sink = Arc::new(TypedSink { keys, samples: Mutex::default() });
    let reader = participant.reader(&spec, sink.clone()).unwrap();

    let mut command = python();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/interop/write_dispose_peer.py");
    command.args([script, &domain_id.to_string()]);
    let publisher = Peer::run(&mut command);
    until("the peer's writer", || !reader.matched().is_empty());
    publisher.child.stdin.as_ref().unwrap().write_all(b"matched\n").unwrap();
    publisher.wait_for_event("done");
    until("the last value", || {
        let samples = sink.samples.lock();
        samples.last().is_some_and(|last| last.sequence == 3)
    });

    // The peer's second write also disposes. It arrives as the value, and an end without a number.
    let samples = sink.samples.lock().clone();
    use InstanceState::{Alive, Disposed};
    let changes: Vec<_> = samples.iter().map(|sample| (sample.sequence, sample.state)).collect();
    assert_eq!(changes, [(1, Alive), (2, Alive), (0, Disposed), (3, Alive)]);
    let value = tidewire_idl::decode(&ty, &samples[1].payload).unwrap().to_json();
    assert_eq!(value, json!({ "v": 2.5, "point": "pump" }));
    assert!(samples.iter().all(|sample| sample.key == samples[0].key), "{samples:?}");
    assert_ne!(samples[0].key, KeyHash::default());
    assert_eq!(samples[2].source_time, samples[1].source_time);
    let key = sink.keys.key_hash_of_key(&samples[2].payload);
    assert_eq!(key.unwrap(), samples[0].key, "the end carries the key, to be passed on");
}
