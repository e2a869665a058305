//! An office and its robots, as real recorders and bridges: what the office has after crashes, what it
//! can ask for, and whom it lets in. `ros/fleet.rs` runs the guide, with ROS 2.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, Writer, now_ns};
use tidewire_qos::Qos;
use tidewire_tests::{
    Child, CommandOutput, Server, StopOnDrop, TIMEOUT, cluster, free_address, participant, scratch,
    text, tidewire, until, wait_for,
};
use tidewire_types::sensor::Temperature;

/// A computer with a folder, a bus and a bridge.
struct Site {
    dir: TempDir,
    bus: Participant,
    bridge_line: String,
    bridge: Option<Child>,
}

impl Site {
    fn new(bridge_line: String) -> Self {
        Self { dir: scratch(), bus: participant(free_domain(), "base"), bridge_line, bridge: None }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = tidewire(&Vec::from_iter(line.split_whitespace()));
        command.current_dir(&self.dir).env("TIDEWIRE_DOMAIN", self.bus.domain().to_string());
        command
    }

    fn run(&self, line: &str) -> CommandOutput {
        CommandOutput::of(&mut self.command(line))
    }

    fn start(&self, line: &str) -> Child {
        Child::spawn(&mut self.command(&format!("{line} --json")))
    }

    fn start_bridge(&mut self) {
        self.bridge = Some(self.start(&self.bridge_line));
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn bridge_status(&self) -> Value {
        serde_json::from_str(&self.run("bridge status log --json").out).unwrap_or_default()
    }

    fn writer(&self, topic: &str) -> Writer<Temperature> {
        let writer = self.bus.writer(topic, &Qos::reliable()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        writer
    }
}

struct Office {
    site: Site,
    address: String,
    recording: PathBuf,
    recorder: Option<Server>,
}

impl Office {
    /// The office of `init fleet`, without its detector.
    fn start() -> Self {
        let mut office = Self::with_bridge(None, "--hand-over");
        office.start_recorder("record");
        office
    }

    fn with_bridge(recording: Option<&Path>, options: &str) -> Self {
        let address = free_address();
        let mut site = Site::new(String::new());
        let recording = recording.map_or_else(|| site.path("office/recording"), Path::to_owned);
        site.bridge_line = format!(
            "bridge --site office --listen tcp/{address} --durable log --authority office/authority \
             --receive * --send */command --namespaced command --upload-to {} {options}",
            text(&recording)
        );
        site.start_bridge();
        Self { site, address, recording, recorder: None }
    }

    fn start_recorder(&mut self, command: &str) {
        let http = free_address();
        let process = self.site.start(&format!("{command} -d office/recording --http {http}"));
        until("the office records", || std::net::TcpStream::connect(&http).is_ok());
        self.recorder = Some(Server { process, http });
    }

    /// A robot that sends `motor` live, and has its recording in `ring`. It is not started.
    fn robot(&self, name: &str, options: &str) -> Site {
        Site::new(format!(
            "bridge --site {name} --connect tcp/{} --durable log --credential own.pem --send motor \
             --receive command --upload-from ring {options}",
            self.address
        ))
    }

    fn join(&self, name: &str, options: &str) -> Site {
        let mut robot = self.robot(name, options);
        robot.start_bridge();
        until("the robot has joined", || self.robot_state(name)["version"].is_string());
        robot
    }

    fn fleet(&self, line: &str) -> CommandOutput {
        self.site.run(&format!("fleet {line} -d {}", text(&self.recording)))
    }

    fn status(&self) -> Value {
        serde_json::from_str(&self.fleet("status --json").out).unwrap_or_default()
    }

    fn robot_state(&self, name: &str) -> Value {
        let status = self.status();
        let mut robots = status["robots"].as_array().into_iter().flatten();
        robots.find(|robot| robot["robot"] == name).cloned().unwrap_or_default()
    }

    fn numbers(&self, topic: &str, robot: &str) -> Vec<u32> {
        numbers(&self.recording, topic, &format!("{robot}/"))
    }
}

/// The recorded numbers of the points that begin so, in ascending order.
fn numbers(recording: &Path, topic: &str, point: &str) -> Vec<u32> {
    let sql = format!(r#"SELECT celsius FROM "{topic}" WHERE point LIKE '{point}%' ORDER BY 1"#);
    let output =
        CommandOutput::of(&mut tidewire(&["query", "-d", text(recording), "--json", &sql]));
    let rows: Vec<Value> = serde_json::from_str(&output.out).unwrap_or_default();
    rows.iter().map(|row| row["celsius"].as_f64().unwrap() as u32).collect()
}

/// Writes numbered samples, and returns their times.
fn write(writer: &Writer<Temperature>, numbers: Range<u32>) -> Range<i64> {
    let start = now_ns();
    for number in numbers {
        writer.write(&Temperature { point: "part".into(), celsius: number.into() }).unwrap();
    }
    start..now_ns()
}

fn instant(time_ns: i64) -> String {
    jiff::Timestamp::from_nanosecond(time_ns.into()).unwrap().to_string()
}

fn between(times: &Range<i64>) -> String {
    format!("--from {} --to {}", instant(times.start), instant(times.end))
}

fn all(numbers: Range<u32>) -> Vec<u32> {
    numbers.collect()
}

#[test]
fn a_robot_keeps_its_samples_until_the_recording_has_them_once() {
    let mut office = Office::start();
    let robot = office.join("robot1", "");
    let motor = robot.writer("motor");
    let backlog = || robot.bridge_status()["sites"][0]["behind"]["samples"].as_u64();

    // Without a recorder, the samples reach the office's log and are not acknowledged.
    office.recorder = None;
    write(&motor, 0..50);
    until("the office's log has them", || {
        office.site.bridge_status()["topics"]
            .as_array()
            .unwrap()
            .iter()
            .any(|flow| flow["samples"] == 50)
    });
    until("the office says what is wrong", || {
        office.site.bridge_status()["troubles"].to_string().contains("no recorder or server")
    });
    assert_eq!(backlog(), Some(50));

    let stop = AtomicBool::new(false);
    let written = std::thread::scope(|scope| {
        let guard = StopOnDrop(&stop);
        let writing = scope.spawn(|| {
            let mut next = 50;
            while !stop.load(Ordering::Relaxed) {
                write(&motor, next..next + 1);
                next += 1;
                std::thread::sleep(Duration::from_millis(2));
            }
            next
        });
        for _ in 0..3 {
            office.recorder = None;
            office.start_recorder("record");
            let before = office.numbers("motor", "robot1").len();
            until("it records again", || office.numbers("motor", "robot1").len() > before);
            office.site.bridge = None;
            office.site.start_bridge();
            let before = office.numbers("motor", "robot1").len();
            until("it bridges again", || office.numbers("motor", "robot1").len() > before + 100);
        }
        drop(guard);
        writing.join().unwrap()
    });

    until("the robot has no backlog", || {
        robot.bridge_status()["topics"]
            .as_array()
            .unwrap()
            .iter()
            .any(|flow| flow["samples"] == written)
            && backlog() == Some(0)
    });
    assert_eq!(office.numbers("motor", "robot1"), all(0..written));
}

#[test]
fn a_bridge_that_stops_has_handed_over_all_that_it_has_published() {
    let mut office = Office::start();
    let robot = office.join("robot1", "");
    let motor = robot.writer("motor");
    let heard = office.site.bus.reader::<Temperature>("motor", &Qos::reliable()).unwrap();

    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _guard = StopOnDrop(&stop);
        scope.spawn(|| {
            for next in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                write(&motor, next..next + 1);
                std::thread::sleep(Duration::from_millis(1));
            }
        });

        // The samples at stake are those that arrive during the last sync, so it stops repeatedly.
        let mut newest = 0;
        for _ in 0..4 {
            let mut hear = || {
                while let Some(sample) = heard.recv_timeout(Duration::ZERO).unwrap() {
                    newest = sample.data.celsius as u32;
                }
                newest
            };
            let before = hear();
            until("samples cross", || hear() > before + 500);
            let mut bridge = office.site.bridge.take().unwrap();
            bridge.signal(libc::SIGINT);
            until("the bridge has stopped", || {
                hear();
                bridge.ended()
            });

            let published = hear();
            let recorded = office.numbers("motor", "robot1").pop().unwrap();
            assert!(recorded >= published, "{recorded} is recorded, {published} published");
            office.site.start_bridge();
        }
    });
}

#[test]
fn the_counts_of_an_office_match_when_it_stops_while_its_robots_send() {
    let office = Site::new(String::new());
    office.run("init fleet").succeeds();
    let address = free_address();
    let mut robot = Site::new(format!(
        "bridge --site robot1 --connect tcp/{address} --durable log --send /motor"
    ));
    robot.start_bridge();
    let motor = robot.writer("rt/motor");
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _guard = StopOnDrop(&stop);
        scope.spawn(|| {
            for next in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                write(&motor, next..next + 1);
                std::thread::sleep(Duration::from_micros(500));
            }
        });

        // An older recording may have any number of samples more, so each run has its own.
        for run in 0..3 {
            let (domain, data) = (office.bus.domain(), office.path(&format!("run{run}")));
            let arguments = format!("listen:={address} domain:={domain} data:={}", text(&data));
            let mut launcher = Child::spawn(
                &mut office.command(&format!("up fleet-office.yaml --for 0 {arguments}")),
            );
            until("samples cross", || numbers(&data.join("recording"), "/motor", "").len() > 500);
            launcher.signal(libc::SIGINT);
            let summary = launcher.rest(2 * TIMEOUT).join("\n");
            assert!(launcher.wait(TIMEOUT).success(), "{summary}");
        }
    });
}

#[test]
fn a_full_log_at_the_office_leaves_the_samples_with_their_robot() {
    const SAMPLES: u32 = 40_000;
    let mut office = Office::with_bridge(None, "--hand-over --max-size 1MB");
    let robot = office.join("robot1", "");
    let motor = robot.writer("motor");
    write(&motor, 0..SAMPLES);
    until("the office says what is wrong", || {
        office.site.bridge_status()["troubles"].to_string().contains("no recorder or server")
    });

    office.start_recorder("record");
    until("the last one is recorded", || {
        office.numbers("motor", "robot1").last() == Some(&(SAMPLES - 1))
            && robot.bridge_status()["sites"][0]["behind"]["samples"] == 0
    });
    assert_eq!(office.numbers("motor", "robot1"), all(0..SAMPLES));
}

#[test]
fn a_request_waits_for_its_robot_arrives_once_and_says_what_is_missing() {
    let mut office = Office::with_bridge(None, "--hand-over");
    office.start_recorder("serve");
    let mut robot = office.join("robot1", "");
    let before_ring = now_ns();
    let _ring = robot.start("record -d ring --max-per-day 20GB");
    let (camera, lidar) = (robot.writer("camera"), robot.writer("lidar"));
    let first = write(&camera, 0..10);
    let second = write(&camera, 10..30);
    write(&camera, 30..40);
    let scans = write(&lidar, 0..5);
    until("the ring has them", || numbers(&robot.path("ring"), "lidar", "").len() == 5);

    robot.bridge = None;
    until("the robot is away", || office.robot_state("robot1")["link"] == "down");
    let ask = |times: &Range<i64>| {
        let line = format!("fetch robot1 {} --no-wait --json", between(times));
        office.fleet(&line).succeeds().json()["id"].as_str().unwrap().to_owned()
    };
    let cancelled = ask(&scans);
    ask(&second);
    office.fleet(&format!("cancel {cancelled}")).succeeds();
    office.fleet(&format!("cancel {cancelled}")).fails_with(1, &["no open request"]);
    assert_eq!(office.status()["requests"][1]["state"], "waiting");

    robot.start_bridge();
    until("the answer has arrived", || office.status()["requests"][1]["state"] == "done");
    assert_eq!(office.numbers("camera", "robot1"), all(10..30));

    // This range overlaps the other, and begins before the ring does.
    let server = office.recorder.as_ref().unwrap();
    let body = json!({"robot": "robot1", "from": instant(before_ring), "to": instant(second.end), "topics": ["cam*", "sonar"]});
    let (status, answer) = server.call("POST /api/v1/fleet/requests", &[], body.to_string());
    assert_eq!(status, 200, "{answer}");
    let request = wait_for("the answer has arrived", || {
        let fleet: Value =
            serde_json::from_str(&server.call("GET /api/v1/fleet", &[], "").1).unwrap();
        Some(fleet["requests"][2].clone()).filter(|request| request["state"] == "done")
    });
    let missing = request["missing"].to_string();
    assert!(missing.contains("no longer has the first") && missing.contains("sonar"), "{missing}");
    assert_eq!(office.numbers("camera", "robot1"), all(0..30));
    assert_eq!(office.numbers("lidar", "robot1"), all(0..0));

    let long_ago = first.start - 7_200_000_000_000..first.start - 3_600_000_000_000;
    office
        .fleet(&format!("fetch robot1 {}", between(&long_ago)))
        .fails_with(1, &["no longer has that time"]);
    office.fleet("fetch robot2 --from 1m").fails_with(1, &["did you mean robot1"]);
    office.fleet("fetch robot1").fails_with(2, &["--from"]);
}

#[test]
fn only_a_token_for_all_tables_sees_robots_and_asks_them() {
    let office = Office::start();
    let mut robot = office.join("robot1", "");
    // A request to a robot that is away stays open.
    robot.bridge = None;
    until("the robot is away", || office.robot_state("robot1")["link"] == "down");
    let server = office.recorder.as_ref().unwrap();
    let [all_tables, one_table] = [("all", "*"), ("one", "motor")].map(|(name, tables)| {
        let add =
            format!("token add {name} -d office/recording --read {tables} --write {tables} --json");
        let token = office.site.run(&add).succeeds().json()["token"].take();
        let header = format!("authorization: Bearer {}", token.as_str().unwrap());
        until("the token is known", || server.call("GET /api/v1/fleet", &[&header], "").0 == 200);
        header
    });
    let call = |token: &str, line: &str| {
        server.call(line, &[token], r#"{"robot": "robot1", "from": "1m"}"#)
    };

    let (_, made) = call(&all_tables, "POST /api/v1/fleet/requests");
    let made: Value = serde_json::from_str(&made).unwrap();
    let cancel = format!("DELETE /api/v1/fleet/requests?id={}", made["id"].as_str().unwrap());
    assert_eq!(call(&one_table, "POST /api/v1/fleet/requests").0, 403);
    assert_eq!(call(&one_table, &cancel).0, 403);
    assert_eq!(call(&all_tables, &cancel).0, 200);

    for route in ["GET /api/v1/fleet", "GET /metrics"] {
        let shows_robot = |token: &str| server.call(route, &[token], "").1.contains("robot1");
        assert!(shows_robot(&all_tables) && !shows_robot(&one_table), "{route}");
    }
}

#[test]
fn a_fetched_range_reaches_every_replica_of_a_cluster_once() {
    let dirs = [scratch(), scratch(), scratch()];
    let nodes = cluster(None, &dirs, &[]);
    let office = Office::with_bridge(Some(&nodes[1].dir), "");
    let robot = office.join("robot1", "");
    let _ring = robot.start("record -d ring --max-per-day 20GB");
    let camera = robot.writer("camera");
    let earlier = write(&camera, 0..10);
    let later = write(&camera, 10..20);

    // A cluster takes a writer's live samples only in their order.
    for times in [later.clone(), earlier.start..later.end] {
        office.fleet(&format!("fetch robot1 {}", between(&times))).succeeds();
    }
    for node in &nodes {
        until("the replica has them", || numbers(&node.dir, "camera", "robot1/") == all(0..20));
    }
}

#[test]
fn a_thinned_topic_is_whole_in_a_snapshot_and_one_that_was_left_out_can_be_fetched() {
    let office = Office::start();
    let robot = office.join("robot1", "--upload-cool-down 1h --upload-per-day 1GB");
    let _ring = robot
        .start("record -d ring --max-per-day 50MB --snapshot-on alarm --snapshot-duration 30s");
    let (camera, alarm) = (robot.writer("camera"), robot.writer("alarm"));
    let listed = || robot.run("info -d ring --json").json()["snapshots"].as_array().unwrap().len();

    write(&camera, 0..500);
    until("the ring has begun", || !numbers(&robot.path("ring"), "camera", "").is_empty());
    assert!(numbers(&robot.path("ring"), "camera", "").len() < 500);
    write(&alarm, 0..1);
    until("the office has the snapshot", || office.numbers("camera", "robot1") == all(0..500));

    write(&camera, 500..600);
    until("the ring has taken them", || {
        // An alarm may overtake the frames, so it is repeated.
        let before = listed();
        write(&alarm, 1..2);
        until("it is listed", || listed() > before);
        numbers(&robot.path("ring"), "camera", "").len() == 600
    });
    let left_out = wait_for("the office hears of the last snapshot", || {
        let left_out = office.status()["left_out"].as_array().unwrap().clone();
        if left_out.len() + 1 == listed() { left_out.last().cloned() } else { None }
    });
    assert_eq!(left_out["why"], "cool-down");
    assert_eq!(office.numbers("camera", "robot1"), all(0..500));

    office
        .fleet(&format!("fetch robot1 --snapshot {}", left_out["id"].as_str().unwrap()))
        .succeeds();
    assert_eq!(office.numbers("camera", "robot1"), all(0..600));
    assert!(!office.status()["left_out"].as_array().unwrap().contains(&left_out));
}

#[test]
fn only_the_holder_of_a_valid_credential_has_its_name() {
    let mut office = Office::start();
    let issue = |name: &str, robot: &Site| {
        office.site.run(&format!("fleet issue {name} -o {}", text(&robot.path("own.pem"))))
    };
    let is_refused =
        |robot: &Site| robot.bridge_status()["troubles"].to_string().contains("not admitted");

    // A robot that has joined without a credential is dropped with the first one, and takes its own
    // as soon as it is there.
    let first = office.join("robot1", "");
    let mut thief = office.robot("robot1", "");
    issue("robot2", &thief).succeeds();
    until("the open link has ended", || office.robot_state("robot1")["link"] == "down");
    let first_motor = first.writer("motor");
    write(&first_motor, 0..3);

    // The holder of another robot's credential gets nowhere, even with the name in it changed.
    thief.run(&thief.bridge_line).fails_with(1, &["credential of \"robot2\""]);
    let stolen = std::fs::read_to_string(thief.path("own.pem")).unwrap();
    std::fs::write(thief.path("own.pem"), stolen.replace("site: robot2", "site: robot1")).unwrap();
    thief.start_bridge();
    let thief_motor = thief.writer("motor");
    write(&thief_motor, 100..103);
    until("the office says so", || is_refused(&office.site));
    assert_eq!(office.numbers("motor", "robot1"), all(0..0));

    issue("robot1", &first).succeeds();
    issue("robot1", &thief).fails_with(1, &["fleet revoke robot1"]);
    until("robot1 is back", || office.numbers("motor", "robot1") == all(0..3));
    let wheels = first.bus.reader::<Temperature>("command", &Qos::reliable()).unwrap();
    let commands = office.site.writer("robot1/command");
    until("it gets commands", || {
        write(&commands, 0..1);
        wheels.recv_timeout(Duration::from_millis(200)).unwrap().is_some()
    });
    assert!(!thief.bridge_status()["topics"].to_string().contains("command"));

    // A revoked credential stays out when its name has a new one.
    office.site.run("fleet revoke robot1").succeeds();
    until("it is out", || is_refused(&first));
    write(&first_motor, 3..6);
    let mut successor = office.robot("robot1", "");
    issue("robot1", &successor).succeeds();
    successor.start_bridge();
    let successor_motor = successor.writer("motor");
    write(&successor_motor, 10..12);
    until("its successor is in", || office.numbers("motor", "robot1").contains(&11));
    assert_eq!(office.numbers("motor", "robot1"), [0, 1, 2, 10, 11]);
    office.site.run("fleet revoke robot7").fails_with(1, &["no valid credential"]);

    office.site.bridge = None;
    std::fs::remove_dir_all(office.site.path("office/authority")).unwrap();
    office.site.run(&office.site.bridge_line).fails_with(1, &["credentials are gone"]);
}

#[test]
fn the_fleet_is_a_table_and_metrics_and_shows_a_name_in_use() {
    let office = Office::start();
    let mut robot = office.join("robot1", "");
    let motor = robot.writer("motor");
    write(&motor, 0..3);
    let mut twin = office.robot("robot1", "");
    twin.start_bridge();
    let twin_motor = twin.writer("motor");
    write(&twin_motor, 100..103);
    until("the twin is refused", || {
        twin.bridge_status()["troubles"].to_string().contains("in use")
    });
    let refused_at = now_ns();

    let server = office.recorder.as_ref().unwrap();
    let sql = "SELECT point, link, version FROM fleet_status WHERE twins = 1 AND bytes_today > 0 AND free_bytes > 0 LIMIT 1";
    let expected = format!("robot1,up,{}", env!("CARGO_PKG_VERSION"));
    until("the table has the robot", || {
        Server::get_csv(&server.http, sql).unwrap().1.contains(&expected)
    });
    let (_, metrics) = server.call("GET /metrics", &[], "");
    assert!(metrics.contains(r#"tidewire_robot_twins{robot="robot1"} 1"#), "{metrics}");
    office.fleet("status").succeeds().stderr_contains(&["a second robot calls itself robot1"]);

    // The twin has run beside the robot, so it does not get the name while that is away.
    until("the robot has been heard well after the twin", || {
        write(&motor, 3..4);
        office.robot_state("robot1")["last_contact_ns"].as_i64() > Some(refused_at + 4_000_000_000)
    });
    robot.bridge = None;
    until("it is away", || office.robot_state("robot1")["link"] == "down");
    robot.start_bridge();
    until("it is back", || {
        write(&motor, 4..5);
        office.numbers("motor", "robot1").contains(&4)
    });
    assert_eq!(office.numbers("motor", "robot1").last(), Some(&4));
}

#[test]
fn a_replay_at_the_office_is_not_recorded_and_commands_no_robot_unless_told() {
    let office = Office::start();
    let robots = ["robot1", "robot2"].map(|name| office.join(name, ""));
    let motors = robots.each_ref().map(|robot| robot.writer("motor"));
    write(&motors[0], 0..3);
    write(&motors[1], 10..14);
    let commands = office.site.bus.writer("robot1/command", &Qos::reliable()).unwrap();
    commands.wait_for_readers(2, TIMEOUT).unwrap();
    write(&commands, 7..8);
    let recorded = |topic| numbers(&office.recording, topic, "").len();
    until("all is recorded", || recorded("motor") == 7 && recorded("robot1/command") == 1);
    let commands_at_robot = || {
        let status = robots[0].bridge_status();
        let mut flows = status["topics"].as_array().unwrap().iter();
        flows.find(|flow| flow["topic"] == "command").map(|flow| flow["samples"].as_u64().unwrap())
    };

    let replay = "replay -d office/recording --rate inf --topics motor robot1/command";
    office.site.run(replay).succeeds().stderr_contains(&["kept from the bridge"]);
    write(&commands, 8..9);
    until("the next command is recorded", || recorded("robot1/command") > 1);
    until("it has arrived", || commands_at_robot() > Some(1));
    assert_eq!(
        (recorded("motor"), recorded("robot1/command"), commands_at_robot()),
        (7, 2, Some(2))
    );

    office.site.run(&format!("{replay} --across-bridges")).succeeds();
    until("the old commands have arrived", || commands_at_robot() >= Some(4));
    assert_eq!(commands_at_robot(), Some(4));

    // One robot can be selected.
    let played = office
        .site
        .run("replay -d office/recording --rate inf --topics motor --robot robot2 --json");
    assert_eq!(played.succeeds().json()["samples"], 4);
    let export = "export -d office/recording --topic motor --json --robot";
    assert_eq!(office.site.run(&format!("{export} robot1 -o one.mcap")).json()["messages"], 3);
    assert_eq!(
        office.site.run(&format!("{export} robot2 -o two.csv")).json()["files"][0]["rows"],
        4
    );
    office.site.run(&format!("{export} robot -o none.mcap")).fails_with(1, &["nothing of a robot"]);
    office
        .site
        .run("replay -d office/recording --robot robot")
        .fails_with(1, &["nothing of a robot"]);
}
