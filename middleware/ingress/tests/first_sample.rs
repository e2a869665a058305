//! The first samples of new topics reach their followers.

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::common::{Site, TIMEOUT};
use tidewire_bus::{Participant, RawReader, RawTopic, Transports};
use tidewire_idl::TypeSupport;
use tidewire_ingress::IngressOptions;
use tidewire_qos::Qos;
use tidewire_types::line::{Row, Scalar};

const TOPICS: usize = 20;
const LINES: usize = 2000;

/// Takes everything from every topic that is written until `enough` samples have come; how many of each.
fn record(bus: &Participant, enough: usize, ready: &AtomicBool) -> BTreeMap<String, Vec<i64>> {
    let _follower = bus.follow_topics(&["*"], &[""; 0]).unwrap();
    ready.store(true, Ordering::Release);
    let mut readers: Vec<RawReader> = Vec::new();
    let mut taken: BTreeMap<String, Vec<i64>> = BTreeMap::new();
    let start = std::time::Instant::now();
    while taken.values().map(Vec::len).sum::<usize>() < enough {
        assert!(start.elapsed() < TIMEOUT, "{:?}", taken.values().map(Vec::len));
        for topic in bus.topics() {
            if !readers.iter().any(|reader| reader.topic() == topic.name) {
                let raw = RawTopic::new(&topic.name, &topic.type_name, topic.keyed);
                readers.push(bus.raw_reader(&raw, &Qos::reliable()).unwrap());
            }
        }
        let mut batch = Vec::new();
        for reader in &readers {
            reader.take_into(&mut batch, 4096);
            let of = taken.entry(reader.topic().to_owned()).or_default();
            of.extend(batch.drain(..).map(
                |s| match Row::decode(&s.payload).unwrap().fields[0].value {
                    Scalar::Integer(level) => level,
                    ref other => panic!("{other:?}"),
                },
            ));
        }
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    taken
}

/// What a client sends in one go; `send` gives each line to the ingress.
fn all_come(endpoint: &str, send: impl FnOnce(&Site, &[String])) {
    let site = Site::new(&[endpoint], IngressOptions::default());
    let transports = Transports { dds: false, shm: true };
    let builder = Participant::builder().domain(site.bus.domain()).transports(transports);
    let (recorder, ready) = (builder.name("recorder").build().unwrap(), AtomicBool::new(false));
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
    for (topic, got) in taken {
        let first: i64 = topic.strip_prefix("tank").unwrap().parse().unwrap();
        let sent: Vec<_> = (first..LINES as i64).step_by(TOPICS).collect();
        assert_eq!(got, sent, "{topic}");
    }
}

#[test]
fn the_first_sample_of_a_burst_arrives_over_a_unix_socket() {
    all_come("line+unix://DIR/in", |site, lines| {
        let mut client = site.client("in");
        client.send(lines.concat().as_bytes());
        assert_eq!(client.finish(), b"");
    });
}

#[test]
fn the_first_sample_of_a_burst_of_datagrams_arrives() {
    all_come("line+udp://127.0.0.1:0", |site, lines| {
        let address = site.report().endpoint.replace("line+udp://", "");
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        // As many as a socket's buffer holds for sure.
        for some in lines.chunks(50) {
            assert!(socket.send_to(some.concat().as_bytes(), &address).unwrap() > 0);
        }
    });
}
