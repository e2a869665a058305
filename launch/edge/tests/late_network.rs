//! Programs that start at boot, before the cable to another host is plugged in.

use std::io::Write;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidewire_bus::testing::free_domain;
use tidewire_bus::{Backend, Participant, RawTopic, Transports, Writer, now_ns};
use tidewire_qos::{Durability, History, Qos};
use tidewire_tests::{Child, CommandOutput, Namespace, Peer, StopOnDrop, TIMEOUT, recorded, until};
use tidewire_types::event::Anomaly;

const PROGRAM: &str = env!("CARGO_BIN_EXE_tidewire-edge");

const DDS_ALONE: Transports = Transports { dds: true, shm: false };

/// A command on a host, whose standard error comes with its output.
fn command(host: &Namespace, line: &str) -> Command {
    let mut command = host.command("sh");
    command.args(["-c", &format!("exec {PROGRAM} {line} 2>&1")]);
    command
}

fn start(host: &Namespace, line: &str) -> Child {
    let child = Child::spawn(&mut command(host, line));
    child.line_where(TIMEOUT, |line| line.contains("started"));
    child
}

fn join(host: &Namespace, domain: u16, transports: Transports) -> Participant {
    let builder = Participant::builder().domain(domain).dds(Backend::Cyclone);
    host.enter(|| builder.transports(transports).build().unwrap())
}

fn write(writer: &Writer<Anomaly>, number: usize) {
    writer.write(&Anomaly { score: number as f64, ..Anomaly::default() }).unwrap();
}

/// Writes samples with the scores 0, 1, 2 and so on until `stop` is set. Returns their number.
fn count_up(writer: &Writer<Anomaly>, stop: &AtomicBool) -> usize {
    let mut written = 0;
    while !stop.load(Ordering::Relaxed) {
        write(writer, written);
        written += 1;
        std::thread::sleep(Duration::from_millis(5));
    }
    assert!(writer.wait_for_acknowledgments(TIMEOUT));
    written
}

fn send_until_recorded(socket: &Path, recording: &Path, measurement: &str) {
    until("a line is recorded", || {
        // The socket is gone for a moment while the gateway starts over.
        if let Ok(mut client) = UnixStream::connect(socket) {
            let _ = writeln!(client, "{measurement} celsius=80");
        }
        std::thread::sleep(Duration::from_millis(200));
        recorded::count(recording, measurement) > 0
    });
}

fn scores(dir: &Path, topic: &str) -> Vec<usize> {
    let rows = recorded::rows(dir, topic);
    rows.iter().map(|row| row["score"].as_f64().unwrap() as usize).collect()
}

#[test]
fn a_recorder_finds_a_later_network_and_misses_nothing_on_the_old_one() {
    let Some(robot) = Namespace::new() else { return };
    let domain = free_domain();
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut recorder = start(&robot, &format!("record --domain {domain} -d {}", dir.display()));

    let shared = join(&robot, domain, Transports::default());
    let foreign = join(&robot, domain, DDS_ALONE);
    let latching = Qos { durability: Durability::TransientLocal, ..Qos::reliable() };
    let latched = foreign.writer::<Anomaly>("latched", &latching).unwrap();
    write(&latched, 0);
    let writers = [("shared", &shared), ("foreign", &foreign)].map(|(topic, bus)| {
        let writer = bus.writer::<Anomaly>(topic, &Qos::reliable()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        writer
    });
    until("the latched sample is recorded", || recorded::count(dir, "latched") == 1);
    let first_reader = writers[0].matched_subscriptions()[0];

    let stop = AtomicBool::new(false);
    let written = std::thread::scope(|scope| {
        let stopper = StopOnDrop(&stop);
        let counters = writers.each_ref().map(|writer| scope.spawn(|| count_up(writer, &stop)));

        let lidar = robot.neighbour("10.9.1");
        let far_bus = join(&lidar, domain, DDS_ALONE);
        let far = far_bus.writer::<Anomaly>("far", &latching).unwrap();
        write(&far, 0);
        until("the other host is recorded", || recorded::count(dir, "far") == 1);

        // The former readers go once the new ones have had time to match.
        until("the handover has ended", || {
            let mut readers = writers.iter().flat_map(Writer::matched_subscriptions);
            readers.all(|reader| reader.prefix() != first_reader.prefix())
        });
        let before = recorded::count(dir, "foreign");
        until("the new readers are recorded", || recorded::count(dir, "foreign") > before + 50);
        drop(stopper);
        counters.map(|counter| counter.join().unwrap())
    });
    recorder.stop(libc::SIGINT);

    for (topic, written) in ["shared", "foreign"].into_iter().zip(written) {
        assert_eq!(scores(dir, topic), Vec::from_iter(0..written), "{topic}");
    }
    assert_eq!([scores(dir, "latched"), scores(dir, "far")], [[0], [0]]);
}

#[test]
fn a_recorder_counts_what_it_misses_while_its_address_changes() {
    let Some(lidar) = Namespace::new() else { return };
    let robot = lidar.neighbour("10.9.1");
    let domain = free_domain();
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let far_bus = join(&lidar, domain, DDS_ALONE);
    let far = far_bus.writer::<Anomaly>("far", &Qos::reliable()).unwrap();
    let line = format!("record --json --peer 10.9.1.1 --domain {domain} -d {}", dir.display());
    let mut recorder = Child::spawn(robot.command(PROGRAM).args(line.split(' ')));

    let mut written = 0;
    for address in ["10.9.1.3", "10.9.1.4"] {
        write_until_recorded(&far, &mut written, dir);
        robot.ip("address flush dev eth0");
        for _ in 0..10 {
            write(&far, written);
            written += 1;
        }
        robot.ip(&format!("address add {address}/24 dev eth0"));
    }
    write_until_recorded(&far, &mut written, dir);
    let summary = recorder.finish(libc::SIGINT);

    let scores = scores(dir, "far");
    let missing = scores[scores.len() - 1] - scores[0] + 1 - scores.len();
    assert!(missing >= 20, "{scores:?}");
    assert_eq!(summary["topics"]["far"]["lost"], missing, "{summary}");
}

#[test]
fn what_a_latched_topic_replaces_while_the_link_is_down_counts_as_lost() {
    let Some(lidar) = Namespace::new() else { return };
    let robot = lidar.neighbour("10.9.1");
    let domain = free_domain();
    let topic = RawTopic::new("mode", "Mode", false);
    let keep_all = Qos { durability: Durability::TransientLocal, ..Qos::reliable() };
    let keep_last = Qos { history: History::KeepLast(1), ..keep_all.clone() };
    let writer = join(&lidar, domain, DDS_ALONE).raw_writer(&topic, &keep_last).unwrap();
    let reader = join(&robot, domain, DDS_ALONE).raw_reader(&topic, &keep_all).unwrap();
    let write = |mode: u8| writer.write(&[0, 1, 0, 0, mode, 0, 0, 0], now_ns(), None).unwrap();
    let next = || reader.recv_timeout(TIMEOUT).unwrap().expect("a sample").payload[4];
    write(1);
    assert_eq!(next(), 1);

    robot.ip("link set eth0 down");
    until("the leases have ended", || writer.matched_readers() + reader.matched_writers() == 0);
    (2..=5).for_each(write);
    robot.ip("link set eth0 up");

    assert_eq!((next(), reader.lost()), (5, 3));
}

/// Counts on from `written`, until one of the new samples is in the recording.
fn write_until_recorded(writer: &Writer<Anomaly>, written: &mut usize, dir: &Path) {
    let first = *written;
    until("a new sample is recorded", || {
        write(writer, *written);
        *written += 1;
        std::thread::sleep(Duration::from_millis(50));
        recorded::count(dir, "far") > 0 && scores(dir, "far").last() >= Some(&first)
    });
}

#[test]
fn a_recorder_serves_history_and_ros_on_a_later_network() {
    let Some(robot) = Namespace::new() else { return };
    let domain = free_domain();
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let line = format!("record --durable --ros --domain {domain} -d {}", dir.display());
    let _recorder = start(&robot, &line);
    let transient = Qos { durability: Durability::Transient, ..Qos::event() };
    let near_bus = join(&robot, domain, Transports::default());
    let writer = near_bus.writer::<Anomaly>("rt/state", &transient).unwrap();
    write(&writer, 7);
    until("it is recorded", || recorded::count(dir, "rt/state") == 1);

    // The writer stays on loopback, so only the recorder can pass its sample on.
    let console = robot.neighbour("10.9.1");
    let far_bus = join(&console, domain, DDS_ALONE);
    until("the service is there", || !far_bus.durability_services().is_empty());
    let reader = far_bus.reader::<Anomaly>("rt/state", &transient).unwrap();

    assert_eq!(reader.recv_timeout(TIMEOUT).unwrap().unwrap().data.score, 7.0);
    until("the recorder can be paused from there", || {
        let topics = far_bus.topics();
        topics.iter().any(|topic| topic.name == "rq/rosbag2_recorder/pauseRequest")
    });
}

#[test]
fn a_bridge_and_an_echo_find_a_later_network_and_a_writer_of_commands_warns_of_it() {
    let Some(robot) = Namespace::new() else { return };
    let [domain, office_domain] = [free_domain(), free_domain()];
    let endpoint = "tcp/127.0.0.1:7447";
    let office = format!("bridge --site office --domain {office_domain} --listen {endpoint}");
    let office = start(&robot, &office);
    let _bridge =
        start(&robot, &format!("bridge --site robot --domain {domain} --connect {endpoint}"));
    let office_bus = join(&robot, office_domain, Transports::default());
    let reader = office_bus.reader::<Anomaly>("far", &Qos::reliable()).unwrap();
    let echo = Child::spawn(&mut command(&robot, &format!("topic echo far --domain {domain}")));
    let publish = format!("topic pub near tidewire::event::Anomaly {{}} --domain {domain}");
    let publisher = Child::spawn(&mut command(&robot, &publish));
    echo.line_where(TIMEOUT, |line| line.contains("waiting"));
    publisher.line_where(TIMEOUT, |line| line.contains("writing"));
    let near_bus = join(&robot, domain, Transports::default());
    let near = near_bus.writer::<Anomaly>("near", &Qos::reliable()).unwrap();
    near.wait_for_readers(1, TIMEOUT).unwrap();

    let lidar = robot.neighbour("10.9.1");
    let far_bus = join(&lidar, domain, DDS_ALONE);
    let far = far_bus.writer::<Anomaly>("far", &Qos::reliable()).unwrap();
    until("a sample of the other host crosses", || {
        write(&far, 0);
        reader.take().unwrap().is_some()
    });

    until("it is echoed", || {
        write(&far, 0);
        echo.lines_so_far().iter().any(|line| line.contains("score"))
    });

    let warning = publisher.line_where(TIMEOUT, |line| line.contains("start it again"));
    assert!(warning.contains("(10.9.1.1)"), "{warning}");
    // The new network has nobody of the office's domain, so that bridge was not disturbed.
    assert!(!office.lines_so_far().iter().any(|line| line.contains("starts over")));
}

#[test]
fn a_gateway_and_a_recorder_wait_for_the_address_of_their_interface() {
    let Some(robot) = Namespace::new() else { return };
    let office = robot.neighbour("10.9.1");
    let run = |host: &Namespace, script: &str| {
        CommandOutput::of(host.command("sh").args(["-c", script])).succeeds().out
    };
    let device = run(&robot, "ip -brief address show to 10.9.1.1 | cut -d@ -f1");
    let device = device.trim();
    run(&robot, &format!("ip address flush dev {device}"));

    let domain = free_domain();
    let dir = tempfile::tempdir().unwrap();
    let [near, far, socket] = ["near", "far", "in.sock"].map(|name| dir.path().join(name));
    let bus = format!("--domain {domain} --interface {device}");
    let _near = start(&robot, &format!("record {bus} -d {}", near.display()));
    let _far = start(&office, &format!("record --domain {domain} -d {}", far.display()));
    let _gateway =
        start(&robot, &format!("ingress {bus} --listen line+unix://{}", socket.display()));
    send_until_recorded(&socket, &near, "before");

    run(&robot, &format!("ip address add 10.9.1.1/24 dev {device}"));
    send_until_recorded(&socket, &far, "linked");
    send_until_recorded(&socket, &near, "after");
}

#[test]
fn two_hosts_that_start_before_their_link_find_each_other() {
    let Some(robot) = Namespace::new() else { return };
    let arm = robot.neighbour("10.9.1");
    arm.ip("link set eth0 down");
    let domain = free_domain();
    let dir = tempfile::tempdir().unwrap();
    let [recording, socket] = ["recording", "in.sock"].map(|name| dir.path().join(name));
    until("the carrier is gone", || {
        CommandOutput::of(robot.command("ip").arg("link")).out.contains("NO-CARRIER")
    });
    let _recorder = start(&robot, &format!("record --domain {domain} -d {}", recording.display()));
    let _gateway = start(
        &arm,
        &format!("ingress --domain {domain} --listen line+unix://{}", socket.display()),
    );

    arm.ip("link set eth0 up");

    send_until_recorded(&socket, &recording, "oven");
}

#[test]
fn a_recorder_without_writers_says_where_it_has_looked() {
    let Some(robot) = Namespace::new() else { return };
    let _lidar = robot.neighbour("10.9.1");
    let dir = tempfile::tempdir().unwrap();
    let line = format!("record --for 0.1s --domain {} -d {}", free_domain(), dir.path().display());

    let output = CommandOutput::of(&mut command(&robot, &line)).succeeds();

    for part in ["by multicast on lo (127.0.0.1)", "(10.9.1.1)", "--interface"] {
        assert!(output.out.contains(part), "{output}");
    }
}

#[test]
fn a_recorder_on_loopback_finds_cyclone_dds_on_its_own_host_and_on_no_other() {
    let Some(robot) = Namespace::new() else { return };
    let other_robot = robot.neighbour("10.9.1");
    let domain = free_domain();
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().display();
    let _recorder = start(&robot, &format!("record -d {folder} --domain {domain} --interface lo"));

    // With its default settings, Cyclone DDS uses the cable alone.
    let publish = |host: &Namespace, topic: &str| {
        let peer = Peer::python("peer.py");
        let mut python = host.command(peer.get_program());
        python.args(peer.get_args()).args(["pub", &domain.to_string(), topic, "Tick", "5"]);
        Child::spawn(python.env_remove("CYCLONEDDS_URI").env("PYTHONDONTWRITEBYTECODE", "1"))
    };
    let _peers = [publish(&other_robot, "other"), publish(&robot, "own")];

    until("the samples are recorded", || recorded::count(dir.path(), "own") == 5);
    assert_eq!(recorded::count(dir.path(), "other"), 0);
}
