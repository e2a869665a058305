//! Snapshots from the trigger on a robot to the incident at the office.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, Writer, now_ns};
use tidewire_capture::upload::{Outbox, deliver};
use tidewire_idl::TypeSupport;
use tidewire_qos::Qos;
use tidewire_skip::{KillOnDrop, free_port};
use tidewire_store::StoreReader;
use tidewire_types::event::{Anomaly, Incident};
use tidewire_types::sensor::Temperature;

use crate::common::{TIMEOUT, command, exits_with, text, until};

fn record(dir: &Path, domain: u16, options: &str) -> KillOnDrop {
    let mut command = command(&["record", "--domain", &domain.to_string()]);
    KillOnDrop::spawn(command.args(options.split(' ')).arg("-d").arg(dir).stdout(Stdio::null()))
}

fn writer<T: TypeSupport>(bus: &Participant, topic: &str) -> Writer<T> {
    let writer = bus.writer(topic, &Qos::reliable()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    writer
}

fn run(line: &str, dir: &Path) -> String {
    let output = command(&line.split(' ').collect::<Vec<_>>()).arg("-d").arg(dir).output().unwrap();
    exits_with(0, &output);
    text(&output.stdout)
}

fn snapshots(line: &str, dir: &Path) -> Value {
    serde_json::from_str::<Value>(&run(line, dir)).unwrap()["snapshots"].take()
}

fn recorded(dir: &Path, topic: &str) -> u64 {
    let topics = StoreReader::open(dir).map(|reader| reader.topics()).unwrap_or_default();
    topics.iter().find(|it| it.meta.name == topic).map_or(0, |it| it.samples)
}

fn get(address: &str, path: &str) -> Value {
    let mut connection = TcpStream::connect(address).unwrap();
    write!(connection, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        .unwrap();
    let mut response = String::new();
    connection.read_to_string(&mut response).unwrap();
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).expect(&response)
}

/// Kills a recorder in the time after an anomaly, and starts it again. Its snapshot has 5 samples of `rt/motor`.
fn take_interrupted_snapshot(dir: &Path) {
    let domain = free_domain();
    let options = "--ros /motor --snapshot-on anomaly --snapshot-after 1h";
    let recorder = record(dir, domain, options);
    let bus = Participant::builder().domain(domain).name("base").build().unwrap();
    let motor = writer::<Temperature>(&bus, "rt/motor");
    let anomalies = writer::<Anomaly>(&bus, "anomaly");
    let temperature = Temperature { point: "motor".into(), celsius: 90.0 };
    (0..2).for_each(|_| motor.write(&temperature).unwrap());
    anomalies.write(&Anomaly { point: "motor".into(), ..Anomaly::default() }).unwrap();
    until("the time before the anomaly", || recorded(dir, "rt/motor") == 2);
    (0..3).for_each(|_| motor.write(&temperature).unwrap());
    until("the time after it", || recorded(dir, "rt/motor") == 5);
    drop(recorder);
    assert_eq!(snapshots("info --json", dir), json!([]));
    let _recorder = record(dir, domain, options);
    until("the list", || snapshots("info --json", dir) != json!([]));
}

#[test]
fn a_snapshot_outlives_its_recorder_and_is_shown_with_the_incident_of_its_site() {
    let dir = tempfile::tempdir().unwrap();
    let robot = dir.path().join("robot");
    let office = dir.path().join("office");
    let start_ns = now_ns();
    take_interrupted_snapshot(&robot);
    let end_ns = now_ns();
    let taken = snapshots("info --json", &robot)[0].take();
    assert_eq!(taken["trigger"]["topic"], "anomaly");
    assert_eq!((&taken["samples"], &taken["interrupted"]), (&json!(6), &json!(true)));
    let id = taken["id"].as_str().unwrap();
    assert!(run("info", &robot).lines().any(|it| it.contains(id) && it.contains("interrupted")));

    let domain = free_domain();
    let address = format!("127.0.0.1:{}", free_port());
    let _recorder = record(&office, domain, &format!("--http {address}"));
    let bus = Participant::builder().domain(domain).name("detect").build().unwrap();
    let incidents = writer::<Incident>(&bus, "incident");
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
    let mut outbox = Outbox::new(robot, dir.path().join("cursor"), Box::new(|it| it == "rt/motor"));
    while let Some(chunk) = outbox.next_chunk().unwrap() {
        deliver(&office, "robot1", &chunk, &|topic| topic.to_owned()).unwrap();
        outbox.confirm().unwrap();
    }
    until("the incidents", || recorded(&office, "incident") == 2);
    until("the import", || snapshots("info --json", &office)[0]["complete"] == true);

    let shown = snapshots("incident show a1 --json", &office);
    assert_eq!((&shown[0]["id"], &shown[0]["site"]), (&json!(id), &json!("robot1")));
    assert_eq!(shown[0]["topics"][0]["topic"], "rt/motor");
    assert_eq!(shown[0]["samples"], 5);
    assert_eq!(get(&address, "/api/v1/incidents?id=a1")["snapshots"], shown);
    assert_eq!(snapshots("incident show b2 --json", &office), json!([]));
    assert_eq!(get(&address, "/api/v1/incidents?id=b2")["snapshots"], json!([]));

    let view = shown[0]["command"].as_str().unwrap();
    let printed = run("incident show a1", &office);
    assert!(printed.contains(view) && printed.contains("rt/motor"), "{printed}");
    let mut view = command(&view.split(' ').skip(1).collect::<Vec<_>>());
    exits_with(0, &view.arg("--save").arg(dir.path().join("fault.rrd")).output().unwrap());
}
