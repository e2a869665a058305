//! Durable (store-and-forward) bridges as processes: outages, kills, chains, limits, TLS.
//!
//! Each [`Site`] has its own DDS domain, and a bridge whose log on disk keeps the samples until its
//! neighbours have them. Usually the site `mine` writes numbered samples and `office` reads them.
//!
//! `TIDEWIRE_SITES_KILLS=200` kills them more often.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rand::Rng;
use serde_json::{Value, json};
use tidewire_bridge::Tls;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, RawReader, RawTopic, RawWriter, Writer, now_ns};
use tidewire_idl::{InstanceState, Sample, TypeSupport};
use tidewire_qos::{Durability, History, Qos, ResourceLimits};
use tidewire_store::StoreReader;
use tidewire_tests::{
    Child, Impairment, Mesh, Namespace, SlowLink, SmallDisk, StopOnDrop, TIMEOUT, binary, cli,
    free_port, poll, recorded, retry_write, text, until, write_patiently,
};
use tidewire_types::sensor::Temperature;

/// The sizes of payloads in bytes. The smallest has only the CDR header and the number.
const TINY: usize = 8;
const KILOBYTE: usize = 1000;

/// A bus, and a bridge on it that can be started again and again.
struct Site<'a> {
    name: &'static str,
    host: Option<&'a Namespace>,
    bus: Participant,
    dir: tempfile::TempDir,
    options: Vec<String>,
    bridge: Option<Child>,
}

impl<'a> Site<'a> {
    /// Prepares a site on this host or in a network namespace, without starting its bridge.
    fn on(host: Option<&'a Namespace>, name: &'static str, options: &str) -> Self {
        let builder = Participant::builder().domain(free_domain()).name(format!("{name}/driver"));
        let bus = match host {
            Some(host) => host.enter(|| builder.loopback_only().build()),
            None => builder.build(),
        };
        let options = options.split_whitespace().map(str::to_owned).collect();
        Self {
            name,
            host,
            bus: bus.unwrap(),
            dir: tempfile::tempdir().unwrap(),
            options,
            bridge: None,
        }
    }

    fn started(name: &'static str, options: &str) -> Self {
        let mut site = Self::on(None, name, options);
        site.start();
        site
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command =
            self.host.map_or_else(|| Command::new(binary()), |host| host.command(binary()));
        command.args(words).args(["--json", "--domain", &self.bus.domain().to_string()]);
        command.current_dir(&self.dir);
        command
    }

    /// Starts the bridge, and waits for its first status.
    fn start(&mut self) {
        let started = now_ns();
        let mut command = self.command(&["bridge", "--site", self.name, "--durable", "log"]);
        self.bridge = Some(Child::spawn(command.args(&self.options)));
        until("the bridge runs", || self.status()["time"].as_i64() > Some(started));
    }

    fn stop_with(&mut self, signal: i32) {
        let mut bridge = self.bridge.take().unwrap();
        bridge.signal(signal);
        assert_eq!(bridge.wait(TIMEOUT).success(), signal != libc::SIGKILL);
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn status(&self) -> Value {
        serde_json::from_str(&cli(&["bridge", "status", text(&self.path("log")), "--json"]).out)
            .unwrap_or_default()
    }

    /// What the bridge's status says about its first neighbour.
    fn neighbour(&self) -> Value {
        self.status()["sites"][0].clone()
    }

    fn topic_status(&self, topic: &str) -> Value {
        let flows = self.status()["topics"].as_array().cloned().unwrap_or_default();
        flows.into_iter().find(|flow| flow["topic"] == topic).unwrap_or_default()
    }

    fn writer(&self, topic: &str, qos: &Qos) -> RawWriter {
        let writer = self.bus.raw_writer(&blob_topic(topic), qos).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        writer
    }

    fn reader(&self, topic: &str) -> RawReader {
        self.bus.raw_reader(&blob_topic(topic), &Qos::reliable()).unwrap()
    }

    /// How many samples of these topics its log has, at one time.
    fn logged<const N: usize>(&self, topics: [&str; N]) -> [u64; N] {
        let flows = self.status()["topics"].as_array().cloned().unwrap_or_default();
        topics.map(|topic| {
            flows
                .iter()
                .find(|flow| flow["topic"] == topic)
                .map_or(0, |flow| flow["samples"].as_u64().unwrap())
        })
    }

    /// Waits until its log has this many samples of a topic.
    fn await_logged(&self, topic: &str, samples: u32) {
        until("the log has them", || self.topic_status(topic)["samples"] == samples);
    }
}

fn blob_topic(topic: &str) -> RawTopic {
    RawTopic::new(topic, "Blob", false)
}

/// Writes a sample of `size` bytes for each number. The padding compresses well.
fn write(writer: &RawWriter, numbers: impl IntoIterator<Item = u32>, size: usize) {
    for number in numbers {
        let mut payload = [[0, 1, 0, 0], number.to_le_bytes()].concat();
        payload.resize(size, 7);
        write_patiently(writer, &payload);
    }
}

/// Like [`write`], for samples that have to take their full size on the link.
fn write_noise(writer: &RawWriter, numbers: impl IntoIterator<Item = u32>, size: usize) {
    for number in numbers {
        let mut payload = [[0, 1, 0, 0], number.to_le_bytes()].concat();
        payload.resize(size, 0);
        rand::fill(&mut payload[8..]);
        write_patiently(writer, &payload);
    }
}

fn number(sample: &Sample) -> u32 {
    u32::from_le_bytes(sample.payload[4..8].try_into().unwrap())
}

fn take(reader: &RawReader) -> Sample {
    reader.recv_timeout(TIMEOUT).unwrap().expect("a sample crosses")
}

/// Asserts that exactly these numbers arrive on a topic that keeps its order. A later sample of
/// `writer` shows that no more follow.
fn assert_arrive_in_order(reader: &RawReader, writer: &RawWriter, numbers: std::ops::Range<u32>) {
    for expected in numbers {
        assert_eq!(number(&take(reader)), expected);
    }
    write(writer, [u32::MAX], TINY);
    assert_eq!(number(&take(reader)), u32::MAX, "one too many");
}

/// The numbers of the next `count` samples. Asserts that no more follow.
///
/// A later sample could not show that: it overtakes a backlog, and is not ordered with the samples
/// of other writers.
fn take_exactly(reader: &RawReader, count: usize) -> Vec<u32> {
    let all = (0..count).map(|_| number(&take(reader))).collect();
    assert_eq!(reader.recv_timeout(Duration::from_millis(500)).unwrap(), None, "one too many");
    all
}

/// Starts a mine and an office with these options, joined by a link of `rate` bytes a second.
fn start_linked_sites(
    rate: u64,
    mine: &str,
    office: &str,
) -> (Site<'static>, Site<'static>, SlowLink) {
    let port = free_port();
    let office = Site::started("office", &format!("--listen tcp/127.0.0.1:{port} {office}"));
    let link = SlowLink::to(port, rate);
    let mine = Site::started("mine", &format!("--connect tcp/127.0.0.1:{} {mine}", link.port()));
    until("the sites are joined", || mine.neighbour()["joined"] == true);
    (mine, office, link)
}

fn cut_link(link: &SlowLink, mine: &Site<'_>) {
    link.cut(true);
    until("the link is down", || mine.neighbour()["joined"] == false);
}

/// The samples of a topic by writer and sequence number, without their reception times.
fn recorded_samples(recording: &Path, topic: &str) -> Vec<Sample> {
    let read = StoreReader::open(recording)
        .and_then(|reader| reader.merged_at(&[topic], None, None, None));
    let mut samples: Vec<Sample> = read.into_iter().flatten().map(|row| row.unwrap().1).collect();
    for sample in &mut samples {
        sample.info.reception_time = 0;
    }
    samples.sort_by_key(|sample| (sample.info.writer.0, sample.info.sequence));
    samples
}

/// Makes the same changes with each writer, of which every tenth is a dispose. Returns their
/// number.
fn write_until_stopped(
    writers: &[Writer<Temperature>],
    pause: Duration,
    stop: &AtomicBool,
) -> usize {
    let started = Instant::now();
    let mut count = 0_usize;
    while !stop.load(Ordering::Relaxed) && started.elapsed() < 60 * TIMEOUT {
        let value = Temperature { point: format!("pump{}", count % 3), celsius: count as f64 };
        for writer in writers {
            retry_write(TIMEOUT, || {
                if count % 10 == 9 { writer.dispose(&value) } else { writer.write(&value) }
            });
        }
        sleep(pause);
        count += 1;
    }
    count
}

/// Waits until the backlog of `from` has crossed, and compares the recordings of its topic.
fn assert_all_crossed(from: &Site<'_>, to: &Site<'_>, written: usize) {
    let started = Instant::now();
    let is_done =
        || from.neighbour()["joined"] == true && from.neighbour()["behind"]["samples"] == 0;
    while recorded_samples(&to.path("both"), from.name).len() < written || !is_done() {
        assert!(
            started.elapsed() < 6 * TIMEOUT,
            "of {written}: {:#}\n{:#}",
            from.status(),
            to.status()
        );
        sleep(Duration::from_millis(500));
    }

    let own = recorded_samples(&from.path("own"), from.name);
    let crossed = recorded_samples(&to.path("both"), from.name);
    assert_eq!(own.len(), written);
    assert_eq!(crossed.len(), written);
    assert_eq!(own.iter().zip(&crossed).find(|(own, crossed)| own != crossed), None);
    assert_eq!(
        own.iter().filter(|sample| sample.info.state == InstanceState::Disposed).count(),
        written / 10
    );
    assert_eq!(
        recorded_samples(&from.path("both"), from.name).len(),
        written,
        "nothing comes back"
    );
}

/// Each site writes a topic with its own name while `faults` happen. A recorder stores that in the
/// site's folder `own`, and each bridge records both topics in `both`. They must agree in the end.
fn assert_recordings_equal_after(
    mut sites: [Site<'_>; 2],
    pause: Duration,
    faults: impl FnOnce(&mut [Site<'_>; 2]),
) {
    let _recorders =
        sites.each_ref().map(|site| Child::spawn(&mut site.command(&["record", "-o", "own"])));
    let writers = sites
        .each_ref()
        .map(|site| site.bus.writer::<Temperature>(site.name, &Qos::reliable()).unwrap());
    for (site, writer) in sites.iter_mut().zip(&writers) {
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        site.options.extend(["--fill-from", "own", "--record", "both"].map(str::to_owned));
        site.start();
    }

    let stop = AtomicBool::new(false);
    let written = std::thread::scope(|scope| {
        let writing = scope.spawn(|| write_until_stopped(&writers, pause, &stop));
        let stop_writer = StopOnDrop(&stop);
        faults(&mut sites);
        drop(stop_writer);
        writing.join().unwrap()
    });

    assert_all_crossed(&sites[0], &sites[1], written);
    assert_all_crossed(&sites[1], &sites[0], written);
}

#[test]
fn recordings_are_equal_after_an_outage_and_kills_over_a_bad_link() {
    let impairment = Impairment { loss: 5.0, delay: 300.0, ..Impairment::default() };
    let Some(mesh) = Mesh::of(2, impairment) else { return };
    let office = format!("tcp/{}:7447", Mesh::address(1));
    let sites = [
        Site::on(Some(&mesh.hosts[0]), "mine", &format!("--connect {office}")),
        Site::on(Some(&mesh.hosts[1]), "office", &format!("--listen {office}")),
    ];

    assert_recordings_equal_after(sites, Duration::from_millis(40), |[mine, office]| {
        let wait = |what: &str, done: &dyn Fn() -> bool| {
            poll(6 * TIMEOUT, Duration::from_millis(200), what, || done().then_some(()));
        };
        let arrived =
            |office: &Site<'_>| office.topic_status("mine")["samples"].as_u64().unwrap_or(0);
        wait("samples cross", &|| arrived(office) > 0);

        // Packets are dropped silently.
        let cut = |is_cut| {
            mesh.cut(0, 1, is_cut);
            mesh.cut(1, 0, is_cut);
        };
        cut(true);
        wait("the outage is detected", &|| mine.neighbour()["joined"] == false);
        for (site, signal) in [(&mut *mine, libc::SIGKILL), (&mut *office, libc::SIGTERM)] {
            site.stop_with(signal);
            sleep(Duration::from_secs(1));
            site.start();
        }

        let before = arrived(office);
        cut(false);
        wait("it catches up", &|| arrived(office) > before);
        for (site, signal) in [(office, libc::SIGKILL), (mine, libc::SIGTERM)] {
            site.stop_with(signal);
            site.start();
        }
    });
}

#[test]
fn recordings_are_equal_whenever_bridges_are_killed() {
    let kills = std::env::var("TIDEWIRE_SITES_KILLS").map_or(10, |kills| kills.parse().unwrap());
    let port = free_port();
    let link = SlowLink::to(port, 1 << 20);
    let sites = [
        Site::on(None, "mine", &format!("--connect tcp/127.0.0.1:{}", link.port())),
        Site::on(None, "office", &format!("--listen tcp/127.0.0.1:{port}")),
    ];

    assert_recordings_equal_after(sites, Duration::from_millis(1), |sites| {
        let mut rng = rand::rng();
        for _ in 0..kills {
            sleep(Duration::from_millis(rng.random_range(0..3000)));
            link.cut(rng.random_bool(0.2));
            let site = &mut sites[rng.random_range(0..2)];
            site.stop_with(libc::SIGKILL);
            site.start();
        }
        link.cut(false);
    });
}

#[test]
fn after_an_outage_live_samples_go_first_and_old_ones_follow_in_their_order() {
    /// The number of the sample that is written after the outage.
    const LIVE: u32 = 1000;
    let (mut mine, office, link) =
        start_linked_sites(100_000, "--in-order orders --live-only video", "");
    let topics = ["level", "orders", "video"];
    let readers = topics.map(|topic| office.reader(topic));
    let writers = topics.map(|topic| mine.writer(topic, &Qos::reliable()));
    let [level_reader, orders_reader, video_reader] = &readers;

    // Two topics build up a backlog, and the live-only one is dropped.
    cut_link(&link, &mine);
    let started = now_ns();
    for writer in &writers {
        write(writer, 0..300, KILOBYTE);
    }
    until("the backlog is reported", || mine.neighbour()["behind"]["samples"] == 600);
    let status = mine.neighbour();
    let why = "the link is down, or its bridge is not running";
    assert!(status["behind"]["since"].as_i64() > Some(started) && status["why"] == why, "{status}");
    assert!((600_000..700_000).contains(&status["behind"]["bytes"].as_u64().unwrap()), "{status}");
    until("the drops are reported", || mine.topic_status("video")["dropped"][0]["samples"] == 300);
    let shown = cli(&["bridge", "status", text(&mine.path("log"))]).succeeds().out;
    assert!(["office", "600", "orders", why].iter().all(|words| shown.contains(words)), "{shown}");

    // The backlog survives a crash.
    mine.stop_with(libc::SIGKILL);
    assert_eq!(mine.status()["running"], false);
    mine.start();
    for writer in &writers {
        writer.wait_for_readers(1, TIMEOUT).unwrap();
    }

    link.cut(false);
    assert_eq!(number(&take(level_reader)), 0);
    // The link holds the rest back, however slow this test is.
    link.stall(true);
    for writer in &writers {
        write(writer, [LIVE], KILOBYTE);
    }
    for topic in &topics {
        mine.await_logged(topic, 301);
    }
    link.stall(false);

    let mut level = take_exactly(level_reader, 300);
    assert_ne!(level.last(), Some(&LIVE), "it has waited");
    level.retain(|number| *number != LIVE);
    assert!(level.into_iter().eq(1..300));
    assert!(take_exactly(orders_reader, 301).into_iter().eq((0..300).chain([LIVE])));
    assert_eq!(take_exactly(video_reader, 1), [LIVE]);
    until("nothing is left", || {
        mine.neighbour()["behind"]["samples"] == 0 && mine.neighbour()["why"].is_null()
    });
}

#[test]
fn under_a_limit_the_higher_priority_goes_first_and_compressed_topics_take_little() {
    let options = "--bandwidth 800kbit --priority alarm=5 --priority bulk=-1 --compress bulk";
    let (mine, office, link) = start_linked_sites(10 << 20, options, "");
    let topics = ["bulk", "level", "alarm"];
    let readers = topics.map(|topic| office.reader(topic));
    let writers = topics.map(|topic| mine.writer(topic, &Qos::reliable()));
    cut_link(&link, &mine);
    let [bulk_writer, level_writer, alarm_writer] = &writers;
    write(bulk_writer, 0..200, 50_000);
    write_noise(level_writer, 0..200, KILOBYTE);
    write_noise(alarm_writer, 0..200, KILOBYTE);
    for topic in &topics {
        mine.await_logged(topic, 200);
    }

    let before = link.carried();
    link.cut(false);

    until("all has crossed", || {
        let [bulk, level, alarm] = office.logged(topics);
        // A batch of each topic may be in flight when a count is read.
        assert!(
            (level < 50 || alarm > 150) && (bulk < 50 || level > 150),
            "{bulk} {level} {alarm}"
        );
        bulk == 200
    });
    for reader in &readers {
        assert!(take_exactly(reader, 200).into_iter().eq(0..200));
    }
    assert!(link.carried() - before < 500_000, "of 10 MB: {}", link.carried() - before);
}

#[test]
fn samples_pass_a_chain_and_a_ring_once_with_their_type_and_qos() {
    // north - mine - office - south - north: two ways lead from the mine to the south.
    let ports = [free_port(), free_port()];
    let connect =
        format!("--connect tcp/127.0.0.1:{} --connect tcp/127.0.0.1:{}", ports[0], ports[1]);
    let types = tempfile::tempdir().unwrap();
    std::fs::write(types.path().join("blob.idl"), "struct Blob { unsigned long count; };").unwrap();
    let mine = Site::started(
        "mine",
        &format!("{connect} --sites north office --types {}", text(types.path())),
    );
    let mut south = Site::started("south", &format!("{connect} --record both --deny secret"));
    let between = [("north", ports[0]), ("office", ports[1])];
    let between = between.map(|(name, port)| {
        Site::started(name, &format!("--listen tcp/127.0.0.1:{port} --sites south"))
    });

    let readers = [&mine, &between[0], &between[1], &south].map(|site| site.reader("level"));
    let state = Qos {
        history: History::KeepLast(2),
        deadline: tidewire_qos::Duration::from_secs(77),
        ..Qos::event()
    };
    let writers = [("level", Qos::reliable()), ("state", state), ("secret", Qos::reliable())];
    let writers = writers.map(|(topic, qos)| mine.writer(topic, &qos));
    writers[0].wait_for_readers(2, TIMEOUT).unwrap();

    for writer in &writers {
        write(writer, 0..100, TINY);
    }

    for reader in &readers {
        let mut all = take_exactly(reader, 100);
        all.sort_unstable();
        assert!(all.into_iter().eq(0..100));
    }

    between[0].await_logged("secret", 100);
    until("the last state has come", || {
        recorded_samples(&south.path("both"), "state").last().map(number) == Some(99)
    });
    assert_eq!(south.topic_status("secret"), Value::Null);
    assert_eq!(
        mine.status()["sites"].as_array().unwrap().len(),
        2,
        "it talks to its neighbours alone"
    );

    // After a crash the bridge still offers the last state, with its writer's QoS.
    south.stop_with(libc::SIGKILL);
    south.start();
    let late = Qos { durability: Durability::TransientLocal, ..Qos::reliable() };
    let reader = south.bus.raw_reader(&blob_topic("state"), &late).unwrap();
    assert_eq!(take_exactly(&reader, 1), [99]);
    let topics = south.bus.topics();
    let offered = &topics.iter().find(|topic| topic.name == "state").unwrap().writers;
    assert!(
        offered.iter().any(|writer| writer.qos.deadline == tidewire_qos::Duration::from_secs(77))
    );

    // Only the mine was given the type that has the field `count`.
    let sent: Value =
        (0..100).map(|count| json!({"count": count, "point": "mine/driver"})).collect();
    assert_eq!(recorded::columns(&south.path("both"), "level", &["count", "point"]), sent);
}

#[test]
fn a_full_reader_blocks_neither_another_topic_nor_the_writers() {
    let (mine, office, _link) = start_linked_sites(100 << 20, "--in-order held free", "");
    let one = ResourceLimits { max_samples: Some(1), ..ResourceLimits::default() };
    let full = Qos { history: History::KeepAll, resource_limits: one, ..Qos::reliable() };
    let held = office.bus.raw_reader(&blob_topic("held"), &full).unwrap();
    let free = office.reader("free");

    write(&mine.writer("held", &Qos::reliable()), 0..6000, 4000);
    office.await_logged("held", 6000);
    let writer = mine.writer("free", &Qos::reliable());
    write(&writer, 0..100, TINY);

    assert_arrive_in_order(&free, &writer, 0..100);
    until("the reader is named", || {
        office.topic_status("held")["why"].as_str().is_some_and(|why| why.contains("reader"))
    });

    assert!(take_exactly(&held, 6000).into_iter().eq(0..6000));
    until("the logs shrink", || {
        [&mine, &office].iter().all(|site| site.status()["log_bytes"].as_u64() < Some(9 << 20))
    });
}

#[test]
fn a_rate_limit_downsamples_each_instance_and_keeps_its_last_value() {
    let (mine, office, _link) = start_linked_sites(1 << 20, "--rate heat=0.5", "");
    let raw = RawTopic::new("heat", Temperature::TYPE_NAME, true);
    let reader = office.bus.raw_reader(&raw, &Qos::reliable()).unwrap();
    let writer = mine.bus.writer::<Temperature>("heat", &Qos::reliable()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    for count in 0..1000 {
        retry_write(TIMEOUT, || {
            writer
                .write(&Temperature { point: format!("pump{}", count % 2), celsius: count.into() })
        });
    }

    let mut values = Vec::new();
    while !(values.contains(&998.0) && values.contains(&999.0)) {
        values.push(Temperature::decode(&take(&reader).payload).unwrap().celsius);
    }
    assert!(values.len() < 100 && values[..2] == [0.0, 1.0], "{values:?}");
    until("all are counted", || mine.topic_status("heat")["thinned"] == 1000 - values.len());
}

#[test]
fn a_full_log_drops_the_oldest_of_the_lowest_priority_and_reports_it() {
    let port = free_port();
    let options = format!(
        "--connect tcp/127.0.0.1:{port} --max-size 2MB --priority alarm=1 --sites office ship"
    );
    let mine = Site::started("mine", &options);

    for (topic, count) in [("alarm", 500), ("level", 5000)] {
        let writer = mine.writer(topic, &Qos::reliable());
        write(&writer, 0..count, KILOBYTE);
        mine.await_logged(topic, count);
    }
    until("it is small again", || mine.status()["log_bytes"].as_u64() <= Some(2_000_000));
    assert_eq!(mine.neighbour()["why"], "it has never been reached");
    let dropped = mine.topic_status("level")["dropped"][0]["samples"].as_u64().unwrap() as u32;

    // The office gets every alarm, and the newest levels.
    let mut office = Site::on(None, "office", &format!("--listen tcp/127.0.0.1:{port}"));
    let readers = ["alarm", "level"].map(|topic| office.reader(topic));
    office.start();
    assert!(take_exactly(&readers[0], 500).into_iter().eq(0..500));
    assert!(take_exactly(&readers[1], 5000 - dropped as usize).into_iter().eq(dropped..5000));

    // The log still keeps its samples for the ship, which has never connected.
    let log = mine.path("log");
    cli(&["bridge", "forget", "office", text(&log)]).fails_with(1, &["is connected"]);
    cli(&["bridge", "forget", "boat", text(&log)]).fails_with(1, &["no site `boat`", "`ship`"]);
    cli(&["bridge", "forget", "ship", text(&log)]).succeeds();
    until("nothing waits for it", || mine.status()["log_bytes"].as_u64() < Some(1_200_000));
}

/// The link needs five seconds for what is written at once, and the log has room for a third of it.
#[test]
fn a_link_that_is_merely_slow_keeps_the_order_and_loses_nothing() {
    let port = free_port();
    let office = Site::started("office", &format!("--listen tcp/127.0.0.1:{port}"));
    let reader = office.reader("level");
    let options = format!("--connect tcp/127.0.0.1:{port} --bandwidth 10Mbit --max-size 2MB");
    let mine = Site::started("mine", &options);
    until("the sites are linked", || mine.neighbour()["joined"] == true);
    let writer = mine.writer("level", &Qos::reliable());

    std::thread::scope(|scope| {
        scope.spawn(|| write_noise(&writer, 0..6000, KILOBYTE));
        assert_arrive_in_order(&reader, &writer, 0..6000);
    });
    assert!(mine.topic_status("level")["dropped"][0].is_null(), "{}", mine.topic_status("level"));
}

#[test]
fn a_bridge_starts_on_a_full_disk_and_frees_space() {
    let Some(disk) = SmallDisk::mount(16) else { return };
    let port = free_port();
    let mut mine = Site::on(None, "mine", &format!("--connect tcp/127.0.0.1:{port}"));
    std::os::unix::fs::symlink(disk.path(), mine.path("log")).unwrap();
    mine.start();
    let writer = mine.writer("level", &Qos::reliable());
    write(&writer, 0..3000, KILOBYTE);
    mine.await_logged("level", 3000);

    mine.stop_with(libc::SIGKILL);
    disk.fill();
    mine.start();
    until("the loss is reported", || mine.topic_status("level")["dropped"][0]["samples"] == 3000);

    let mut office = Site::on(None, "office", &format!("--listen tcp/127.0.0.1:{port}"));
    let reader = office.reader("level");
    office.start();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    write(&writer, [5000], TINY);
    assert_eq!(take_exactly(&reader, 1), [5000]);
}

#[test]
fn a_recording_outlives_its_bridges_log_and_a_bridge_does_not() {
    let (mine, mut office, _link) = start_linked_sites(1 << 20, "", "--record both");
    let writer = mine.writer("level", &Qos::reliable());
    write(&writer, 0..100, TINY);
    until("it is recorded", || recorded_samples(&office.path("both"), "level").len() == 100);

    // The bridge ends when its log disappears.
    std::fs::rename(office.path("log"), office.path("gone")).unwrap();
    assert_eq!(office.bridge.take().unwrap().wait(TIMEOUT).code(), Some(1));

    // With a new log it continues the recording, without duplicates.
    write(&writer, [100], TINY);
    office.start();
    until("the rest is", || {
        recorded_samples(&office.path("both"), "level").last().map(number) == Some(100)
    });
    until("all has come", || mine.neighbour()["behind"]["samples"] == 0);
    office.stop_with(libc::SIGTERM);
    assert!(recorded_samples(&office.path("both"), "level").iter().map(number).eq(0..101));
}

/// Writes `NAME.key` and `NAME.pem`. Without an `authority` the certificate is that of a new one.
fn make_certificate(dir: &Path, name: &str, authority: Option<&str>) {
    let new = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
    let mut args = format!("{new} -subj /CN={name} -keyout {name}.key -out {name}.pem");
    if let Some(ca) = authority {
        args += &format!(" -CA {ca}.pem -CAkey {ca}.key");
        args += " -addext basicConstraints=CA:false -addext subjectAltName=IP:127.0.0.1";
    }
    let done = Command::new("openssl").args(args.split(' ')).current_dir(dir).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}

#[test]
fn only_sites_with_a_certificate_of_the_authority_are_joined() {
    let keys = tempfile::tempdir().unwrap();
    make_certificate(keys.path(), "ca", None);
    make_certificate(keys.path(), "other", None);
    make_certificate(keys.path(), "office", Some("ca"));
    make_certificate(keys.path(), "mine", Some("ca"));
    make_certificate(keys.path(), "stranger", Some("other"));

    let port = free_port();
    let key_dir = text(keys.path());
    let start = |name, side: &str, ca: &str| {
        let files = format!(
            "--tls-ca {key_dir}/{ca}.pem --tls-cert {key_dir}/{name}.pem \
             --tls-key {key_dir}/{name}.key"
        );
        Site::started(name, &format!("--{side} tls/127.0.0.1:{port} {files}"))
    };
    let office = start("office", "listen", "ca");
    // It trusts the office's certificate, but the office does not trust its own.
    let stranger = start("stranger", "connect", "ca");
    let plain = Site::started("plain", &format!("--connect tcp/127.0.0.1:{port}"));
    let mine = start("mine", "connect", "ca");
    let reader = office.reader("level");
    let writers = [&stranger, &plain, &mine].map(|site| site.writer("level", &Qos::reliable()));

    for (number, writer) in (0..).zip(&writers) {
        write(writer, [number], TINY);
    }

    assert_eq!(take_exactly(&reader, 1), [2]);
    assert_eq!(office.status()["sites"].as_array().unwrap().len(), 1);

    check_tls_mistakes_are_explained(&keys, port);
}

#[test]
fn an_admitted_site_joins_only_with_the_certificate_of_its_name() {
    let keys = tempfile::tempdir().unwrap();
    make_certificate(keys.path(), "ca", None);
    for name in ["office", "mine", "lab"] {
        make_certificate(keys.path(), name, Some("ca"));
    }
    let port = free_port();
    let key_dir = text(keys.path());
    let start = |site, holder: &str, side: &str| {
        let files = format!(
            "--tls-ca {key_dir}/ca.pem --tls-cert {key_dir}/{holder}.pem \
             --tls-key {key_dir}/{holder}.key"
        );
        Site::started(site, &format!("{side} tls/127.0.0.1:{port} {files}"))
    };
    let office = start("office", "office", "--admit mine lab --listen");
    let reader = office.reader("level");

    let impostor = start("mine", "lab", "--connect");
    let forged = impostor.writer("level", &Qos::reliable());
    write(&forged, [1], TINY);
    until("the office says so", || {
        office.status()["troubles"].to_string().contains("not admitted")
    });

    let mine = start("mine", "mine", "--connect");
    let genuine = mine.writer("level", &Qos::reliable());
    write(&genuine, [2], TINY);
    assert_eq!(take_exactly(&reader, 1), [2]);
}

/// The office listens on `port`.
fn check_tls_mistakes_are_explained(keys: &tempfile::TempDir, port: u16) {
    let key_dir = text(keys.path());
    let bridge = |words: String| {
        cli(&[&["bridge", "--site", "s"][..], &words.split(' ').collect::<Vec<_>>()].concat())
    };
    let files =
        format!("--tls-ca {key_dir}/ca.pem --tls-cert {key_dir}/mine.pem --tls-key {key_dir}/mine");
    bridge(format!("--connect tcp/127.0.0.1:{port} {files}.key"))
        .fails_with(1, &["not be encrypted"]);
    bridge(format!("--connect tls/127.0.0.1:{port} {files}.pem"))
        .fails_with(1, &["mine.pem", "no private key"]);
    let other = files.replace("mine.pem", "office.pem");
    bridge(format!("--connect tls/127.0.0.1:{port} {other}.key"))
        .fails_with(1, &["not the key of", "office.pem"]);

    let why_not = |ca: &str, name: &str| {
        let [ca, cert, key] = [format!("{ca}.pem"), format!("{name}.pem"), format!("{name}.key")]
            .map(|file| keys.path().join(file));
        Tls { ca, cert, key }.why_not(&format!("tls/127.0.0.1:{port}")).unwrap().unwrap_or_default()
    };
    assert!(why_not("ca", "stranger").contains("refuses the certificate in"));
    assert!(why_not("other", "mine").contains("not signed by the authority"));
    assert_eq!(why_not("ca", "mine"), "");

    bridge(format!("--connect tls/127.0.0.1:{port}")).fails_with(1, &["needs certificates"]);
}
