//! A bridge among other programs on zenoh: those that put samples, and bridges of older releases.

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

/// Another site, without a bridge.
fn site(endpoint: &str) -> zenoh::Session {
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
fn send(session: &zenoh::Session, keep_sending: &AtomicBool) {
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
        let put = session.put(&key, [0, 1, 0, 0, 1, 2, 3, 4]).attachment(header.to_bytes());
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
        let (stop, stats) = (Arc::new(AtomicBool::new(false)), BridgeStats::default());
        let (up, ready) = std::sync::mpsc::channel();
        let thread = thread::spawn({
            let (stop, stats) = (stop.clone(), stats.clone());
            let opened = move || up.send(()).unwrap();
            move || run(&options, &TypeRegistry::default(), &stop, &stats, opened).unwrap()
        });
        ready.recv_timeout(Duration::from_secs(20)).expect("the bridge opens");
        Self { endpoint, stop, stats, thread }
    }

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
        let (keep_sending, endpoint) = (keep_sending.clone(), bridge.endpoint.clone());
        move || send(&site(&endpoint), &keep_sending)
    });
    until("samples cross", || bridge.stats.received.load(Ordering::Relaxed) > 0);
    bridge.end();
    keep_sending.store(false, Ordering::Relaxed);
    sender.join().unwrap();
}

/// They subscribe to all topics and know only version 1 of headers. They warn their user of other versions.
#[test]
fn a_bridge_of_an_older_release_is_notified_that_it_is_too_old() {
    let domain = free_domain();
    let bridge = Bridge::start(domain);
    let older = site(&bridge.endpoint);
    let samples = older.declare_subscriber("tidewire/*/**").wait().unwrap();
    let _token = older.liveliness().declare_token("tidewire/there/@bridge").wait().unwrap();

    let bus = Participant::builder().domain(domain).name("writer").build().unwrap();
    let writer = bus.raw_writer(&RawTopic::new("a//topic", "T", false), &Qos::reliable()).unwrap();
    let mut notice = None;
    until("it is notified", || {
        writer.write(&[0, 1, 0, 0, 1, 2, 3, 4], 1, None).unwrap();
        notice = samples.try_recv().unwrap();
        notice.is_some()
    });
    let notice = notice.unwrap();
    assert_eq!(notice.key_expr().as_str(), key_of("here", "a//topic"));
    let header = Header::parse(&notice.attachment().unwrap().to_bytes());
    assert!(matches!(header, Err(HeaderError::Version(2))), "{header:?}");
    bridge.end();
}
