//! Bridges between two sites with a DDS domain each, over zenoh: directly and through a router.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tidewire_bridge::{BridgeOptions, BridgeStats, Mode};
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Change, Participant, RawTopic, Reader, Transports, Writer, now_ns};
use tidewire_idl::{Encoding, InstanceState, TypeSupport};
use tidewire_qos::{DataRepresentation, History, Qos, Reliability, ResourceLimits};
use tidewire_skip::ChildProgram;
use tidewire_tests::{Child, Peer, SlowLink, TIMEOUT, free_port, participant, tidewire, until};
use tidewire_types::event::Anomaly;

/// A bridge on a thread; stopped and joined when dropped.
struct Bridge {
    stop: Arc<AtomicBool>,
    stats: Arc<BridgeStats>,
    thread: Option<JoinHandle<()>>,
}

impl Bridge {
    fn start(options: BridgeOptions) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stats = Arc::new(BridgeStats::default());
        let (up, ready) = std::sync::mpsc::channel();
        let thread = std::thread::spawn({
            let (stop, stats) = (stop.clone(), stats.clone());
            move || {
                let types = tidewire_types::registry();
                let ready = || up.send(()).unwrap();
                tidewire_bridge::run(&options, &types, &stop, &stats, ready).unwrap();
            }
        });
        ready.recv_timeout(TIMEOUT).expect("the bridge starts");
        Self { stop, stats, thread: Some(thread) }
    }
}

impl Drop for Bridge {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.take().into_iter().for_each(|thread| thread.join().unwrap());
    }
}

struct Sites {
    plant: Participant,
    exchange: Participant,
}

impl Sites {
    fn new() -> Self {
        let domains = [free_domain(), free_domain()];
        let (plant, exchange) = (
            participant(domains[0], "plant/detector"),
            participant(domains[1], "exchange/detector"),
        );
        Self { plant, exchange }
    }

    fn options(&self, site: &str) -> BridgeOptions {
        let participant = if site == "plant" { &self.plant } else { &self.exchange };
        BridgeOptions {
            site: site.into(),
            domain: participant.domain(),
            allow: vec!["anomaly".into(), "shared*".into()],
            deny: vec!["shared/secret".into()],
            ..BridgeOptions::default()
        }
    }
}

/// Bridges of plant and exchange, directly.
fn joined(sites: &Sites) -> [Bridge; 2] {
    let endpoint = format!("tcp/127.0.0.1:{}", free_port());
    let plant =
        Bridge::start(BridgeOptions { listen: vec![endpoint.clone()], ..sites.options("plant") });
    let exchange =
        Bridge::start(BridgeOptions { connect: vec![endpoint], ..sites.options("exchange") });
    [plant, exchange]
}

fn anomaly(point: &str, score: f64) -> Anomaly {
    Anomaly { point: point.into(), topic: "vibration".into(), score, ..Anomaly::default() }
}

fn take(reader: &Reader<Anomaly>) -> Anomaly {
    reader.recv_timeout(TIMEOUT).unwrap().expect("a sample crosses").data
}

/// Asserts that a sample written now is the next one that each reader gets.
#[track_caller]
fn assert_nothing_more(writer: &Writer<Anomaly>, readers: &[&Reader<Anomaly>]) {
    let marker = anomaly(&format!("marker/{}", now_ns()), -1.0);
    writer.write(&marker).unwrap();
    for reader in readers {
        assert_eq!(take(reader), marker, "a sample came twice or came back");
    }
}

/// A recorder reads a topic only when it has seen a writer of it, here and at the other site.
#[test]
fn the_first_sample_of_a_new_topic_reaches_a_remote_follower() {
    let sites = Sites::new();
    let bridges = joined(&sites);
    until("the bridges connect", || bridges.iter().all(|b| b.stats.sites.lock().len() == 1));
    let _follower = sites.exchange.follow_topics(&["shared*"], &[""; 0]).unwrap();
    let names = ["shared/a", "shared/b", "shared/c"];
    std::thread::scope(|scope| {
        for name in names {
            let (plant, exchange) = (&sites.plant, &sites.exchange);
            let recorder = scope.spawn(move || {
                let topic = exchange.find_topic(name, TIMEOUT).unwrap();
                let reader = exchange.raw_reader(&topic, &Qos::reliable()).unwrap();
                let first = reader.recv_timeout(TIMEOUT).unwrap().expect("a sample crosses");
                Anomaly::decode(&first.payload).unwrap().score
            });
            let writer = plant.writer::<Anomaly>(name, &Qos::reliable()).unwrap();
            assert!(writer.wait_for_followers(TIMEOUT));
            for score in [1.0, 2.0] {
                writer.write(&anomaly("p", score)).unwrap();
            }
            assert_eq!(recorder.join().unwrap(), 1.0, "{name}");
        }
    });
}

/// Both directions, once each, nothing comes back.
fn crosses_both_ways(sites: &Sites) {
    let qos = Qos::event();
    let plant_in = sites.plant.reader::<Anomaly>("anomaly", &qos).unwrap();
    let exchange_in = sites.exchange.reader::<Anomaly>("anomaly", &qos).unwrap();
    let plant_out = sites.plant.writer::<Anomaly>("anomaly", &qos).unwrap();
    let exchange_out = sites.exchange.writer::<Anomaly>("anomaly", &qos).unwrap();

    plant_out.write(&anomaly("plant/pump1", 3.0)).unwrap();
    let here = take(&plant_in);
    let there = take(&exchange_in);
    assert_eq!(here, there);
    assert_eq!(there.score, 3.0);

    exchange_out.write(&anomaly("exchange/gateway", 4.0)).unwrap();
    assert_eq!(take(&exchange_in).point, "exchange/gateway");
    assert_eq!(take(&plant_in).point, "exchange/gateway");
    for writer in [&plant_out, &exchange_out] {
        assert_nothing_more(writer, &[&plant_in, &exchange_in]);
    }
}

#[test]
fn peers_carry_a_topic_both_ways_once() {
    let sites = Sites::new();
    let _bridges = joined(&sites);
    crosses_both_ways(&sites);
}

#[test]
fn clients_meet_at_a_router_and_survive_its_restart() {
    let sites = Sites::new();
    let endpoint = format!("tcp/127.0.0.1:{}", free_port());
    let router = |endpoint: &str| {
        let router = Child::spawn(Peer::python("router.py").arg(endpoint));
        router.event("ready", TIMEOUT);
        router
    };
    let first = router(&endpoint);
    let client = |site: &str| {
        Bridge::start(BridgeOptions {
            mode: Mode::Client,
            connect: vec![endpoint.clone()],
            ..sites.options(site)
        })
    };
    let (_plant, _exchange) = (client("plant"), client("exchange"));
    crosses_both_ways(&sites);

    drop(first);
    let _second = router(&endpoint);
    let qos = Qos::event();
    let reader = sites.exchange.reader::<Anomaly>("anomaly", &qos).unwrap();
    let writer = sites.plant.writer::<Anomaly>("anomaly", &qos).unwrap();
    let deadline = Instant::now() + TIMEOUT;
    // The bridges reconnect by themselves. Samples written before that are not forwarded.
    for round in 0.. {
        writer.write(&anomaly("plant/after", f64::from(round))).unwrap();
        let got = reader.recv_timeout(Duration::from_millis(300)).unwrap();
        if got.is_some_and(|sample| sample.data.point == "plant/after") {
            break;
        }
        assert!(Instant::now() < deadline, "the bridges did not reconnect");
    }
}

/// Writes four instances before the other site connects, and checks that it gets the last sample of each.
fn late_with_history(sites: &Sites, writer: &Writer<Anomaly>) -> (Reader<Anomaly>, [Bridge; 2]) {
    let endpoint = format!("tcp/127.0.0.1:{}", free_port());
    let plant =
        Bridge::start(BridgeOptions { listen: vec![endpoint.clone()], ..sites.options("plant") });
    for i in 0..4 {
        writer.write(&anomaly(&format!("plant/pump{i}"), 1.0)).unwrap();
    }
    until("the bridge reads its own site", || plant.stats.taken.load(Ordering::Relaxed) >= 4);
    let exchange =
        Bridge::start(BridgeOptions { connect: vec![endpoint], ..sites.options("exchange") });
    let reader = sites.exchange.reader::<Anomaly>("anomaly", &Qos::event()).unwrap();
    let mut points: Vec<String> = (0..4).map(|_| take(&reader).point).collect();
    points.sort();
    assert_eq!(points, ["plant/pump0", "plant/pump1", "plant/pump2", "plant/pump3"]);
    (reader, [plant, exchange])
}

#[test]
fn a_late_site_gets_the_history_of_each_instance_and_disposes_cross() {
    let sites = Sites::new();
    let qos = Qos::event();
    let writer = sites.plant.writer::<Anomaly>("anomaly", &qos).unwrap();
    let (reader, _bridges) = late_with_history(&sites, &writer);

    writer.dispose(&anomaly("plant/pump2", 0.0)).unwrap();
    let deadline = Instant::now() + TIMEOUT;
    let (info, key) = loop {
        match reader.take_change().unwrap() {
            Some(Change::Ended { info, key }) => break (info, key),
            Some(Change::Data(sample)) => panic!("history came twice: {sample:?}"),
            None => assert!(Instant::now() < deadline, "the dispose did not cross"),
        }
        sites.exchange.wait(Duration::from_millis(50));
    };
    assert_eq!(info.state, InstanceState::Disposed);
    assert_eq!(key.expect("the key crosses").point, "plant/pump2");
}

#[test]
fn instances_of_a_known_type_are_distinguished_over_dds() {
    let sites = Sites::new();
    // Shared memory carries the key with a sample, DDS only within it.
    let dds_only = Participant::builder()
        .domain(sites.plant.domain())
        .name("plant/far")
        .transports(Transports { dds: true, shm: false })
        .build()
        .unwrap();
    let writer = dds_only.writer::<Anomaly>("anomaly", &Qos::event()).unwrap();
    late_with_history(&sites, &writer);
}

#[test]
fn a_denied_topic_is_not_forwarded() {
    let sites = Sites::new();
    let qos = Qos::event();
    let _bridges = joined(&sites);
    let reader = |topic: &str| sites.exchange.reader::<Anomaly>(topic, &qos).unwrap();
    let writer = |topic: &str| sites.plant.writer::<Anomaly>(topic, &qos).unwrap();
    let (open, secret, other) = (reader("shared/open"), reader("shared/secret"), reader("private"));
    let writers = [writer("shared/secret"), writer("private"), writer("shared/open")];
    for writer in &writers {
        writer.write(&anomaly("plant/pump1", 1.0)).unwrap();
    }
    assert_eq!(take(&open).point, "plant/pump1");
    assert_nothing_more(&writers[2], &[&open]);
    for (writer, reader) in writers.iter().zip([secret, other]) {
        assert_eq!(writer.matched_readers(), 0, "the bridge reads a topic that must not cross");
        assert!(reader.take().unwrap().is_none());
    }
    assert_eq!(Anomaly::TYPE_NAME, "tidewire::event::Anomaly");
}

#[test]
fn a_topic_crosses_in_each_representation() {
    let sites = Sites::new();
    let bridges = joined(&sites);
    let raw = RawTopic::new("anomaly", Anomaly::TYPE_NAME, Anomaly::KEYED);
    let reader = sites.exchange.raw_reader(&raw, &Qos::event()).unwrap();
    let ways = [
        (DataRepresentation::Xcdr1, Encoding::XCDR1),
        (DataRepresentation::Xcdr2, Encoding::XCDR2),
    ];
    for (representation, encoding) in ways {
        let qos = Qos { data_representation: vec![representation], ..Qos::event() };
        let writer = sites.plant.raw_writer(&raw, &qos).unwrap();
        let mut payload = Vec::new();
        anomaly("plant/pump1", 1.0).encode(encoding, &mut payload);
        writer.write(&payload, now_ns(), None).unwrap();
        let there = reader.recv_timeout(TIMEOUT).unwrap().expect("a sample crosses");
        assert_eq!(there.payload, payload, "{encoding:?}");
    }
    assert_eq!(bridges[1].stats.refused.load(Ordering::Relaxed), 0);
}

/// Connects the bridges of plant and exchange over a link limited to `rate` bytes a second.
fn joined_over(rate: u64, options: [BridgeOptions; 2]) -> (SlowLink, [Bridge; 2]) {
    let port = free_port();
    let [plant, exchange] = options;
    let endpoint = |port| vec![format!("tcp/127.0.0.1:{port}")];
    let plant = Bridge::start(BridgeOptions { listen: endpoint(port), ..plant });
    let link = SlowLink::to(port, rate);
    let exchange = Bridge::start(BridgeOptions { connect: endpoint(link.port()), ..exchange });
    let bridges = [plant, exchange];
    until("the bridges connect", || bridges.iter().all(|one| !one.stats.sites.lock().is_empty()));
    (link, bridges)
}

fn everything(sites: &Sites) -> [BridgeOptions; 2] {
    ["plant", "exchange"].map(|site| BridgeOptions {
        allow: vec!["*".into()],
        deny: Vec::new(),
        ..sites.options(site)
    })
}

/// An anomaly of so many bytes.
fn large(point: &str, bytes: usize) -> Anomaly {
    Anomaly { model: "m".repeat(bytes), ..anomaly(point, 1.0) }
}

/// RELIABLE, with writes that block for as long as it takes.
fn blocking() -> Qos {
    let max_blocking_time = tidewire_qos::Duration::INFINITE;
    Qos { reliability: Reliability::Reliable { max_blocking_time }, ..Qos::reliable() }
}

/// A writer of `news` at the plant that has matched the bridge, and a reader at the exchange.
fn news(sites: &Sites, qos: &Qos) -> (Reader<Anomaly>, Writer<Anomaly>) {
    let reader = sites.exchange.reader("news", &Qos::reliable()).unwrap();
    let writer = sites.plant.writer("news", qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    (reader, writer)
}

/// The transfer takes longer than zenoh's default query timeout, and than its timeout for a congested link.
#[test]
fn a_late_joiner_on_a_slow_link_gets_the_last_sample_of_every_instance() {
    const INSTANCES: usize = 6000;
    let sites = Sites::new();
    let state = Qos { history: History::KeepLast(1), ..Qos::event() };
    let state = Qos { resource_limits: ResourceLimits::UNLIMITED, ..state };
    let writer = sites.plant.writer::<Anomaly>("state", &state).unwrap();
    for i in 0..INSTANCES {
        writer.write(&large(&format!("p{i}"), 8 << 10)).unwrap();
    }
    let reader = sites.exchange.reader::<Anomaly>("state", &state).unwrap();
    let live = sites.exchange.reader::<Anomaly>("live", &Qos::reliable()).unwrap();
    let live_writer = sites.plant.writer::<Anomaly>("live", &Qos::reliable()).unwrap();
    let (link, bridges) = joined_over(4 << 20, everything(&sites));
    let mut points = HashSet::new();
    let (mut sent, mut received) = (0, 0);
    while points.len() < INSTANCES {
        let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("the history continues");
        assert!(points.insert(sample.data.point), "a sample came twice");
        if points.len() % 100 == 0 {
            live_writer.write(&anomaly("live", f64::from(sent))).unwrap();
            sent += 1;
        }
        received += std::iter::from_fn(|| live.take().unwrap()).count();
    }
    assert!(
        received > sent as usize / 2,
        "other topics wait for the history: {received} of {sent}"
    );
    assert!(link.carried() > INSTANCES as u64 * (8 << 10));
    assert_eq!(link.breaks(), 0, "the link was lost on the way");
    assert_eq!(bridges[1].stats.missed.load(Ordering::Relaxed), 0);
}

/// The child process reads numbered samples, and checks that none is missing.
fn count_samples() {
    let domain = std::env::var("TIDEWIRE_TEST_STOPPED").unwrap();
    let bus = Participant::builder().domain(domain.parse().unwrap()).build().unwrap();
    let reader = bus.reader::<Anomaly>("held", &Qos::reliable()).unwrap();
    println!("\n{{\"event\": \"ready\"}}");
    for next in 0.. {
        let sample = reader.recv_timeout(2 * TIMEOUT).unwrap().expect("a sample comes");
        assert_eq!(sample.data.score, f64::from(next), "one is missing");
        if sample.data.point == "last" {
            println!("\n{{\"event\": \"done\", \"count\": {next}}}");
            return;
        }
    }
}

#[test]
fn a_stopped_remote_reader_blocks_only_its_topic_and_loses_nothing() {
    let program = ChildProgram::new(count_samples);
    const MANY: u32 = 60_000;
    let sites = Sites::new();
    let (_link, bridges) = joined_over(256 << 20, everything(&sites));
    let mut stopped = program.command();
    let stopped =
        Child::spawn(stopped.env("TIDEWIRE_TEST_STOPPED", sites.exchange.domain().to_string()));
    stopped.event("ready", TIMEOUT);
    let held = sites.plant.writer::<Anomaly>("held", &blocking()).unwrap();
    let free = sites.plant.writer::<Anomaly>("free", &blocking()).unwrap();
    let reader = sites.exchange.reader::<Anomaly>("free", &Qos::reliable()).unwrap();
    held.wait_for_readers(1, TIMEOUT).unwrap();
    free.wait_for_readers(1, TIMEOUT).unwrap();
    held.write(&anomaly("first", 0.0)).unwrap();
    until("the topic crosses", || bridges[1].stats.written.lock().contains_key("held"));

    stopped.signal(libc::SIGSTOP);
    std::thread::scope(|scope| {
        let writing = scope.spawn(|| {
            for i in 1..MANY {
                let point = if i + 1 == MANY { "last" } else { "next" };
                held.write(&anomaly(point, f64::from(i))).unwrap();
            }
        });
        for i in 0..5000 {
            free.write(&anomaly("free", f64::from(i))).unwrap();
            assert_eq!(take(&reader).score, f64::from(i));
        }
        until("the writer has to wait", || {
            let written = held.written();
            std::thread::sleep(Duration::from_millis(500));
            written == held.written()
        });
        assert!(!writing.is_finished(), "its samples went somewhere");
        stopped.signal(libc::SIGCONT);
    });
    assert_eq!(stopped.event("done", TIMEOUT)["count"], MANY - 1);
}

#[test]
fn samples_delivered_by_a_killed_bridge_are_not_counted_as_lost() {
    let sites = Sites::new();
    let endpoint = format!("tcp/127.0.0.1:{}", free_port());
    let here =
        Bridge::start(BridgeOptions { listen: vec![endpoint.clone()], ..sites.options("plant") });
    let domain = sites.exchange.domain().to_string();
    let args = ["bridge", "--site", "exchange", "--domain", &domain, "--connect", &endpoint];
    let there = Child::spawn(&mut tidewire(&args));
    until("the bridges connect", || !here.stats.sites.lock().is_empty());
    let reader = sites.exchange.reader::<Anomaly>("shared", &Qos::reliable()).unwrap();
    let writer = sites.plant.writer::<Anomaly>("shared", &Qos::reliable()).unwrap();
    assert!(writer.wait_for_followers(TIMEOUT));
    for i in 0..20 {
        writer.write(&anomaly("p", f64::from(i))).unwrap();
        assert_eq!(take(&reader).score, f64::from(i));
    }
    // By then it has acknowledged what it has written.
    std::thread::sleep(Duration::from_secs(3));
    there.signal(libc::SIGKILL);
    until("the site is disconnected", || here.stats.sites.lock().is_empty());
    let stats = here.stats.clone();
    drop(here);
    assert_eq!(stats.unsent.load(Ordering::Relaxed), 0);
}

#[test]
fn samples_written_during_an_outage_arrive_afterwards() {
    let sites = Sites::new();
    let (link, bridges) = joined_over(256 << 20, everything(&sites));
    let (reader, writer) = news(&sites, &Qos::reliable());
    let write = |numbers: std::ops::Range<u32>| {
        numbers.for_each(|i| writer.write(&anomaly("news", f64::from(i))).unwrap());
    };
    let read = |numbers: std::ops::Range<u32>| {
        numbers.for_each(|i| assert_eq!(take(&reader).score, f64::from(i)));
    };
    write(0..100);
    read(0..100);
    for round in 1..4 {
        link.cut(true);
        write(100 * round..100 * round + 50);
        std::thread::sleep(Duration::from_millis(300));
        link.cut(false);
        write(100 * round + 50..100 * (round + 1));
        read(100 * round..100 * (round + 1));
    }
    assert_nothing_more(&writer, &[&reader]);
    assert_eq!(bridges[1].stats.missed.load(Ordering::Relaxed), 0);
}

/// The bridges detect a silent link after ten seconds.
#[test]
fn a_link_that_stalls_until_it_times_out_loses_nothing() {
    let sites = Sites::new();
    let (link, _bridges) = joined_over(256 << 20, everything(&sites));
    let (reader, writer) = news(&sites, &blocking());
    writer.write(&anomaly("news", 0.0)).unwrap();
    take(&reader);
    link.stall(true);
    // More than fits into the buffers of sockets.
    (1..100).for_each(|i| {
        writer.write(&Anomaly { score: f64::from(i), ..large("news", 64 << 10) }).unwrap();
    });
    std::thread::sleep(Duration::from_secs(12));
    link.stall(false);
    until("the stalled connection is closed", || link.breaks() > 0);
    (1..100).for_each(|i| assert_eq!(take(&reader).score, f64::from(i)));
    assert_nothing_more(&writer, &[&reader]);
}

#[test]
fn samples_lost_in_a_bridge_restart_are_counted() {
    let sites = Sites::new();
    let (link, [plant, exchange]) = joined_over(256 << 20, everything(&sites));
    let (reader, writer) = news(&sites, &Qos::reliable());
    writer.write(&anomaly("news", 0.0)).unwrap();
    take(&reader);
    drop(exchange);
    (1..=40).for_each(|i| writer.write(&anomaly("news", f64::from(i))).unwrap());
    let connect = vec![format!("tcp/127.0.0.1:{}", link.port())];
    let [_, options] = everything(&sites);
    let _exchange = Bridge::start(BridgeOptions { connect, ..options });
    let unsent = || plant.stats.unsent.load(Ordering::Relaxed);
    until("the loss is counted", || unsent() > 0);
    assert_eq!(unsent(), 40);
    writer.write(&anomaly("news", 41.0)).unwrap();
    assert_eq!(take(&reader).score, 41.0);
}

#[test]
fn topics_of_any_name_cross() {
    let sites = Sites::new();
    let _bridges = joined_over(256 << 20, everything(&sites));
    for topic in ["a//b/", "/x*y/$*/**", "what? #1 @50%", "@here/tank (2)"] {
        let reader = sites.exchange.reader::<Anomaly>(topic, &Qos::event()).unwrap();
        let writer = sites.plant.writer::<Anomaly>(topic, &Qos::event()).unwrap();
        writer.write(&anomaly(topic, 1.0)).unwrap();
        assert_eq!(take(&reader).point, topic);
    }
}
