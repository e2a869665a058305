//! Snapshots from the trigger on a robot to the incident at the office.
//!
//! A snapshot holds the samples around a trigger. Robot and office are real recorders, each with a
//! folder and a domain. The test carries the upload from one folder to the other itself.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, Writer, now_ns};
use tidewire_capture::upload::{Outbox, deliver};
use tidewire_idl::TypeSupport;
use tidewire_qos::Qos;
use tidewire_skip::{KillOnDrop, free_port};
use tidewire_store::StoreReader;
use tidewire_tests::process::{TIMEOUT, command, command_from_line, exits_with, stdout_of, until};
use tidewire_types::event::{Anomaly, Incident};
use tidewire_types::sensor::Temperature;

fn start_recorder(dir: &Path, domain: u16, options: &str) -> KillOnDrop {
    let mut command = command(&["record", "--domain", &domain.to_string()]);
    KillOnDrop::spawn(command.args(options.split(' ')).arg("-d").arg(dir).stdout(Stdio::null()))
}

fn matched_writer<T: TypeSupport>(bus: &Participant, topic: &str) -> Writer<T> {
    let writer = bus.writer(topic, &Qos::reliable()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    writer
}

/// Runs a command on the recording in `dir`, and returns its standard output.
fn run(line: &str, dir: &Path) -> String {
    stdout_of(&command_from_line(line).arg("-d").arg(dir).output().unwrap())
}

/// The member `snapshots` of a command's JSON output.
fn snapshots(line: &str, dir: &Path) -> Value {
    serde_json::from_str::<Value>(&run(line, dir)).unwrap()["snapshots"].take()
}

fn sample_count(dir: &Path, topic: &str) -> u64 {
    let topics = StoreReader::open(dir).map(|reader| reader.topics()).unwrap_or_default();
    topics.iter().find(|stored| stored.meta.name == topic).map_or(0, |stored| stored.samples)
}

fn http_get_json(address: &str, path: &str) -> Value {
    let mut connection = TcpStream::connect(address).unwrap();
    write!(connection, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        .unwrap();
    let mut response = String::new();
    connection.read_to_string(&mut response).unwrap();
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).expect(&response)
}

/// Kills a recorder in the time after an anomaly, and starts it again. Its snapshot has 5 samples
/// of `rt/motor`.
fn take_interrupted_snapshot(dir: &Path) {
    let domain = free_domain();
    let options = "--ros /motor --snapshot-on anomaly --snapshot-after 1h";
    let recorder = start_recorder(dir, domain, options);
    let bus = Participant::builder().domain(domain).name("base").build().unwrap();
    let motor = matched_writer::<Temperature>(&bus, "rt/motor");
    let anomalies = matched_writer::<Anomaly>(&bus, "anomaly");
    let temperature = Temperature { point: "motor".into(), celsius: 90.0 };

    for _ in 0..2 {
        motor.write(&temperature).unwrap();
    }

    anomalies.write(&Anomaly { point: "motor".into(), ..Anomaly::default() }).unwrap();
    until("the time before the anomaly", || sample_count(dir, "rt/motor") == 2);

    for _ in 0..3 {
        motor.write(&temperature).unwrap();
    }

    until("the time after it", || sample_count(dir, "rt/motor") == 5);

    // The unfinished snapshot is listed only once a recorder has started again.
    drop(recorder);
    assert_eq!(snapshots("info --json", dir), json!([]));

    let _recorder = start_recorder(dir, domain, options);
    until("the list", || snapshots("info --json", dir) != json!([]));
}

/// Checks the snapshot of five temperatures and the anomaly, and returns its id.
fn assert_listed_as_interrupted(robot: &Path) -> String {
    let taken = snapshots("info --json", robot)[0].take();
    assert_eq!(taken["trigger"]["topic"], "anomaly");
    assert_eq!(taken["samples"], 6);
    assert_eq!(taken["interrupted"], true);

    let id = taken["id"].as_str().unwrap();
    let info = run("info", robot);
    assert!(info.lines().any(|line| line.contains(id) && line.contains("interrupted")));
    id.to_owned()
}

/// Delivers `rt/motor` of the robot's snapshots to the office, as from the site `robot1`.
fn upload_motor_topic(robot: PathBuf, office: &Path, cursor: PathBuf) {
    let mut outbox = Outbox::new(robot, cursor, Box::new(|topic| topic == "rt/motor"));
    while let Some(chunk) = outbox.next_chunk().unwrap() {
        deliver(office, "robot1", &chunk, &|topic| topic.to_owned()).unwrap();
        outbox.confirm().unwrap();
    }
}

#[test]
fn a_snapshot_outlives_its_recorder_and_is_shown_with_the_incident_of_its_site() {
    let dir = tempfile::tempdir().unwrap();
    let robot = dir.path().join("robot");
    let office = dir.path().join("office");
    let start_ns = now_ns();
    take_interrupted_snapshot(&robot);
    let end_ns = now_ns();
    let id = assert_listed_as_interrupted(&robot);

    // The office has an incident at that time for each of two robots.
    let domain = free_domain();
    let address = format!("127.0.0.1:{}", free_port());
    let _recorder = start_recorder(&office, domain, &format!("--http {address}"));
    let bus = Participant::builder().domain(domain).name("detect").build().unwrap();
    let incidents = matched_writer::<Incident>(&bus, "incident");

    for (id, point) in [("a1", "robot1/base"), ("b2", "robot2/base")] {
        let incident = Incident {
            id: id.into(),
            point: point.into(),
            start_ns,
            end_ns,
            ..Incident::default()
        };
        incidents.write(&incident).unwrap();
    }

    upload_motor_topic(robot, &office, dir.path().join("cursor"));
    until("the incidents", || sample_count(&office, "incident") == 2);
    until("the import", || snapshots("info --json", &office)[0]["complete"] == true);

    // Only the incident of robot1 has the snapshot, on the command line and over HTTP.
    let shown = snapshots("incident show a1 --json", &office);
    assert_eq!(shown[0]["id"], id);
    assert_eq!(shown[0]["site"], "robot1");
    assert_eq!(shown[0]["topics"][0]["topic"], "rt/motor");
    assert_eq!(shown[0]["samples"], 5);
    assert_eq!(http_get_json(&address, "/api/v1/incidents?id=a1")["snapshots"], shown);
    assert_eq!(snapshots("incident show b2 --json", &office), json!([]));
    assert_eq!(http_get_json(&address, "/api/v1/incidents?id=b2")["snapshots"], json!([]));

    // The suggested command for viewing the snapshot works.
    let view = shown[0]["command"].as_str().unwrap();
    let printed = run("incident show a1", &office);
    assert!(printed.contains(view) && printed.contains("rt/motor"), "{printed}");

    let mut view = command(&view.split(' ').skip(1).collect::<Vec<_>>());
    exits_with(0, &view.arg("--save").arg(dir.path().join("fault.rrd")).output().unwrap());
}

#[test]
fn a_server_imports_the_snapshots_that_are_uploaded_to_its_recording() {
    let dir = tempfile::tempdir().unwrap();
    let robot = dir.path().join("robot");
    let office = dir.path().join("office");
    take_interrupted_snapshot(&robot);
    let mut serve = command_from_line("serve --http 127.0.0.1:0 -d");
    let _server = KillOnDrop::spawn(serve.arg(&office).stdout(Stdio::null()));
    until("the recording", || StoreReader::open(&office).is_ok());

    upload_motor_topic(robot, &office, dir.path().join("cursor"));

    until("the import", || snapshots("info --json", &office)[0]["complete"] == true);
    assert_eq!(sample_count(&office, "rt/motor"), 5);
}
