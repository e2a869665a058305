//! Bridges between two sites with a DDS domain each, over zenoh: directly and through a router.
//!
//! The sites are the plant and the exchange, and their bridges run on threads of the test. The
//! samples are [`Anomaly`] values, whose `point` selects the instance and whose `score` serves as a
//! serial number. A sample "crosses" when it reaches the other site.

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tidewire_bridge::{BridgeOptions, BridgeStats, Hooks, Mode, Options, Status};
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Change, Participant, RawTopic, Reader, Transports, Writer, now_ns};
use tidewire_idl::{Encoding, InstanceState, TypeSupport};
use tidewire_qos::{DataRepresentation, History, Qos, Reliability, ResourceLimits};
use tidewire_skip::ChildProgram;
use tidewire_tests::{
    Child, Peer, SlowLink, StopOnDrop, TIMEOUT, free_port, participant, tidewire, until,
};
use tidewire_types::event::Anomaly;

/// A rate, in bytes a second, for tests that are not about bandwidth.
const FAST_LINK: u64 = 256 << 20;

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
        let (report_ready, ready) = std::sync::mpsc::channel();
        let thread = std::thread::spawn({
            let stop = stop.clone();
            let stats = stats.clone();
            move || {
                let types = tidewire_types::registry();
                let ready = || report_ready.send(()).unwrap();
                tidewire_bridge::run(&options, &types, &stop, &stats, ready).unwrap();
            }
        });
        ready.recv_timeout(TIMEOUT).expect("the bridge starts");
        Self { stop, stats, thread: Some(thread) }
    }

    /// The number of other sites that it is connected to.
    fn site_count(&self) -> usize {
        self.stats.sites.lock().len()
    }
}

impl Drop for Bridge {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.join().unwrap();
        }
    }
}

struct Bridges {
    plant: Bridge,
    exchange: Bridge,
}

/// The test's own participant in the domain of each site.
struct Sites {
    plant: Participant,
    exchange: Participant,
}

impl Sites {
    fn new() -> Self {
        let domains = [free_domain(), free_domain()];
        let plant = participant(domains[0], "plant/detector");
        let exchange = participant(domains[1], "exchange/detector");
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

fn connect_directly(sites: &Sites) -> Bridges {
    let endpoint = format!("tcp/127.0.0.1:{}", free_port());
    let plant =
        Bridge::start(BridgeOptions { listen: vec![endpoint.clone()], ..sites.options("plant") });
    let exchange =
        Bridge::start(BridgeOptions { connect: vec![endpoint], ..sites.options("exchange") });
    Bridges { plant, exchange }
}

fn anomaly(point: &str, score: f64) -> Anomaly {
    Anomaly { point: point.into(), topic: "vibration".into(), score, ..Anomaly::default() }
}

fn take(reader: &Reader<Anomaly>) -> Anomaly {
    reader.recv_timeout(TIMEOUT).unwrap().expect("a sample crosses").data
}

fn write_numbered(writer: &Writer<Anomaly>, numbers: std::ops::Range<u32>) {
    for number in numbers {
        writer.write(&anomaly("news", f64::from(number))).unwrap();
    }
}

#[track_caller]
fn assert_numbers_arrive(reader: &Reader<Anomaly>, numbers: std::ops::Range<u32>) {
    for number in numbers {
        assert_eq!(take(reader).score, f64::from(number));
    }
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
    let bridges = connect_directly(&sites);
    until("the bridges connect", || {
        bridges.plant.site_count() == 1 && bridges.exchange.site_count() == 1
    });
    let _follower = sites.exchange.follow_topics(&["shared*"], &[""; 0]).unwrap();

    let names = ["shared/a", "shared/b", "shared/c"];
    std::thread::scope(|scope| {
        for name in names {
            let plant = &sites.plant;
            let exchange = &sites.exchange;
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

/// Asserts that a sample of each site reaches the other once, and does not come back.
fn assert_crosses_both_ways(sites: &Sites) {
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
    let _bridges = connect_directly(&sites);
    assert_crosses_both_ways(&sites);
}

#[test]
fn clients_meet_at_a_router_and_survive_its_restart() {
    let sites = Sites::new();
    let endpoint = format!("tcp/127.0.0.1:{}", free_port());
    let start_router = |endpoint: &str| {
        let router = Child::spawn(Peer::python("router.py").arg(endpoint));
        router.event("ready", TIMEOUT);
        router
    };
    let first = start_router(&endpoint);
    let start_client = |site: &str| {
        Bridge::start(BridgeOptions {
            mode: Mode::Client,
            connect: vec![endpoint.clone()],
            ..sites.options(site)
        })
    };
    let _plant = start_client("plant");
    let _exchange = start_client("exchange");
    assert_crosses_both_ways(&sites);

    drop(first);
    let _second = start_router(&endpoint);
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

/// Writes four instances before the other site connects, and checks that it gets the last sample of
/// each.
fn connect_late(sites: &Sites, writer: &Writer<Anomaly>) -> (Reader<Anomaly>, Bridges) {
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
    (reader, Bridges { plant, exchange })
}

#[test]
fn a_late_site_gets_the_history_of_each_instance_and_disposes_cross() {
    let sites = Sites::new();
    let qos = Qos::event();
    let writer = sites.plant.writer::<Anomaly>("anomaly", &qos).unwrap();
    let (reader, _bridges) = connect_late(&sites, &writer);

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

    connect_late(&sites, &writer);
}

#[test]
fn a_denied_topic_is_not_forwarded() {
    let sites = Sites::new();
    let qos = Qos::event();
    let _bridges = connect_directly(&sites);
    let reader = |topic: &str| sites.exchange.reader::<Anomaly>(topic, &qos).unwrap();
    let writer = |topic: &str| sites.plant.writer::<Anomaly>(topic, &qos).unwrap();
    let open = reader("shared/open");
    let secret = reader("shared/secret");
    let other = reader("private");
    let writers = [writer("shared/secret"), writer("private"), writer("shared/open")];

    for writer in &writers {
        writer.write(&anomaly("plant/pump1", 1.0)).unwrap();
    }

    assert_eq!(take(&open).point, "plant/pump1");
    let [.., open_writer] = &writers;
    assert_nothing_more(open_writer, &[&open]);
    for (writer, reader) in writers.iter().zip([secret, other]) {
        assert_eq!(writer.matched_readers(), 0, "the bridge reads a topic that must not cross");
        assert!(reader.take().unwrap().is_none());
    }
    assert_eq!(Anomaly::TYPE_NAME, "tidewire::event::Anomaly");
}

#[test]
fn a_topic_crosses_in_each_representation() {
    let sites = Sites::new();
    let bridges = connect_directly(&sites);
    let raw = RawTopic::new("anomaly", Anomaly::TYPE_NAME, Anomaly::KEYED);
    let reader = sites.exchange.raw_reader(&raw, &Qos::event()).unwrap();
    let representations = [
        (DataRepresentation::Xcdr1, Encoding::XCDR1),
        (DataRepresentation::Xcdr2, Encoding::XCDR2),
    ];

    for (representation, encoding) in representations {
        let qos = Qos { data_representation: vec![representation], ..Qos::event() };
        let writer = sites.plant.raw_writer(&raw, &qos).unwrap();
        let mut payload = Vec::new();
        anomaly("plant/pump1", 1.0).encode(encoding, &mut payload);
        writer.write(&payload, now_ns(), None).unwrap();
        let there = reader.recv_timeout(TIMEOUT).unwrap().expect("a sample crosses");
        assert_eq!(there.payload, payload, "{encoding:?}");
    }
    assert_eq!(bridges.exchange.stats.refused.load(Ordering::Relaxed), 0);
}

/// Bridges all topics over a link limited to `rate` bytes a second.
fn connect_over_link(sites: &Sites, rate: u64) -> (SlowLink, Bridges) {
    let port = free_port();
    let endpoint = |port| vec![format!("tcp/127.0.0.1:{port}")];
    let plant =
        Bridge::start(BridgeOptions { listen: endpoint(port), ..allow_all_topics(sites, "plant") });
    let link = SlowLink::to(port, rate);
    let exchange = Bridge::start(BridgeOptions {
        connect: endpoint(link.port()),
        ..allow_all_topics(sites, "exchange")
    });
    until("the bridges connect", || plant.site_count() > 0 && exchange.site_count() > 0);
    (link, Bridges { plant, exchange })
}

fn allow_all_topics(sites: &Sites, site: &str) -> BridgeOptions {
    BridgeOptions { allow: vec!["*".into()], deny: Vec::new(), ..sites.options(site) }
}

/// An anomaly of so many bytes, which compress to no less than three quarters.
fn large_anomaly(point: &str, bytes: usize) -> Anomaly {
    let mut noise = vec![0_u8; bytes];
    rand::fill(&mut noise[..]);
    let model = noise.into_iter().map(|byte| char::from(b'0' + byte % 64)).collect();
    Anomaly { model, ..anomaly(point, 1.0) }
}

/// RELIABLE, with writes that block for as long as it takes.
fn blocking_qos() -> Qos {
    let max_blocking_time = tidewire_qos::Duration::INFINITE;
    Qos { reliability: Reliability::Reliable { max_blocking_time }, ..Qos::reliable() }
}

/// A writer of `news` at the plant that has matched the bridge, and a reader at the exchange.
fn news_endpoints(sites: &Sites, qos: &Qos) -> (Reader<Anomaly>, Writer<Anomaly>) {
    let reader = sites.exchange.reader("news", &Qos::reliable()).unwrap();
    let writer = sites.plant.writer("news", qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    (reader, writer)
}

/// The transfer takes longer than zenoh's default query timeout, and than its timeout for a
/// congested link.
#[test]
fn a_late_joiner_on_a_slow_link_gets_the_last_sample_of_every_instance() {
    const INSTANCES: usize = 6000;
    let sites = Sites::new();
    let state = Qos { history: History::KeepLast(1), ..Qos::event() };
    let state = Qos { resource_limits: ResourceLimits::UNLIMITED, ..state };
    let writer = sites.plant.writer::<Anomaly>("state", &state).unwrap();
    for i in 0..INSTANCES {
        writer.write(&large_anomaly(&format!("p{i}"), 8 << 10)).unwrap();
    }
    let reader = sites.exchange.reader::<Anomaly>("state", &state).unwrap();
    let live = sites.exchange.reader::<Anomaly>("live", &Qos::reliable()).unwrap();
    let live_writer = sites.plant.writer::<Anomaly>("live", &Qos::reliable()).unwrap();

    // While the history arrives, another topic gets a live sample now and then.
    let (link, bridges) = connect_over_link(&sites, 4 << 20);
    let mut points = HashSet::new();
    let mut sent = 0;
    let mut received = 0;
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
    assert!(link.carried() > INSTANCES as u64 * (6 << 10));
    assert_eq!(link.breaks(), 0, "the link was lost on the way");
    assert_eq!(bridges.exchange.stats.missed.load(Ordering::Relaxed), 0);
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
    const HELD_SAMPLES: u32 = 60_000;
    let sites = Sites::new();
    let (_link, bridges) = connect_over_link(&sites, FAST_LINK);
    let mut remote_reader = program.command();
    let remote_reader = Child::spawn(
        remote_reader.env("TIDEWIRE_TEST_STOPPED", sites.exchange.domain().to_string()),
    );
    remote_reader.event("ready", TIMEOUT);

    let held = sites.plant.writer::<Anomaly>("held", &blocking_qos()).unwrap();
    let free = sites.plant.writer::<Anomaly>("free", &blocking_qos()).unwrap();
    let reader = sites.exchange.reader::<Anomaly>("free", &Qos::reliable()).unwrap();
    held.wait_for_readers(1, TIMEOUT).unwrap();
    free.wait_for_readers(1, TIMEOUT).unwrap();
    held.write(&anomaly("first", 0.0)).unwrap();
    until("the topic crosses", || bridges.exchange.stats.written.lock().contains_key("held"));

    remote_reader.signal(libc::SIGSTOP);
    std::thread::scope(|scope| {
        let writing = scope.spawn(|| {
            for i in 1..HELD_SAMPLES {
                let point = if i + 1 == HELD_SAMPLES { "last" } else { "next" };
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
        remote_reader.signal(libc::SIGCONT);
    });

    assert_eq!(remote_reader.event("done", TIMEOUT)["count"], HELD_SAMPLES - 1);
}

/// Runs a bridge that keeps its newest status in `status`, until `stop` is set.
fn run_with_status(options: &BridgeOptions, stop: &AtomicBool, status: &Mutex<Status>) {
    let keep = |newest: &Status| *status.lock().unwrap() = newest.clone();
    let mut hooks = Hooks::default();
    hooks.told = Some(&keep);
    let types = tidewire_types::registry();
    tidewire_bridge::run_with(options, &Options::in_memory(), &types, stop, hooks).unwrap();
}

#[test]
fn samples_delivered_by_a_killed_bridge_are_not_counted_as_lost() {
    let sites = Sites::new();
    let endpoint = format!("tcp/127.0.0.1:{}", free_port());
    let plant = BridgeOptions { listen: vec![endpoint.clone()], ..sites.options("plant") };
    let stop = AtomicBool::new(false);
    let status = Mutex::new(Status::default());
    let is_connected = || status.lock().unwrap().sites.iter().any(|site| site.joined);

    std::thread::scope(|scope| {
        let _stop_plant = StopOnDrop(&stop);
        scope.spawn(|| run_with_status(&plant, &stop, &status));
        let domain = sites.exchange.domain().to_string();
        let args = ["bridge", "--site", "exchange", "--domain", &domain, "--connect", &endpoint];
        let exchange = Child::spawn(&mut tidewire(&args));
        until("the bridges connect", is_connected);

        let reader = sites.exchange.reader::<Anomaly>("shared", &Qos::reliable()).unwrap();
        let writer = sites.plant.writer::<Anomaly>("shared", &Qos::reliable()).unwrap();
        assert!(writer.wait_for_followers(TIMEOUT));
        for i in 0..20 {
            writer.write(&anomaly("p", f64::from(i))).unwrap();
            assert_eq!(take(&reader).score, f64::from(i));
        }

        let delivered_at = now_ns();
        until("the exchange acknowledges what it has written", || {
            let status = status.lock().unwrap();
            status.time > delivered_at && status.sites[0].behind.samples == 0
        });
        exchange.signal(libc::SIGKILL);
        until("the site is disconnected", || !is_connected());
    });

    let flows = status.into_inner().unwrap().topics;
    assert!(flows.iter().any(|flow| flow.topic == "shared"), "{flows:?}");
    assert!(flows.iter().all(|flow| flow.dropped.is_empty()), "{flows:?}");
}

#[test]
fn samples_written_during_an_outage_arrive_afterwards() {
    let sites = Sites::new();
    let (link, bridges) = connect_over_link(&sites, FAST_LINK);
    let (reader, writer) = news_endpoints(&sites, &Qos::reliable());
    write_numbered(&writer, 0..100);
    assert_numbers_arrive(&reader, 0..100);

    for round in 1..4 {
        let first = 100 * round;
        link.cut(true);
        write_numbered(&writer, first..first + 50);
        std::thread::sleep(Duration::from_millis(300));
        link.cut(false);
        write_numbered(&writer, first + 50..first + 100);
        assert_numbers_arrive(&reader, first..first + 100);
    }

    assert_nothing_more(&writer, &[&reader]);
    assert_eq!(bridges.exchange.stats.missed.load(Ordering::Relaxed), 0);
}

/// The bridges detect a silent link after ten seconds.
#[test]
fn a_link_that_stalls_until_it_times_out_loses_nothing() {
    let sites = Sites::new();
    let (link, _bridges) = connect_over_link(&sites, FAST_LINK);
    let (reader, writer) = news_endpoints(&sites, &blocking_qos());
    writer.write(&anomaly("news", 0.0)).unwrap();
    take(&reader);

    link.stall(true);
    // More than fits into the buffers of sockets.
    for i in 1..100 {
        writer.write(&Anomaly { score: f64::from(i), ..large_anomaly("news", 64 << 10) }).unwrap();
    }
    std::thread::sleep(Duration::from_secs(12));
    link.stall(false);

    until("the stalled connection is closed", || link.breaks() > 0);
    assert_numbers_arrive(&reader, 1..100);
    assert_nothing_more(&writer, &[&reader]);
}

#[test]
fn samples_lost_in_a_bridge_restart_are_counted() {
    let sites = Sites::new();
    let (link, Bridges { plant, exchange }) = connect_over_link(&sites, FAST_LINK);
    let (reader, writer) = news_endpoints(&sites, &Qos::reliable());
    writer.write(&anomaly("news", 0.0)).unwrap();
    take(&reader);

    drop(exchange);
    for i in 1..=40 {
        writer.write(&anomaly("news", f64::from(i))).unwrap();
    }
    let connect = vec![format!("tcp/127.0.0.1:{}", link.port())];
    let options = allow_all_topics(&sites, "exchange");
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
    let _bridges = connect_over_link(&sites, FAST_LINK);

    for topic in ["a//b/", "/x*y/$*/**", "what? #1 @50%", "@here/tank (2)"] {
        let reader = sites.exchange.reader::<Anomaly>(topic, &Qos::event()).unwrap();
        let writer = sites.plant.writer::<Anomaly>(topic, &Qos::event()).unwrap();
        writer.write(&anomaly(topic, 1.0)).unwrap();
        assert_eq!(take(&reader).point, topic);
    }
}
