//! The guard on a participant's sockets keeps out RTPS fragments that would cost gigabytes, lets
//! real ones pass, and frees its ports at the end.
//!
//! The tests send hand-made datagrams over loopback to participants of this process.

use std::net::UdpSocket;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tidewire_dds::{DdsOptions, DdsParticipant, DdsSample, DdsWriter, Sink};
use tidewire_idl::{Guid, KeyHash};
use tidewire_qos::Qos;
use tidewire_skip::until_within;
use tidewire_transport::{EndpointSpec, Prefix};

use crate::domain::domain;

const TIMEOUT: Duration = Duration::from_secs(60);
/// The protocol's name, its version 2.4, and the vendor id of RustDDS. A GUID prefix follows.
const RTPS_HEADER: &[u8] = b"RTPS\x02\x04\x01\x12";
const DATA_FRAG: u8 = 0x16;
const NACK_FRAG: u8 = 0x12;
const LITTLE_ENDIAN: u8 = 1;

/// Keeps the payload of the last sample.
#[derive(Default)]
struct LastPayload(parking_lot::Mutex<Option<Bytes>>);

impl Sink for LastPayload {
    fn key_of(&self, _: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn key_of_disposed(&self, _: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn deliver(&self, sample: DdsSample) {
        *self.0.lock() = Some(sample.payload);
    }
    fn flush(&self) {}
}

fn participant(domain: u16) -> DdsParticipant {
    DdsParticipant::start(DdsOptions::new(domain, "test")).unwrap()
}

/// Two participants that know each other.
fn participant_pair(domain: u16) -> (DdsParticipant, DdsParticipant) {
    let publisher = participant(domain);
    let subscriber = participant(domain);
    let knows = |observer: &DdsParticipant, peer: &DdsParticipant| {
        observer.with_discovered(|known| known.participants.contains_key(&peer.prefix()))
    };
    until_within(TIMEOUT, "both to know each other", || {
        knows(&publisher, &subscriber) && knows(&subscriber, &publisher)
    });
    (publisher, subscriber)
}

fn knows_writer(participant: &DdsParticipant, writer: &DdsWriter) -> bool {
    participant.with_discovered(|known| known.writers.contains_key(&writer.guid()))
}

/// The ports of a domain that participants listen on alone (RTPS 2.5, 9.6.2.3).
fn unicast_ports(domain: u16) -> std::ops::Range<u16> {
    let first = 7400 + 250 * domain;
    first + 10..first + 250
}

/// A DATA_FRAG for the built-in reader that learns of writers. It claims to be the first 32 bytes
/// of a sample of `sample_size`.
fn data_frag(sender: Prefix, sample_size: u32) -> Vec<u8> {
    let mut message = RTPS_HEADER.to_vec();
    message.extend(sender);
    message.extend([DATA_FRAG, LITTLE_ENDIAN, 64, 0]); // 64 bytes follow
    message.extend([0, 0, 28, 0]); // extraFlags, octetsToInlineQos
    message.extend([0, 0, 3, 0xc7]); // readerId
    message.extend([0, 0, 3, 0xc2]); // writerId
    message.extend([0, 0, 0, 0, 0, 0, 1, 0]); // writerSN
    message.extend([1, 0, 0, 0]); // fragmentStartingNum
    message.extend([1, 0, 32, 0]); // fragmentsInSubmessage, fragmentSize
    message.extend(sample_size.to_le_bytes());
    message.extend([0; 32]);
    message
}

/// Sends `message` to the two unicast ports of each of the domain's two participants.
fn send_to_pair(socket: &UdpSocket, domain: u16, message: &[u8]) {
    for port in unicast_ports(domain).take(4) {
        socket.send_to(message, ("127.0.0.1", port)).unwrap();
    }
}

/// Peak memory of this process, in MiB.
fn peak_memory_mib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() >> 10
}

#[test]
fn fragments_of_unknown_senders_and_of_huge_samples_take_no_memory() {
    let domain = domain(0);
    let (publisher, subscriber) = participant_pair(domain);
    let before = peak_memory_mib();
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();

    send_to_pair(&socket, domain, &data_frag(*b"nobody knows", 200 << 20));
    send_to_pair(&socket, domain, &data_frag(publisher.prefix(), 1 << 30));

    // Discovery comes through the same sockets, so it shows that the fragments have been handled.
    let spec = EndpointSpec::new("after", "T", false);
    let writer = publisher.writer(&spec).unwrap();
    until_within(TIMEOUT, "discovery", || knows_writer(&subscriber, &writer));
    let grown = peak_memory_mib() - before;
    assert!(grown < 256, "{grown} MiB more");
}

/// A NACK_FRAG by which `reader` asks for `fragment` of the writer's first sample.
fn nack_frag(reader: Guid, writer: Guid, fragment: u32, count: u8) -> Vec<u8> {
    let mut message = RTPS_HEADER.to_vec();
    message.extend(reader.prefix());
    message.extend([NACK_FRAG, LITTLE_ENDIAN, 32, 0]); // 32 bytes follow
    message.extend(&reader.0[12..]); // readerId
    message.extend(&writer.0[12..]); // writerId
    message.extend([0, 0, 0, 0, 1, 0, 0, 0]); // writerSN
    message.extend(fragment.to_le_bytes()); // bitmapBase
    message.extend([1, 0, 0, 0, 0, 0, 0, 0x80]); // a bitmap of one bit, which is set
    message.extend([count, 0, 0, 0]);
    message
}

#[test]
fn an_impossible_nack_frag_does_no_harm() {
    let domain = domain(3);
    let (publisher, subscriber) = participant_pair(domain);
    let mut spec = EndpointSpec::new("wishes", "T", false);
    spec.qos = Qos::reliable();
    let last = Arc::new(LastPayload::default());
    let reader = subscriber.reader(&spec, last.clone()).unwrap();
    let writer = publisher.writer(&spec).unwrap();
    until_within(TIMEOUT, "a match", || {
        !writer.matched().is_empty() && knows_writer(&subscriber, &writer)
    });
    let before = peak_memory_mib();
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let deliver = |number: u8| {
        let payload = Bytes::copy_from_slice(&[0, 1, 0, 0, number, 0, 0, 0]);
        writer.write(payload.clone(), KeyHash::default(), 0).unwrap();
        until_within(TIMEOUT, "the sample", || last.0.lock().as_ref() == Some(&payload));
    };
    deliver(0);

    // Fragments count from 1, so neither of these exists.
    for (number, fragment) in [(1, u32::MAX), (2, 0)] {
        let message = nack_frag(reader.guid(), writer.guid(), fragment, number);
        send_to_pair(&socket, domain, &message);
        deliver(number);
    }

    publisher.check().unwrap();
    let grown = peak_memory_mib() - before;
    assert!(grown < 256, "{grown} MiB more");
}

/// As root, pins this thread to one CPU with real-time priority. New threads inherit both.
fn run_uninterrupted_on_one_cpu() {
    let mut one_cpu = rustix::thread::CpuSet::new();
    one_cpu.set(rustix::thread::sched_getcpu());
    if rustix::process::geteuid().is_root() {
        rustix::thread::sched_setaffinity(None, &one_cpu).unwrap();
        let thread = rustix::thread::gettid().as_raw_nonzero().to_string();
        // Where that is refused, the reader has it easier.
        let _ = std::process::Command::new("chrt").args(["-f", "-p", "1", &thread]).status();
    }
}

#[test]
fn a_sample_of_8_mb_arrives_in_its_fragments() {
    // With one CPU and an uninterrupted writer, all fragments arrive before the first is taken.
    run_uninterrupted_on_one_cpu();
    let (publisher, subscriber) = participant_pair(domain(1));
    let mut spec = EndpointSpec::new("large", "T", false);
    spec.qos = Qos::reliable();
    let last = Arc::new(LastPayload::default());
    let _reader = subscriber.reader(&spec, last.clone()).unwrap();
    let writer = publisher.writer(&spec).unwrap();
    until_within(TIMEOUT, "a match", || {
        !writer.matched().is_empty() && knows_writer(&subscriber, &writer)
    });
    // Both sides have matched once a sample has come.
    writer.write(Bytes::from_static(&[0, 1, 0, 0, 0, 0, 0, 0]), KeyHash::default(), 0).unwrap();
    until_within(TIMEOUT, "a small sample", || last.0.lock().take().is_some());

    let body = (0..2_000_000u32).flat_map(u32::to_le_bytes);
    let payload: Bytes = [0, 1, 0, 0].into_iter().chain(body).collect();
    let start = Instant::now();
    writer.write(payload.clone(), KeyHash::default(), 0).unwrap();

    until_within(TIMEOUT, "the sample", || last.0.lock().is_some());
    println!("8 MB after {:?}", start.elapsed());
    assert!(last.0.lock().as_ref() == Some(&payload));
}

#[test]
fn ports_are_free_again_when_a_participant_is_gone() {
    // The ports of domains up to 100 lie below the ephemeral ones, which begin at 32768.
    let domain = (100..).map(domain).find(|domain| *domain <= 100).unwrap();
    let free_ports = || -> Vec<u16> {
        unicast_ports(domain).filter(|port| UdpSocket::bind(("0.0.0.0", *port)).is_ok()).collect()
    };
    let before = free_ports();

    let participant = participant(domain);
    let spec = EndpointSpec::new("kept", "T", false);
    let writer = participant.writer(&spec).unwrap();
    let reader = participant.reader(&spec, Arc::new(LastPayload::default())).unwrap();
    assert_eq!(free_ports().len(), before.len() - 2);

    drop(participant);
    assert_eq!(free_ports(), before);

    // Endpoints that outlive their participant can still be used and dropped.
    reader.pump();
    drop((writer, reader));
}
