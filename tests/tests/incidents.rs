//! Live detection that is held up or restarted, and `tidewire incident`.
//!
//! An oven reports its temperature once a minute, and a row is the number of a minute. A fault is
//! written as `(row, degrees)`. Detection on the finished recording is the reference for what a
//! live detector must find.

use std::fmt::Write;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_bus::Writer;
use tidewire_bus::testing::free_domain;
use tidewire_qos::Qos;
use tidewire_tests::{
    Child, EPOCH, Server, TIMEOUT, cli, participant, query, scratch, text, tidewire, until,
};
use tidewire_types::event::Incident;
use tidewire_types::sensor::Temperature;

/// The time between two rows, in nanoseconds.
const STEP: i64 = 60_000_000_000;

/// Repeatable noise from 0 to 1: the top 24 bits of a hash of the row.
fn noise(row: i64) -> f64 {
    let hash = (row as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    ((hash ^ hash >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 40) as f64 / 16_777_216.0
}

/// A noisy wave, with an offset at each of the `faults` and the two rows after it.
fn celsius(row: i64, faults: &[(i64, f64)]) -> f64 {
    let fault = faults.iter().find(|(start, _)| (*start..start + 3).contains(&row));
    let offset = fault.map_or(0.0, |(_, degrees)| *degrees);
    20.0 + 3.0 * (row as f64 / 13.0).sin() + 0.2 * noise(row) + offset
}

/// Publishes these rows, with a short pause after each hundred.
pub fn write(writer: &Writer<Temperature>, rows: Range<i64>, faults: &[(i64, f64)]) {
    for row in rows {
        let sample = Temperature { point: "oven".into(), celsius: celsius(row, faults) };
        writer.write_at(&sample, EPOCH + row * STEP).unwrap();
        if row % 100 == 0 {
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

/// The rows of an anomaly.
fn rows_of(found: &Value) -> Range<i64> {
    let row = |key: &str| (found[key].as_i64().unwrap() - EPOCH) / STEP;
    row("start_ns")..row("end_ns") + 1
}

/// The anomalies that a detector closes, up to the one that has this row.
fn closed_until(detector: &Child, last: i64) -> Vec<Value> {
    let mut closed = Vec::new();
    while closed.last().is_none_or(|anomaly| rows_of(anomaly).end <= last) {
        let line = detector.line_where(TIMEOUT, |line| line.contains(r#""phase":"ends""#));
        let mut found: Value = serde_json::from_str(&line).unwrap();
        found.as_object_mut().unwrap().shift_remove("phase");
        closed.push(found);
    }
    closed
}

fn detect_in_recording(dir: &Path) -> Value {
    cli(&["detect", "-d", text(dir), "--json"]).succeeds().json()
}

#[test]
fn a_starved_detector_raises_only_the_alarms_of_the_recording() {
    let scratch = scratch();
    let domain = free_domain();
    let dir = scratch.path().join("run");
    let domain_id = domain.to_string();
    let start =
        |args: &[&str]| Child::spawn(tidewire(args).args(["--json", "--domain", &domain_id]));
    let mut recorder = start(&["record", "-o", text(&dir), "heat"]);
    let mut with_recording = start(&["detect", "--live", "heat", "-d", text(&dir)]);
    let mut live_only = start(&["detect", "--live", "heat"]);
    let plant = participant(domain, "plant");
    let writer = plant.writer("heat", &Qos::reliable()).unwrap();
    writer.wait_for_readers(3, TIMEOUT).unwrap();

    let faults = [(700, 9.0), (2_000, -60.0), (7_300, 300.0)];
    write(&writer, 0..1_000, &faults);
    let mut found_with_recording = closed_until(&with_recording, 700);
    let mut found_live = closed_until(&live_only, 700);

    // While both are stopped, more rows are written than a reader holds, with the second fault.
    with_recording.signal(libc::SIGSTOP);
    live_only.signal(libc::SIGSTOP);
    write(&writer, 1_000..7_000, &faults);
    with_recording.signal(libc::SIGCONT);
    live_only.signal(libc::SIGCONT);

    write(&writer, 7_000..7_600, &faults);
    found_with_recording.extend(closed_until(&with_recording, 7_300));
    found_live.extend(closed_until(&live_only, 7_300));
    for node in [&mut with_recording, &mut live_only, &mut recorder] {
        node.stop(libc::SIGINT);
    }

    // One reads the lost rows from the recording. The other misses their fault, but invents none.
    assert_eq!(json!(found_with_recording), detect_in_recording(&dir));
    let all: Vec<_> = found_with_recording.iter().map(rows_of).collect();
    let fewer: Vec<_> = found_live.iter().map(rows_of).collect();
    let has_lost_fault = |found: &[Range<i64>]| found.iter().any(|range| range.contains(&2_000));
    assert!(has_lost_fault(&all) && !has_lost_fault(&fewer), "{all:?} {fewer:?}");
    let is_recorded = |range: &Range<i64>| {
        all.iter().any(|recorded| recorded.start < range.end && range.start < recorded.end)
    };
    assert!(fewer.iter().all(is_recorded), "{all:?} {fewer:?}");
}

#[test]
fn a_restarted_detector_catches_up_and_remembers_its_verdicts() {
    let scratch = scratch();
    let domain = free_domain();
    let dir = scratch.path().join("run");
    let state = scratch.path().join("state");
    let domain_id = domain.to_string();
    let bus = ["--json", "--domain", &domain_id];
    let start = |args: &[&str]| Child::spawn(tidewire(args).args(bus));
    let incident = |args: &[&str]| cli(&[&["incident"], args, &bus].concat());
    let detect = ["detect", "--live", "heat", "-d", text(&dir), "--state", text(&state)];
    let mut recorder = start(&["record", "-o", text(&dir)]);
    let mut detector = start(&detect);
    let plant = participant(domain, "plant");
    let writer = plant.writer("heat", &Qos::reliable()).unwrap();
    writer.wait_for_readers(2, TIMEOUT).unwrap();

    let faults = [(700, 9.0), (1_050, -60.0)];
    write(&writer, 0..1_000, &faults);
    let first = closed_until(&detector, 700).pop().unwrap();
    let id = first["incident"].as_str().unwrap();
    let acknowledged = incident(&["ack", id, "--note", "door open"]).succeeds().json();
    assert_eq!(acknowledged["verdict"], "acknowledged");
    cli(&detect).fails_with(1, &["in use by process"]);
    detector.stop(libc::SIGINT);

    // This fault is too early for a new warm-up, and happens while no detector runs.
    write(&writer, 1_000..1_300, &faults);
    until("the recorder", || query(&dir, "SELECT count(*) AS n FROM heat")[0]["n"] == 1_300);
    let mut detector = start(&detect);
    let second = closed_until(&detector, 1_050);
    let listed = incident(&["list"]).succeeds().json();
    let known = listed.as_array().unwrap().iter().find(|incident| incident["id"] == id).unwrap();
    assert_eq!(known["verdict"], "acknowledged");
    assert_eq!(known["note"], "door open");
    detector.stop(libc::SIGINT);
    recorder.stop(libc::SIGINT);

    let all = detect_in_recording(&dir);
    let later: Vec<_> =
        all.as_array().unwrap().iter().filter(|anomaly| rows_of(anomaly).start >= 1_000).collect();
    assert_eq!(json!(second), json!(later));
    let sql =
        format!("SELECT DISTINCT first FROM incident WHERE id = '{id}' AND note = 'door open'");
    assert_eq!(query(&dir, &sql), json!([{"first": "celsius"}]));
}

#[test]
fn an_incident_of_one_file_that_is_marked_as_normal_is_withheld_in_the_next() {
    let scratch = scratch();
    let state = scratch.path().join("state");
    let detect = |name: &str, fault: (i64, f64), options: &[&str]| {
        let file = scratch.path().join(name);
        let mut rows = "time,celsius\n".to_owned();
        for row in 0..1_000 {
            writeln!(rows, "{},{}", 1_772_377_200 + 60 * row, celsius(row, &[fault])).unwrap();
        }
        std::fs::write(&file, rows).unwrap();
        cli(&[&["detect", text(&file), "--state", text(&state)], options].concat()).succeeds()
    };
    let incident = |args: &[&str]| cli(&[&["incident"], args, &["--state", text(&state)]].concat());
    incident(&["list"]).fails_with(1, &["holds no detector's state"]);

    let found = detect("monday.csv", (700, 9.0), &["--json", "--incidents"]).json();
    assert_eq!(found.as_array().unwrap().len(), 1, "{found}");
    assert_eq!(found[0]["first"], "celsius", "{found}");
    let id = found[0]["id"].as_str().unwrap();
    assert_eq!(detect("monday.csv", (700, 9.0), &["--json"]).json()[0]["incident"], id);

    incident(&["normal", &id[1..]]).fails_with(1, &[&format!("did you mean {id}?")]);
    incident(&["normal", id, "--note", "cleaning"]).succeeds();
    assert!(incident(&["list"]).succeeds().out.contains("cleaning"));

    let similar = detect("tuesday.csv", (782, 9.0), &[]);
    assert!(similar.out.contains("0 incidents found, and 1 withheld as normal"), "{similar}");
    let stronger = detect("wednesday.csv", (782, 200.0), &["--json", "--incidents"]).json();
    assert_eq!(stronger[0]["verdict"], "unreviewed", "{stronger}");
}

#[test]
fn a_late_review_lengthens_neither_the_recording_nor_its_replay() {
    let folder = scratch();
    let dir = folder.path().join("run");
    let domain = free_domain();
    let in_domain = format!("--domain={domain}");
    let mut recorder = Child::spawn(&mut tidewire(&["record", "-d", text(&dir), &in_domain]));
    let bus = participant(domain, "detector");
    let writer = bus.writer::<Incident>("incident", &Qos::reliable()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    let incident =
        Incident { id: "3f09a1c27b".into(), point: "oven".into(), ..Incident::default() };
    // A replay that waited from this time until the review would never end.
    let in_2020 = 1_600_000_000_000_000_000;
    writer.write_at(&incident, in_2020).unwrap();
    let time_range = || {
        let info = cli(&["info", "-d", text(&dir)]).out;
        info.lines().find(|line| line.starts_with("time:")).map(str::to_owned)
    };
    until("the incident is recorded", || time_range().is_some());
    recorder.stop(libc::SIGINT);
    let before = time_range();

    let server = Server::serve(&dir);
    let review = json!({"id": incident.id, "verdict": "acknowledged", "note": "seen"});
    let headers = ["Content-Type: application/json"];
    let (status, body) = server.call("POST /api/v1/incidents/review", &headers, review.to_string());
    assert_eq!(status, 200, "{body}");
    server.stop();

    assert_eq!(time_range(), before);
    let replay = ["replay", "-d", text(&dir), &in_domain, "--wait", "0", "--json"];
    assert_eq!(cli(&replay).succeeds().json()["samples"], 1);
    let only_reviews = [&replay[..], &["--topics", "incident_review"]].concat();
    assert_eq!(cli(&only_reviews).succeeds().json()["samples"], 1);
}
