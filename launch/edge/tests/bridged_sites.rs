//! What holds for a bridge whether its log is in memory or on disk: writers, identity, direction,
//! time and demand.
//!
//! Each [`Site`] has its own DDS domain, a `tidewire bridge` process, and a participant named
//! `driver`, through which the test writes samples that hold one number. A proxy is the writer that
//! a bridge creates for a writer of another site; its samples have the point `SITE/PARTICIPANT`.
//!
//! `TIDEWIRE_RELEASED=PROGRAM` names the binary of an earlier release for the test that joins one;
//! `make release-check` does.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_bus::origin::Origin;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{EndpointInfo, Participant, RawReader, RawTopic, RawWriter, Writer, now_ns};
use tidewire_idl::Sample;
use tidewire_qos::{History, Qos, Reliability};
use tidewire_tests::{
    Child, FAKETIME_LIBRARY, SlowLink, TIMEOUT, binary, cli, free_port, participant, recorded,
    scratch, text, tidewire, until, wait_for, write_patiently,
};
use tidewire_types::sensor::Temperature;

/// The options of `tidewire bridge` that choose each kind of log.
const MEMORY: &str = "";
const DISK: &str = "--durable log";

/// The encapsulation header of little-endian CDR.
const CDR_HEADER: [u8; 4] = [0, 1, 0, 0];

/// The number of the sample that [`assert_nothing_more`] writes.
const MARKER: u8 = u8::MAX;

/// Makes two tests of each function, which takes [`MEMORY`] or [`DISK`].
macro_rules! with_both_logs {
    ($($test:ident),* $(,)?) => {
        mod in_memory {
            $(#[test] fn $test() { super::$test(super::MEMORY) })*
        }
        mod on_disk {
            $(#[test] fn $test() { super::$test(super::DISK) })*
        }
    };
}

with_both_logs!(
    each_writer_keeps_its_qos_its_history_and_its_point,
    a_hub_passes_only_what_is_named_and_addresses_each_robot,
    of_two_bridges_with_one_name_the_first_keeps_the_link,
    an_expired_sample_is_recorded_and_never_published,
    a_topic_on_demand_crosses_only_while_it_has_a_reader,
    equal_key_points_of_two_sites_are_told_apart,
);

/// A bus with a bridge.
struct Site {
    name: &'static str,
    bus: Participant,
    bridge: Option<Child>,
    dir: tempfile::TempDir,
}

impl Site {
    fn new(name: &'static str) -> Self {
        Self { name, bus: participant(free_domain(), "driver"), bridge: None, dir: scratch() }
    }

    fn started(name: &'static str, options: &str) -> Self {
        let mut site = Self::new(name);
        site.start(Command::new(binary()), options);
        site
    }

    fn start(&mut self, mut program: Command, options: &str) {
        let domain = self.bus.domain().to_string();
        program.args(["bridge", "--json", "--site", self.name, "--domain", &domain]);
        program.args(options.split_whitespace()).current_dir(&self.dir);
        self.bridge = Some(Child::spawn(&mut program));
    }

    /// Stops the bridge, and returns its last status.
    fn stop(&mut self) -> Value {
        self.bridge.take().unwrap().finish(libc::SIGINT)["details"].take()
    }

    fn reader(&self, topic: &str, qos: &Qos) -> RawReader {
        self.bus.raw_reader(&blob_topic(topic), qos).unwrap()
    }

    /// A writer that the bridge reads.
    fn writer(&self, topic: &str, qos: &Qos) -> RawWriter {
        let writer = self.bus.raw_writer(&blob_topic(topic), qos).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        writer
    }

    /// The writers of a topic that stand for those of other sites.
    fn proxies(&self, topic: &str) -> Vec<EndpointInfo> {
        let topics = self.bus.topics().into_iter().filter(|topic_info| topic_info.name == topic);
        topics
            .flat_map(|topic_info| topic_info.writers)
            .filter(|writer| self.bus.origin_of(&writer.guid).is_some())
            .collect()
    }

    fn await_proxies(&self, topic: &str, count: usize) {
        until(&format!("{} has {count} proxies of {topic}", self.name), || {
            self.proxies(topic).len() == count
        });
    }
}

fn blob_topic(topic: &str) -> RawTopic {
    RawTopic::new(topic, "Blob", false)
}

fn write(writer: &RawWriter, number: u8) {
    write_patiently(writer, &[CDR_HEADER, [number, 0, 0, 0]].concat());
}

fn number_of(sample: &Sample) -> u8 {
    sample.payload[CDR_HEADER.len()]
}

fn take(reader: &RawReader) -> Sample {
    reader.recv_timeout(TIMEOUT).unwrap().expect("a sample crosses")
}

/// The points and numbers of the next samples, sorted.
fn take_sorted(reader: &RawReader, count: usize) -> Vec<(String, u8)> {
    let samples = (0..count).map(|_| take(reader));
    let mut all: Vec<_> =
        samples.map(|sample| sent_by(&sample.info.point, number_of(&sample))).collect();
    all.sort();
    all
}

/// Asserts that `reader` has taken all that `writer` has sent: a sample written now is its next
/// one.
fn assert_nothing_more(reader: &RawReader, writer: &RawWriter) {
    write(writer, MARKER);
    assert_eq!(number_of(&take(reader)), MARKER, "one too many");
}

/// Like [`take_sorted`], and asserts that no more follow for a while. A slow machine can only hide
/// an unwanted sample.
///
/// This is for cases in which [`assert_nothing_more`] proves nothing: the unwanted sample would be
/// in a backlog, which a later one overtakes, or come from a writer that must not reach the reader.
fn take_exactly(reader: &RawReader, count: usize) -> Vec<(String, u8)> {
    let all = take_sorted(reader, count);
    assert_eq!(reader.recv_timeout(Duration::from_millis(700)).unwrap(), None, "one too many");
    all
}

/// An element of the result of [`take_sorted`].
fn sent_by(point: &str, number: u8) -> (String, u8) {
    (point.to_owned(), number)
}

fn topic_status<'a>(status: &'a Value, topic: &str) -> &'a Value {
    status["topics"].as_array().unwrap().iter().find(|flow| flow["topic"] == topic).unwrap()
}

fn listen(port: u16) -> String {
    format!("--listen tcp/127.0.0.1:{port}")
}

fn connect(port: u16) -> String {
    format!("--connect tcp/127.0.0.1:{port}")
}

/// A QoS that keeps the last `depth` samples for readers that join late.
fn latched(depth: u32) -> Qos {
    Qos { history: History::KeepLast(depth), ..Qos::event() }
}

fn exchange_both_ways(robot: &Site, office: &Site) {
    for (here, there) in [(robot, office), (office, robot)] {
        let reader = there.reader(here.name, &Qos::event());
        let writer = here.writer(here.name, &Qos::event());
        write(&writer, 0);
        assert_eq!(number_of(&take(&reader)), 0);

        for number in 1..=50 {
            write(&writer, number);
        }
        assert!(take_sorted(&reader, 50).into_iter().map(|(_, number)| number).eq(1..=50));
        assert_nothing_more(&reader, &writer);
    }
}

#[test]
fn a_log_in_memory_and_one_on_disk_are_joined_with_the_options_of_both() {
    let port = free_port();
    let office = Site::started("office", &format!("{DISK} {}", listen(port)));
    let options = "--compress * --priority robot=3 --bandwidth 8Mbit --record both";
    let mut robot = Site::started("robot", &format!("{options} {}", connect(port)));

    exchange_both_ways(&robot, &office);
    robot.stop();

    // The office has written 0 to 50, and a marker.
    let points = recorded::columns(&robot.dir.path().join("both"), "office", &["point"]);
    assert_eq!(points, json!(vec![json!({"point": "office/driver"}); 52]));

    // Only a log on disk may be this large.
    cli(&["bridge", "--site", "s", "--max-size", "1GB"]).fails_with(2, &["durable", "8 MiB"]);
}

#[test]
fn a_durable_bridge_of_the_last_release_exchanges_samples_with_both_logs() {
    let released = std::env::var_os("TIDEWIRE_RELEASED").map_or_else(binary, Into::into);
    for log in [MEMORY, DISK] {
        let port = free_port();
        let office = Site::started("office", &format!("{log} {}", listen(port)));
        let mut robot = Site::new("robot");
        robot.start(Command::new(&released), &format!("{DISK} {}", connect(port)));

        exchange_both_ways(&robot, &office);
    }
}

fn each_writer_keeps_its_qos_its_history_and_its_point(log: &str) {
    let port = free_port();
    let mut robot = Site::new("robot");
    let nodes = ["camera", "lidar"].map(|name| participant(robot.bus.domain(), name));
    // Its depth can be told only by the history that it serves to the bridge.
    let camera = nodes[0].raw_writer(&blob_topic("frames"), &latched(3)).unwrap();
    for number in 1..=4 {
        write(&camera, number);
    }
    let office = Site::started("office", &format!("{log} {}", listen(port)));
    robot.start(Command::new(binary()), &format!("{log} {}", connect(port)));
    let lidar = nodes[1].raw_writer(&blob_topic("frames"), &latched(1)).unwrap();
    write(&lidar, 5);
    let live =
        office.reader("frames", &Qos { history: History::KeepLast(64), ..Qos::sensor_data() });
    let lossy = robot.writer("frames", &Qos::sensor_data());

    // Each of the three writers gets a proxy with its own reliability.
    office.await_proxies("frames", 3);
    let reliable =
        office.proxies("frames").into_iter().filter(|proxy| proxy.qos.reliability.is_reliable());
    assert_eq!(reliable.count(), 2);
    until("the writer that offers least crosses", || {
        write(&lossy, 9);
        std::iter::from_fn(|| live.take().unwrap())
            .any(|sample| &*sample.info.point == "robot/driver")
    });

    // A late reader gets as much history from each writer as that one keeps.
    let history = [2, 3, 4].map(|number| sent_by("robot/camera", number));
    let late = office.reader("frames", &Qos::event());
    assert_eq!(take_exactly(&late, 4), [&history[..], &[sent_by("robot/lidar", 5)]].concat());

    // A writer's history ends with it.
    drop(lidar);
    office.await_proxies("frames", 2);
    assert_eq!(take_exactly(&office.reader("frames", &Qos::event()), 3), history);
}

fn a_hub_passes_only_what_is_named_and_addresses_each_robot(log: &str) {
    let port = free_port();
    let routes = "--receive * --send /*/cmd_vel --namespaced /cmd_vel";
    let office = Site::started("office", &format!("{log} {routes} {}", listen(port)));
    let robots =
        ["agv-1", "agv-2"].map(|name| Site::started(name, &format!("{log} {}", connect(port))));
    let qos = Qos::reliable();
    let writers = robots
        .each_ref()
        .map(|robot| [robot.writer("rt/battery", &qos), robot.writer("rt/cmd_vel", &qos)]);
    let [[first_battery, first_cmd_vel], [second_battery, _]] = &writers;
    office.await_proxies("rt/battery", 2);
    office.await_proxies("rt/agv_1/cmd_vel", 1);
    let wheels = robots.each_ref().map(|robot| robot.reader("rt/cmd_vel", &qos));
    let batteries = office.reader("rt/battery", &qos);
    let steered = office.reader("rt/agv_1/cmd_vel", &qos);

    // The office receives everything, and `cmd_vel` under the name of its robot.
    write(first_battery, 1);
    write(second_battery, 2);
    write(first_cmd_vel, 3);
    assert_eq!(
        take_sorted(&batteries, 2),
        [sent_by("agv-1/driver", 1), sent_by("agv-2/driver", 2)]
    );
    assert_nothing_more(&batteries, first_battery);
    assert_nothing_more(&batteries, second_battery);
    assert_eq!(take_exactly(&steered, 1), [sent_by("agv-1/driver", 3)]);

    // A robot receives only the commands in its own namespace.
    let unnamed = office.bus.raw_writer(&blob_topic("rt/cmd_vel"), &qos).unwrap();
    let command = office.writer("rt/agv_2/cmd_vel", &qos);
    robots[1].await_proxies("rt/cmd_vel", 1);
    write(&unnamed, 4);
    write(&command, 5);
    assert_eq!(take_exactly(&wheels[1], 1), [sent_by("office/driver", 5)]);
    assert_eq!(take_exactly(&wheels[0], 1), [sent_by("driver", 3)], "only its own");
    assert!(robots.iter().all(|robot| robot.proxies("rt/battery").is_empty()));
}

fn of_two_bridges_with_one_name_the_first_keeps_the_link(log: &str) {
    let port = free_port();
    let qos = Qos::reliable();
    let office = Site::started("office", &format!("{log} --allow command ready {}", listen(port)));
    let ready = office.reader("ready", &Qos::event());
    let commands = office.writer("command", &qos);

    let start_robot = |number| {
        // Its warnings come with its output.
        let mut program = Command::new("sh");
        program.args(["-c", r#"exec "$0" "$@" 2>&1"#]).arg(binary());
        let mut robot = Site::new("robot");
        robot.start(program, &format!("{log} {}", connect(port)));
        let greeter = robot.writer("ready", &Qos::event());
        write(&greeter, number);
        let wheels = robot.reader("command", &qos);
        (robot, wheels, greeter)
    };
    // A robot has the link once its greeting has reached the office.
    let (mut first, first_wheels, _first_greeter) = start_robot(1);
    assert_eq!(number_of(&take(&ready)), 1);
    first.await_proxies("command", 1);
    let (second, second_wheels, _second_greeter) = start_robot(2);
    second.bridge.as_ref().unwrap().line_where(TIMEOUT, |line| line.contains("is in use"));

    write(&commands, 3);
    assert_eq!(take_exactly(&first_wheels, 1), [sent_by("office/driver", 3)]);
    assert_eq!(take_exactly(&second_wheels, 0), []);
    assert_eq!(take_exactly(&ready, 0), []);

    first.bridge = None;
    wait_for("the second one gets the link", || {
        write(&commands, 4);
        second_wheels.recv_timeout(Duration::from_millis(200)).unwrap()
    });
}

/// Stalls the link for longer than the samples last, and checks that only the sample after that is
/// published.
fn only_fresh_samples_arrive(link: &SlowLink, pairs: &[(RawWriter, RawReader)]) {
    link.stall(true);
    for (writer, _) in pairs {
        for number in 1..=5 {
            write(writer, number);
        }
    }
    std::thread::sleep(Duration::from_secs(4));
    link.stall(false);

    for (writer, reader) in pairs {
        write(writer, 6);
        assert_eq!(number_of(&take(reader)), 6, "{}", writer.topic());
    }
}

fn an_expired_sample_is_recorded_and_never_published(log: &str) {
    let port = free_port();
    let desk = Site::started("desk", &format!("{log} --max-age sent=3s {}", listen(port)));
    let link = SlowLink::to(port, 1 << 20);
    let options = format!("{log} --max-age received=3s --record all {}", connect(link.port()));
    let mut robot = Site::started("robot", &options);
    let short_lived = Qos { lifespan: tidewire_qos::Duration::from_secs(3), ..Qos::reliable() };
    // The age is limited by the writer's QoS, by the sending bridge, or by the receiving bridge.
    let topics =
        [("lifespan", short_lived), ("sent", Qos::reliable()), ("received", Qos::reliable())];
    let pairs = topics.each_ref().map(|(topic, qos)| {
        let pair = (desk.writer(topic, qos), robot.reader(topic, &Qos::reliable()));
        robot.await_proxies(topic, 1);
        pair
    });

    only_fresh_samples_arrive(&link, &pairs);

    let status = robot.stop();
    for (topic, _) in topics {
        let dropped = &topic_status(&status, topic)["dropped"][0];
        assert!(
            dropped["samples"] == 5 && dropped["why"].as_str().unwrap().contains("age"),
            "{dropped}"
        );
        assert_eq!(recorded::count(&robot.dir.path().join("all"), topic), 6);
    }
}

#[test]
fn the_age_of_a_command_does_not_depend_on_the_robots_clock() {
    if !std::path::Path::new(FAKETIME_LIBRARY).exists() {
        return tidewire_skip::skip_without_package("faketime");
    }
    std::thread::scope(|scope| {
        for offset in ["-1h", "+1h"] {
            scope.spawn(move || check_age_with_clock_offset(offset));
        }
    });
}

/// Five commands expire on a stalled link, and the sixth is fresh.
fn check_age_with_clock_offset(offset: &str) {
    let port = free_port();
    let desk = Site::started("desk", &listen(port));
    let link = SlowLink::to(port, 1 << 20);
    let mut skewed = Command::new(binary());
    skewed.env("LD_PRELOAD", FAKETIME_LIBRARY).env("FAKETIME", offset);
    skewed.env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
    let mut robot = Site::new("robot");
    robot.start(skewed, &format!("--max-age cmd=3s {}", connect(link.port())));
    let writer = desk.writer("cmd", &Qos::reliable());
    robot.await_proxies("cmd", 1);

    link.stall(true);
    for number in 1..=5 {
        write(&writer, number);
    }
    std::thread::sleep(Duration::from_secs(4));
    link.stall(false);
    write(&writer, 6);

    // This process does not have the robot's clock, so it cannot be the reader. The next topic
    // shows when all has come.
    let reader = robot.reader("end", &Qos::event());
    let end = desk.writer("end", &Qos::event());
    write(&end, 0);
    take(&reader);

    let status = robot.stop();
    let commands = topic_status(&status, "cmd");
    assert_eq!(commands["written"], 1, "{offset}");
    assert_eq!(commands["dropped"][0]["samples"], 5, "{offset}");
}

fn a_topic_on_demand_crosses_only_while_it_has_a_reader(log: &str) {
    let port = free_port();
    let office = Site::started("office", &format!("{log} {}", listen(port)));
    let link = SlowLink::to(port, 100 << 20);
    let mut robot =
        Site::started("robot", &format!("{log} --on-demand camera map {}", connect(link.port())));
    let camera = robot.writer("camera", &Qos::reliable());
    let map = robot.writer("map", &latched(1));
    let frame = [&CDR_HEADER[..], &[7; 100_000]].concat();
    let write_frame = || write_patiently(&camera, &frame);
    // Whether a burst of a megabyte leaves the link nearly idle. Without a reader no later frame
    // arrives, so this pauses. A slow machine only carries less.
    let is_kept_back = || {
        let before = link.carried();
        for _ in 0..10 {
            write_frame();
        }
        std::thread::sleep(Duration::from_millis(700));
        link.carried() - before < 50_000
    };

    write(&map, 1);
    office.await_proxies("camera", 1);
    office.await_proxies("map", 1);
    write(&map, 2);
    assert!(is_kept_back());

    let viewer = office.reader("camera", &Qos::reliable());
    wait_for("a frame crosses", || {
        write_frame();
        viewer.recv_timeout(Duration::from_millis(100)).unwrap()
    });
    let maps = office.reader("map", &Qos::event());
    assert_eq!(take_sorted(&maps, 1), [sent_by("robot/driver", 2)]);
    assert_nothing_more(&maps, &map);
    drop(maps);

    drop(viewer);
    until("the frames stay at the robot again", is_kept_back);
    assert!(topic_status(&robot.stop(), "camera")["undemanded"].as_u64() >= Some(20));
}

fn equal_key_points_of_two_sites_are_told_apart(log: &str) {
    check_key_points(log, "--receive *", "north/pump");
    check_key_points(log, "--allow *", "pump");
}

/// Two sites write the point `pump`. The first sample comes while only one of them has.
fn check_key_points(log: &str, topics: &str, first_point: &str) {
    let port = free_port();
    let mut office =
        Site::started("office", &format!("{log} {topics} --record plants {}", listen(port)));
    let plants =
        ["north", "south"].map(|name| Site::started(name, &format!("{log} {}", connect(port))));
    let writers = plants
        .each_ref()
        .map(|plant| plant.bus.writer::<Temperature>("heat", &Qos::reliable()).unwrap());
    let reader = office.bus.reader::<Temperature>("heat", &Qos::reliable()).unwrap();
    office.await_proxies("heat", 2);
    let recording = office.dir.path().join("plants");
    let [north, south] = &writers;
    let send = |writer: &Writer<Temperature>, celsius| {
        writer.write(&Temperature { point: "pump".into(), celsius }).unwrap();
        let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("a sample crosses");
        assert_eq!(sample.data.point, "pump", "the payload stays as it is");
    };

    send(north, 0.0);
    until("it is recorded", || recorded::count(&recording, "heat") > 0);
    send(south, 1.0);
    send(north, 2.0);
    office.stop();

    let points = [(first_point, 0.0), ("south/pump", 1.0), ("north/pump", 2.0)];
    assert_eq!(
        recorded::columns(&recording, "heat", &["point", "celsius"]),
        json!(points.map(|(point, celsius)| json!({"point": point, "celsius": celsius})))
    );
}

#[test]
fn more_writers_cross_than_shared_memory_takes_for_one_topic() {
    let port = free_port();
    let office = Site::started("office", &listen(port));
    let robots = ["one", "two"].map(|name| Site::started(name, &connect(port)));
    let reader = office.reader("rt/rosout", &Qos::reliable());
    let writers: Vec<_> =
        (0..80).map(|index| robots[index % 2].writer("rt/rosout", &Qos::reliable())).collect();
    office.await_proxies("rt/rosout", 80);
    reader.wait_for_writers(80, TIMEOUT).unwrap();

    for (number, writer) in (0..).zip(&writers) {
        write(writer, number);
    }

    let expected = (0..80)
        .map(|number| sent_by(["one/driver", "two/driver"][usize::from(number % 2)], number));
    assert_eq!(BTreeSet::from_iter(take_sorted(&reader, 80)), expected.collect());
    for writer in &writers {
        assert_nothing_more(&reader, writer);
    }
}

#[test]
fn a_restarted_bridge_in_memory_repeats_nothing() {
    let port = free_port();
    let mut office = Site::started("office", &format!("{DISK} {}", listen(port)));
    let mut robot = Site::started("robot", &connect(port));
    let wheels = robot.reader("cmd", &Qos::reliable());
    let command = office.writer("cmd", &Qos::reliable());
    let states = office.reader("state", &Qos::event());
    let state = robot.writer("state", &latched(1));
    write(&command, 1);
    write(&state, 1);
    assert_eq!(take_exactly(&wheels, 1), [sent_by("office/driver", 1)]);
    assert_eq!(take_exactly(&states, 1), [sent_by("robot/driver", 1)]);

    robot.stop();
    write(&command, 2);
    robot.start(Command::new(binary()), &connect(port));

    assert_eq!(take_exactly(&wheels, 1), [sent_by("office/driver", 2)]);
    write(&state, 2);
    until("the state crosses again", || {
        states.take().unwrap().is_some_and(|sample| number_of(&sample) == 2)
    });
    assert_eq!(topic_status(&office.stop(), "state")["samples"], 2);
}

#[test]
fn two_sites_that_write_one_topic_recover_from_a_stalled_reader() {
    const SAMPLES_PER_SITE: usize = 30_000;
    let port = free_port();
    let sites = [Site::started("one", &listen(port)), Site::started("two", &connect(port))];
    let max_blocking_time = tidewire_qos::Duration::INFINITE;
    let qos = Qos { reliability: Reliability::Reliable { max_blocking_time }, ..Qos::reliable() };
    let writers = sites.each_ref().map(|site| site.writer("both", &qos));
    for site in &sites {
        site.await_proxies("both", 1);
    }
    let stalled = sites[0].reader("both", &qos);
    let payload = [&CDR_HEADER[..], &[7; 1000]].concat();

    // The threads are detached, so that a deadlock fails the test instead of hanging it.
    let writing = writers.map(|writer| {
        let writer = Arc::new(writer);
        let thread_writer = writer.clone();
        let payload = payload.clone();
        std::thread::spawn(move || {
            (0..SAMPLES_PER_SITE)
                .for_each(|_| thread_writer.write(&payload, now_ns(), None).unwrap())
        });
        writer
    });
    until("both writers have to wait", || {
        let written = writing.each_ref().map(|writer| writer.written());
        std::thread::sleep(Duration::from_secs(1));
        written == writing.each_ref().map(|writer| writer.written())
    });

    let samples = (0..2 * SAMPLES_PER_SITE).map(|_| take(&stalled));
    let from_afar = samples.filter(|sample| &*sample.info.point == "two/driver");
    assert_eq!(from_afar.count(), SAMPLES_PER_SITE);
}

#[test]
fn a_maximum_age_holds_for_the_backlog_from_before_it_was_set() {
    let port = free_port();
    let mut desk = Site::started("desk", &format!("{DISK} {}", listen(port)));
    let mut robot = Site::started("robot", &format!("{DISK} {}", connect(port)));
    let wheels = robot.reader("cmd", &Qos::reliable());
    let command = desk.writer("cmd", &Qos::reliable());
    write(&command, 1);
    assert_eq!(number_of(&take(&wheels)), 1);

    // The second command waits in the desk's log, which has no maximum age yet.
    robot.stop();
    write(&command, 2);
    desk.stop();
    std::thread::sleep(Duration::from_secs(3));
    desk.start(Command::new(binary()), &format!("{DISK} --max-age cmd=3s {}", listen(port)));
    robot.start(Command::new(binary()), &format!("{DISK} {}", connect(port)));

    let fresh = wait_for("a new command arrives", || {
        write(&command, 3);
        wheels.recv_timeout(Duration::from_millis(200)).unwrap()
    });
    assert_eq!(number_of(&fresh), 3);
    assert_eq!(topic_status(&desk.stop(), "cmd")["dropped"][0]["samples"], 1);
}

#[test]
fn a_backfill_takes_the_sites_own_samples_and_not_a_local_replay() {
    let port = free_port();
    let office = Site::started("office", &listen(port));
    let options = format!("{DISK} --fill-from own {}", connect(port));
    let mut robot = Site::started("robot", &options);
    let reader = office.reader("cmd", &Qos::reliable());
    let real = robot.writer("cmd", &Qos::reliable());
    office.await_proxies("cmd", 1);

    // While the robot's bridge is down, its recorder stores a replayed sample and a real one.
    robot.stop();
    let own = robot.dir.path().join("own");
    let domain = robot.bus.domain().to_string();
    let mut recorder =
        Child::spawn(&mut tidewire(&["record", "-d", text(&own), "--domain", &domain]));
    let replay = robot
        .bus
        .proxy_writer(&blob_topic("cmd"), None, &Qos::reliable(), &Origin::local())
        .unwrap();
    for (writer, number) in [(&replay, 1), (&real, 2)] {
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        write(writer, number);
    }
    recorder.stop(libc::SIGINT);
    assert_eq!(recorded::count(&own, "cmd"), 2);

    robot.start(Command::new(binary()), &options);
    assert_eq!(take_exactly(&reader, 1), [sent_by("robot/driver", 2)]);
}
