//! The first samples of new topics reach a participant that follows all topics, as a recorder does.
//!
//! A client sends one burst of lines, spread over topics that do not exist yet. The field `level`
//! of each line is its number.

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::sync::atomic::{AtomicBool, Ordering};

use tidewire_bus::{Participant, RawReader, RawTopic, Transports};
use tidewire_idl::TypeSupport;
use tidewire_ingress::IngressOptions;
use tidewire_qos::Qos;
use tidewire_types::line::{Row, Scalar};

use crate::common::{Site, TIMEOUT};

const TOPICS: usize = 20;
const LINES: usize = 2000;

fn level_of(payload: &[u8]) -> i64 {
    match &Row::decode(payload).unwrap().fields[0].value {
        Scalar::Integer(level) => *level,
        other => panic!("{other:?}"),
    }
}

fn open_new_topics(bus: &Participant, readers: &mut Vec<RawReader>) {
    for topic in bus.topics() {
        if !readers.iter().any(|reader| reader.topic() == topic.name) {
            let raw = RawTopic::new(&topic.name, &topic.type_name, topic.keyed);
            readers.push(bus.raw_reader(&raw, &Qos::reliable()).unwrap());
        }
    }
}

/// Reads every topic that appears until `enough` samples have come, and returns each topic's
/// levels. Sets `ready` once it follows the topics.
fn record(bus: &Participant, enough: usize, ready: &AtomicBool) -> BTreeMap<String, Vec<i64>> {
    let excluded: [&str; 0] = [];
    let _follower = bus.follow_topics(&["*"], &excluded).unwrap();
    ready.store(true, Ordering::Release);
    let mut readers: Vec<RawReader> = Vec::new();
    let mut taken: BTreeMap<String, Vec<i64>> = BTreeMap::new();
    let start = std::time::Instant::now();
    while taken.values().map(Vec::len).sum::<usize>() < enough {
        assert!(start.elapsed() < TIMEOUT, "{:?}", taken.values().map(Vec::len));
        open_new_topics(bus, &mut readers);

        let mut batch = Vec::new();
        for reader in &readers {
            reader.take_into(&mut batch, 4096);
            let levels = taken.entry(reader.topic().to_owned()).or_default();
            levels.extend(batch.drain(..).map(|sample| level_of(&sample.payload)));
        }
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    taken
}

/// Asserts that all lines that `send` gives to an ingress on `endpoint` arrive, in order.
fn assert_burst_arrives(endpoint: &str, send: impl FnOnce(&Site, &[String])) {
    let site = Site::new(&[endpoint], IngressOptions::default());
    let transports = Transports { dds: false, shm: true };
    let builder = Participant::builder().domain(site.bus.domain()).transports(transports);
    let recorder = builder.name("recorder").build().unwrap();
    let ready = AtomicBool::new(false);
    let lines: Vec<_> = (0..LINES).map(|i| format!("tank{} level={i}i\n", i % TOPICS)).collect();

    let taken = std::thread::scope(|scope| {
        let recording = scope.spawn(|| record(&recorder, LINES, &ready));
        while !ready.load(Ordering::Acquire) {
            std::thread::yield_now();
        }
        send(&site, &lines);
        recording.join().unwrap()
    });

    assert_eq!(taken.len(), TOPICS);

    for (topic, received) in taken {
        let first: i64 = topic.strip_prefix("tank").unwrap().parse().unwrap();
        let sent: Vec<_> = (first..LINES as i64).step_by(TOPICS).collect();
        assert_eq!(received, sent, "{topic}");
    }
}

#[test]
fn the_first_sample_of_a_burst_arrives_over_a_unix_socket() {
    assert_burst_arrives("line+unix://DIR/in", |site, lines| {
        let mut client = site.client("in");
        client.send(lines.concat().as_bytes());
        assert_eq!(client.finish(), b"");
    });
}

#[test]
fn the_first_sample_of_a_burst_of_datagrams_arrives() {
    assert_burst_arrives("line+udp://127.0.0.1:0", |site, lines| {
        let address = site.report().endpoint.replace("line+udp://", "");
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        // This makes so few datagrams that the socket's buffer surely holds them all.
        for datagram in lines.chunks(50) {
            assert!(socket.send_to(datagram.concat().as_bytes(), &address).unwrap() > 0);
        }
    });
}
