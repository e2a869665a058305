//! A bridge among other programs on zenoh: those that put samples, and bridges of older releases.
//!
//! The bridge of the site `here` runs on a thread. A plain zenoh session plays the site `there`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tidewire_bridge::wire::{Header, HeaderError, VERSION, key_of};
use tidewire_bridge::{BridgeOptions, BridgeStats, run};
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, RawTopic};
use tidewire_idl::TypeRegistry;
use tidewire_qos::Qos;
use tidewire_skip::until;
use zenoh::Wait;
use zenoh::qos::CongestionControl;

/// The CDR header and four bytes.
const PAYLOAD: [u8; 8] = [0, 1, 0, 0, 1, 2, 3, 4];

/// Opens a zenoh session that knows only the bridge at `endpoint`.
fn connect_session(endpoint: &str) -> zenoh::Session {
    let mut config = zenoh::Config::default();
    let settings = [
        ("listen/endpoints", "[\"tcp/127.0.0.1:0\"]".to_owned()),
        ("connect/endpoints", format!("[\"{endpoint}\"]")),
        ("scouting/multicast/enabled", "false".to_owned()),
    ];

    for (key, value) in settings {
        config.insert_json5(key, &value).unwrap();
    }
    zenoh::open(config).wait().unwrap()
}

/// Sends as fast as the bridge takes it.
fn flood(session: &zenoh::Session, keep_sending: &AtomicBool) {
    let key = key_of("there", "topic");
    for sequence in 1.. {
        if !keep_sending.load(Ordering::Relaxed) {
            return;
        }
        let header = Header {
            v: VERSION,
            type_name: "T".into(),
            keyed: false,
            reliable: true,
            late: 0,
            writer: [1; 16],
            sequence,
            source_time: 1,
            key: [0; 16],
            state: 0,
        };
        let put = session.put(&key, PAYLOAD).attachment(header.to_bytes());
        put.congestion_control(CongestionControl::Block).wait().unwrap();
    }
}

/// A bridge on a thread.
struct Bridge {
    endpoint: String,
    stop: Arc<AtomicBool>,
    stats: BridgeStats,
    thread: JoinHandle<()>,
}

impl Bridge {
    fn start(domain: u16) -> Self {
        let endpoint = format!("tcp/127.0.0.1:{}", tidewire_skip::free_port());
        let options = BridgeOptions {
            site: "here".into(),
            domain,
            listen: vec![endpoint.clone()],
            ..BridgeOptions::default()
        };
        let stop = Arc::new(AtomicBool::new(false));
        let stats = BridgeStats::default();

        let (ready_sender, ready) = std::sync::mpsc::channel();
        let thread = thread::spawn({
            let stop = stop.clone();
            let stats = stats.clone();
            let opened = move || ready_sender.send(()).unwrap();
            move || run(&options, &TypeRegistry::default(), &stop, &stats, opened).unwrap()
        });
        ready.recv_timeout(Duration::from_secs(20)).expect("the bridge opens");
        Self { endpoint, stop, stats, thread }
    }

    /// Stops the bridge, and fails if it does not end.
    fn end(self) {
        self.stop.store(true, Ordering::Relaxed);
        until("the bridge has ended", || self.thread.is_finished());
        self.thread.join().unwrap();
    }
}

#[test]
fn a_bridge_ends_while_another_site_keeps_sending() {
    let bridge = Bridge::start(free_domain());
    let keep_sending = Arc::new(AtomicBool::new(true));
    let sender = thread::spawn({
        let keep_sending = keep_sending.clone();
        let endpoint = bridge.endpoint.clone();
        move || flood(&connect_session(&endpoint), &keep_sending)
    });

    until("samples cross", || bridge.stats.received.load(Ordering::Relaxed) > 0);

    bridge.end();

    keep_sending.store(false, Ordering::Relaxed);
    sender.join().unwrap();
}

/// Older bridges subscribe to all topics and know only version 1 of headers. They warn their user
/// of other versions.
#[test]
fn a_bridge_of_an_older_release_is_notified_that_it_is_too_old() {
    let domain = free_domain();
    let bridge = Bridge::start(domain);

    // Subscribe and announce a bridge, as an older release does.
    let older = connect_session(&bridge.endpoint);
    let samples = older.declare_subscriber("tidewire/*/**").wait().unwrap();
    let _token = older.liveliness().declare_token("tidewire/there/@bridge").wait().unwrap();

    let bus = Participant::builder().domain(domain).name("writer").build().unwrap();
    let writer = bus.raw_writer(&RawTopic::new("a//topic", "T", false), &Qos::reliable()).unwrap();
    let mut notice = None;
    until("it is notified", || {
        writer.write(&PAYLOAD, 1, None).unwrap();
        notice = samples.try_recv().unwrap();
        notice.is_some()
    });

    let notice = notice.unwrap();
    assert_eq!(notice.key_expr().as_str(), key_of("here", "a//topic"));

    let header = Header::parse(&notice.attachment().unwrap().to_bytes());
    assert!(matches!(header, Err(HeaderError::Version(2))), "{header:?}");

    bridge.end();
}

/// The kinds of two messages between bridges (`docs/development/file-formats.md`).
const HELLO: u8 = 1;
const WELCOME: u8 = 3;

/// A hello of protocol version 1, from the log 0 at the time 0.
fn hello(session: u8, from_run: u8, mut to_run: u64) -> Vec<u8> {
    let mut message = vec![HELLO, session, 0, 0, 0, 1, 0, 0, from_run];
    while to_run >= 0x80 {
        message.push(to_run as u8 | 0x80);
        to_run >>= 7;
    }
    message.push(to_run as u8);
    message
}

/// A second bridge of one name is known by its token, which its first hello may overtake.
#[test]
fn only_the_bridge_that_holds_a_name_is_welcomed() {
    let bridge = Bridge::start(free_domain());
    let there = connect_session(&bridge.endpoint);
    let messages = there.declare_subscriber("tidewire/there/@link/here").wait().unwrap();
    let session_of_next = |kind: u8| loop {
        let message = messages.recv_timeout(Duration::from_secs(60)).unwrap().expect("a message");
        let bytes = message.payload().to_bytes();
        if bytes[0] == kind {
            return bytes[1];
        }
    };

    // The bridge greets a site once it has seen its token.
    let _holder = there.liveliness().declare_token("tidewire/there/@log/1").wait().unwrap();
    session_of_next(HELLO);

    let bridge_id = there.info().peers_zid().wait().next().unwrap().to_string();
    let to_run = u128::from_str_radix(&bridge_id, 16).unwrap() as u64;
    for (session, from_run) in [(20, 2), (10, 1)] {
        let put = there.put("tidewire/here/@link/there", hello(session, from_run, to_run));
        put.congestion_control(CongestionControl::Block).wait().unwrap();
    }

    assert_eq!(session_of_next(WELCOME), 10);
    bridge.end();
}
