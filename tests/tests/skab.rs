//! An experiment of the SKAB water circuit: replayed, monitored for anomalies, recorded and
//! queried.
//!
//! SKAB is a public data set with labelled faults, and `launch/skab.yaml` plays it. The test is
//! skipped on a machine without the data.

use std::time::Duration;

use serde_json::Value;
use tidewire_tests::{Child, query, text, tidewire};

/// The file of the experiment, within the data set.
const EXPERIMENT: &str = "valve1/0.csv";

fn rows_of(dir: &std::path::Path, sql: &str) -> Vec<Value> {
    query(dir, sql).as_array().unwrap().clone()
}

/// Launches the experiment at 300 times its speed into the folder `out`, and returns the report.
fn run_experiment(skab: &std::path::Path, out: &str) -> Value {
    let folder = format!("data:={}", text(skab));
    let experiment = format!("run:={EXPERIMENT}");
    let args = ["up", "launch/skab.yaml", "--json", "-o", out, &folder, &experiment, "speed:=300"];
    let mut run = Child::spawn(&mut tidewire(&args));

    let lines = run.rest(Duration::from_secs(120));
    let report: Value = serde_json::from_str(lines.last().expect("one JSON object")).unwrap();
    assert!(run.wait(Duration::from_secs(10)).success(), "{report}");
    report
}

/// Asserts that each sample has reached every stage, and that `skab` has one for each of the file's
/// `rows`.
fn assert_nothing_is_lost(report: &Value, rows: u64) {
    for row in report["topics"].as_array().expect("topics") {
        let written = row["written"].as_u64().expect("written");
        for count in ["received", "recorded", "queried"] {
            assert_eq!(row[count].as_u64(), Some(written), "{count}: {row}");
        }
        if row["topic"] == "skab" {
            assert_eq!(written, rows, "one sample per row of the file");
        }
    }
}

#[test]
fn a_fault_of_a_real_test_bed_is_noticed_and_shown_beside_its_sensors() {
    let Some(skab) = tidewire_skip::public_data("skab") else { return };
    let csv = std::fs::read_to_string(skab.join(EXPERIMENT)).unwrap();
    // The first line is the header.
    let rows = csv.lines().filter(|line| !line.trim().is_empty()).count() as u64 - 1;
    let scratch = tempfile::tempdir().unwrap();

    let report = run_experiment(&skab, text(scratch.path()));

    assert_nothing_is_lost(&report, rows);

    let recording = scratch.path().join("bench");
    let hits = rows_of(
        &recording,
        "SELECT a.point, count(*) AS n FROM anomaly a JOIN skab_label l \
         ON l.time BETWEEN to_timestamp_nanos(a.start_ns) AND to_timestamp_nanos(a.end_ns) \
         WHERE l.channel = 'anomaly' AND l.value = 1 GROUP BY a.point",
    );
    assert!(!hits.is_empty(), "no anomaly meets the labelled fault");

    let sensors_with_scores = rows_of(
        &recording,
        "SELECT s.time, s.pressure, s.volume_flow_rate_rms, a.score FROM skab s JOIN anomaly a \
         ON s.time BETWEEN to_timestamp_nanos(a.start_ns) AND to_timestamp_nanos(a.end_ns) \
         ORDER BY s.time LIMIT 10",
    );
    assert_eq!(sensors_with_scores.len(), 10);
    assert!(sensors_with_scores[0]["volume_flow_rate_rms"].is_f64(), "{}", sensors_with_scores[0]);
}
