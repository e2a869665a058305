//! The participant under test, the *subject*, and a second one, the *neighbour*, which checks that
//! it still receives.

use std::net::UdpSocket;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use tidewire_dds::{DdsOptions, DdsParticipant, DdsReader, DdsSample, DdsWriter, Sink};
use tidewire_idl::{Guid, KeyHash};
use tidewire_qos::Qos;
use tidewire_transport::{EndpointSpec, Prefix};

pub struct Subject {
    participant: DdsParticipant,
    reader: DdsReader,
    received: Arc<Received>,
    probe: DdsWriter,
    count: AtomicU64,
    socket: UdpSocket,
    port: u16,
    _neighbour: DdsParticipant,
}

/// What a generated message can refer to.
pub struct Addressee {
    pub prefix: Prefix,
    pub reader: Guid,
}

/// The last number the neighbour sent.
#[derive(Default)]
struct Received {
    writer: Mutex<Option<Guid>>,
    last: Mutex<u64>,
    changed: Condvar,
}

impl Sink for Received {
    fn key_of(&self, _: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn key_of_disposed(&self, _: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn deliver(&self, sample: DdsSample) {
        if *self.writer.lock() == Some(sample.writer)
            && let Some(number) = sample.payload.get(4..).and_then(|body| body.first_chunk::<8>())
        {
            *self.last.lock() = u64::from_le_bytes(*number);
        }
    }
    fn flush(&self) {
        self.changed.notify_all();
    }
}

const RECEIVE_TIMEOUT: Duration = Duration::from_secs(20);

fn wait_until(what: &str, mut done: impl FnMut() -> bool) {
    let start = Instant::now();
    while !done() {
        assert!(start.elapsed() < RECEIVE_TIMEOUT, "timed out waiting for {what}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// The unicast ports of a domain that are in use (RTPS 2.5, 9.6.2.3).
fn ports_in_use(domain: u16) -> Vec<u16> {
    let base = 7400 + 250 * domain;
    (base + 10..base + 250).filter(|port| UdpSocket::bind(("0.0.0.0", *port)).is_err()).collect()
}

impl Subject {
    pub fn new() -> Self {
        let domain = (20 + std::process::id() % 200) as u16;
        let start = |name| {
            DdsParticipant::start(DdsOptions::new(domain, name)).expect("a participant starts")
        };

        // The subject's ports are those that become busy when it starts.
        let before = ports_in_use(domain);
        let participant = start("victim");
        let ports: Vec<u16> =
            ports_in_use(domain).into_iter().filter(|port| !before.contains(port)).collect();
        // Use the port for user traffic: the neighbour's samples arrive there too, so they queue
        // behind the fuzzed datagrams.
        let port = *ports.iter().max().expect("a participant listens");

        let neighbour = start("neighbour");
        let mut spec = EndpointSpec::new("fuzz", "Fuzz", false);
        spec.qos = Qos::reliable();
        let received = Arc::new(Received::default());
        let reader = participant.reader(&spec, received.clone()).expect("a reader");
        let probe = neighbour.writer(&spec).expect("a writer");
        *received.writer.lock() = Some(probe.guid());
        wait_until("a match", || !probe.matched().is_empty() && !reader.matched().is_empty());
        Self {
            participant,
            reader,
            received,
            probe,
            count: AtomicU64::new(0),
            socket: UdpSocket::bind("127.0.0.1:0").expect("loopback"),
            port,
            _neighbour: neighbour,
        }
    }

    pub fn addressee(&self) -> Addressee {
        Addressee { prefix: self.participant.prefix(), reader: self.reader.guid() }
    }

    pub fn inject(&self, datagram: &[u8]) {
        // A datagram that is too long for UDP is not sent.
        let _ = self.socket.send_to(datagram, ("127.0.0.1", self.port));
    }

    /// Sends a valid sample and waits for it to arrive.
    pub fn still_receives(&self) {
        let start = Instant::now();
        while start.elapsed() < RECEIVE_TIMEOUT {
            let number = self.count.fetch_add(1, Ordering::Relaxed) + 1;
            let body = [&[0, 1, 0, 0][..], &number.to_le_bytes()].concat();
            let sent = self.probe.write(Bytes::from(body), KeyHash::default(), 0);
            assert!(sent.is_ok(), "the neighbour cannot write: {sent:?}");

            let mut last = self.received.last.lock();
            while *last < number {
                if self.received.changed.wait_for(&mut last, Duration::from_secs(2)).timed_out() {
                    break;
                }
            }
            if *last >= number {
                return;
            }
            drop(last);
            if let Err(error) = self.participant.check() {
                panic!("the participant died: {error}");
            }
        }
        panic!("the participant receives nothing any more");
    }
}
