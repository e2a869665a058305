//! The fixture of the ingress tests: a running ingress on a bus of its own, clients of its Unix
//! sockets, and frames for them to send.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, RawReader, RawTopic, Sample, Transports};
use tidewire_idl::{Encoding, TypeRegistry, TypeSupport};
use tidewire_ingress::frame::{Frame, Reply};
use tidewire_ingress::{EndpointReport, IngressOptions, Running};
use tidewire_qos::{Profile, Qos};
use tidewire_types::sensor::Temperature;

pub const TIMEOUT: Duration = Duration::from_secs(30);

/// Begins a payload in little-endian CDR.
pub const CDR_HEADER: [u8; 4] = [0, 1, 0, 0];

/// The code of a reply that reports no error.
pub const ACCEPTED: u16 = 0;

/// A bus with an ingress on it.
pub struct Site {
    pub dir: TempDir,
    pub bus: Participant,
    pub ingress: Running,
}

impl Site {
    /// `DIR` in an endpoint of `listen` stands for the site's temporary folder.
    pub fn new(listen: &[&str], options: IngressOptions) -> Self {
        let bus = bus();
        Self::on(bus, listen, options)
    }

    /// Like [`Site::new`], on the given bus.
    pub fn on(bus: Participant, listen: &[&str], options: IngressOptions) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let options = IngressOptions { listen: endpoints_in(&dir, listen), ..options };
        let ingress = Running::start(&bus, options).unwrap();
        Self { dir, bus, ingress }
    }

    /// Like [`Site::new`], with the given types and QoS profile.
    pub fn with_types_and_qos(
        listen: &[&str],
        options: IngressOptions,
        types: TypeRegistry,
        profile: Option<Profile>,
    ) -> Self {
        let bus = bus();
        let dir = tempfile::tempdir().unwrap();
        let options = IngressOptions { listen: endpoints_in(&dir, listen), ..options };
        let ingress = Running::with(&bus, options, types, profile).unwrap();
        Self { dir, bus, ingress }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn client(&self, name: &str) -> Client {
        Client(UnixStream::connect(self.path(name)).unwrap())
    }

    /// Sends lines on a new connection to the socket `in`, hangs up, and returns the error
    /// messages.
    pub fn send_lines(&self, lines: &[u8]) -> String {
        let mut client = self.client("in");
        client.send(lines);
        client.finish_text()
    }

    pub fn keyed_reader(&self, topic: &str, type_name: &str) -> RawReader {
        self.bus.raw_reader(&RawTopic::new(topic, type_name, true), &Qos::reliable()).unwrap()
    }

    /// Whether `topic` is the only one, with so many samples written and none refused.
    pub fn has_written_only(&self, topic: &str, samples: u64) -> bool {
        self.ingress.stats().topics() == [(topic.to_owned(), samples, 0)]
    }

    /// The counters of the first endpoint.
    pub fn report(&self) -> EndpointReport {
        self.ingress.stats().endpoints().remove(0)
    }

    /// Waits for a report that `accept` accepts.
    pub fn report_where(&self, accept: impl Fn(&EndpointReport) -> bool) -> EndpointReport {
        let start = Instant::now();
        loop {
            let report = self.report();
            if accept(&report) {
                return report;
            }
            assert!(start.elapsed() < TIMEOUT, "{report:#?}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

fn endpoints_in(dir: &TempDir, listen: &[&str]) -> Vec<String> {
    listen.iter().map(|url| url.replace("DIR", dir.path().to_str().unwrap())).collect()
}

/// Polls until `done` holds. Panics with `what` after [`TIMEOUT`].
pub fn wait_until(what: &str, mut done: impl FnMut() -> bool) {
    tidewire_skip::poll(TIMEOUT, Duration::from_millis(5), what, || done().then_some(()));
}

/// Joins a free domain on shared memory only, so that the tests need no network.
pub fn bus() -> Participant {
    let transports = Transports { dds: false, shm: true };
    Participant::builder().domain(free_domain()).transports(transports).build().unwrap()
}

pub struct Client(pub UnixStream);

impl Client {
    pub fn send(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).unwrap();
    }

    /// Shuts down the write side, and reads all replies.
    pub fn finish(mut self) -> Vec<u8> {
        self.0.shutdown(std::net::Shutdown::Write).unwrap();
        self.0.set_read_timeout(Some(TIMEOUT)).unwrap();
        let mut replies = Vec::new();
        self.0.read_to_end(&mut replies).unwrap();
        replies
    }

    /// Sends what it can, for tests in which the ingress may hang up meanwhile.
    pub fn send_unchecked(&mut self, bytes: &[u8]) {
        let _ = self.0.write_all(bytes);
    }

    /// Like [`Client::finish`] for line protocol, whose replies are lines of text.
    pub fn finish_text(self) -> String {
        String::from_utf8(self.finish()).unwrap()
    }

    /// Reads the next reply to a frame. It begins with its length in four bytes.
    pub fn reply(&mut self) -> OwnedReply {
        self.0.set_read_timeout(Some(TIMEOUT)).unwrap();
        let mut length = [0; 4];
        self.0.read_exact(&mut length).unwrap();
        let mut bytes = length.to_vec();
        bytes.resize(4 + u32::from_le_bytes(length) as usize, 0);
        self.0.read_exact(&mut bytes[4..]).unwrap();
        let (reply, _) = Reply::decode(&bytes).unwrap();
        OwnedReply::new(&reply)
    }
}

#[derive(Debug, PartialEq)]
pub struct OwnedReply {
    /// The id of the frame that it answers.
    pub id: u32,
    /// [`ACCEPTED`], or the number of a `Reason`.
    pub code: u16,
    pub text: String,
}

impl OwnedReply {
    fn new(reply: &Reply<'_>) -> Self {
        Self { id: reply.id, code: reply.code, text: reply.text.to_owned() }
    }

    pub fn accepted(id: u32) -> Self {
        Self { id, code: ACCEPTED, text: String::new() }
    }
}

pub fn decode_replies(mut bytes: &[u8]) -> Vec<OwnedReply> {
    let mut replies = Vec::new();
    while let Some((reply, length)) = Reply::decode(bytes) {
        replies.push(OwnedReply::new(&reply));
        bytes = &bytes[length..];
    }

    assert!(bytes.is_empty(), "{bytes:?}");
    replies
}

pub fn temperature_payload(point: &str, celsius: f64) -> Vec<u8> {
    let mut payload = Vec::new();
    Temperature { point: point.into(), celsius }.encode(Encoding::default(), &mut payload);
    payload
}

pub fn encode_frame(frame: Frame<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    frame.encode(&mut bytes).unwrap();
    bytes
}

/// A frame with a temperature, which requests a reply.
pub fn temperature_frame(id: u32, payload: &[u8]) -> Vec<u8> {
    encode_frame(Frame {
        id,
        answer: true,
        keyed: true,
        topic: "temperature",
        type_name: Temperature::TYPE_NAME,
        payload,
        ..Frame::default()
    })
}

pub fn next_sample(reader: &RawReader) -> Sample {
    reader.recv_timeout(TIMEOUT).unwrap().expect("a sample comes")
}

/// Opens a topic with a first sample and waits for a reader of it.
pub fn matched_temperature_reader(site: &Site, client: &mut Client) -> RawReader {
    let reader = site.keyed_reader("temperature", Temperature::TYPE_NAME);
    let mut last_sent = 0.0;
    let mut sample = tidewire_skip::poll(TIMEOUT, Duration::ZERO, "a match", || {
        last_sent += 1.0;
        client.send(&temperature_frame(0, &temperature_payload("first", last_sent)));
        assert_eq!(client.reply().code, ACCEPTED);
        reader.recv_timeout(Duration::from_millis(50)).unwrap()
    });

    // Once a sample has arrived, all later ones do. None of them must be left for the test.
    while Temperature::decode(&sample.payload).unwrap().celsius < last_sent {
        sample = next_sample(&reader);
    }
    reader
}
