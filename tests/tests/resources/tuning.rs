//! How nodes apply the tuning messages of their launcher.
//!
//! The test plays the launcher: it sends control messages to a [`Launched`] node, and receives its
//! reports. Each test holds a [`Sandbox`], which keeps the other tests of resources from running.

use serde_json::json;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Launched, root};

use super::*;

/// Starts a built-in node, tunes it, and waits until it is ready.
fn start_node(kind: &str, domain: u16, params: &Value, tuning: &Value) -> Launched {
    let mut node =
        Launched::start(&json!({"name": kind, "kind": kind, "domain": domain, "params": params}));
    node.send(&json!({ "tune": tuning }));
    node.receive("ready", |_| true);
    node
}

fn start_detector(domain: u16, waiting: &Value) -> Launched {
    let params = json!({"models": [root().join("launch/models/vibration.twm")]});
    start_node("detect", domain, &params, &json!({ "waiting": waiting }))
}

fn start_pump(domain: u16) -> Launched {
    start_node("pump", domain, &json!({}), &json!({}))
}

/// Stops a node, and returns its final report.
fn stop(mut node: Launched) -> Value {
    node.send(&json!({"stop": "drain"}));
    let final_report = node.receive("final", |_| true);
    assert!(node.child.wait(TIMEOUT).success());
    final_report
}

#[test]
fn a_recorder_applies_its_commit_interval_and_loses_nothing() {
    let sandbox = Sandbox::new();
    let domain = free_domain();
    let params = json!({"dir": sandbox.path("recording")});
    let mut recorder = start_node("record", domain, &params, &json!({"commit_ms": 3_600_000}));
    let pump = start_pump(domain);
    let count = |report: &Value, name| report["topics"]["vibration"][name].as_u64().unwrap_or(0);

    // With a commit each hour, the recorded samples fall behind the received ones.
    recorder.receive("stats", |stats| count(stats, "received") > count(stats, "recorded") + 2000);
    stop(pump);
    let final_report = stop(recorder);

    assert_eq!(count(&final_report, "recorded"), count(&final_report, "received"));
}

#[test]
fn a_viewer_applies_its_decimation() {
    let sandbox = Sandbox::new();
    let domain = free_domain();
    // One viewer shows each sample, and the other one of eight.
    let viewers = [("all.rrd", 1), ("few.rrd", 8)].map(|(file, shows)| {
        let params = json!({"target": format!("save:{}", sandbox.path(file).display())});
        start_node("view", domain, &params, &json!({ "shows": shows }))
    });
    let size = |file| fs::metadata(sandbox.path(file)).map_or(0, |metadata| metadata.len());

    let pump = start_pump(domain);
    until("much is drawn", || size("all.rrd") > 400_000);
    stop(pump);
    for viewer in viewers {
        stop(viewer);
    }

    assert!(size("few.rrd") < size("all.rrd") / 2, "{} of {}", size("few.rrd"), size("all.rrd"));
}

/// Whether most samples of a latency report have waited on the bus for more than 8 ms.
fn most_samples_waited(report: &Value) -> bool {
    let mut slow = 0;
    let mut fast = 0;
    for line in report.as_array().unwrap().iter().filter(|line| line["stage"] == "bus") {
        for bucket in line["times"]["counts"].as_array().unwrap() {
            let latency_ns = bucket[0].as_u64();
            let count = bucket[1].as_i64().unwrap();
            if latency_ns > Some(8_000_000) {
                slow += count;
            } else {
                fast += count;
            }
        }
    }
    slow > fast
}

#[test]
fn a_detector_batches_samples() {
    let _sandbox = Sandbox::new();
    let domain = free_domain();
    let mut detector = start_detector(domain, &json!({"gather": {"ms": 40}}));
    let pump = start_pump(domain);

    // In four reports in a row, most samples have waited for their batch.
    let mut in_a_row = 0;
    detector.receive("latency", |measured| {
        in_a_row = if most_samples_waited(measured) { in_a_row + 1 } else { 0 };
        in_a_row == 4
    });

    stop(pump);
    stop(detector);
}

/// What a node's main thread has done between two reports.
#[derive(Clone, Copy, PartialEq)]
enum Waiting {
    Spins,
    Sleeps,
}

/// Waits until the detector's main thread behaves as expected in three reports in a row.
fn await_waiting(detector: &mut Launched, expected: Waiting) {
    let pid = detector.child.pid() as u32;
    let mut before = String::new();
    let mut in_a_row = 0;
    detector.receive("stats", |_| {
        let now = proc_status(pid, "voluntary_ctxt_switches");
        let observed = if now == before { Waiting::Spins } else { Waiting::Sleeps };
        in_a_row = if observed == expected { in_a_row + 1 } else { 0 };
        before = now;
        in_a_row == 3
    });
}

#[test]
fn a_detector_spins_and_sleeps_again() {
    let _sandbox = Sandbox::new();
    let mut detector = start_detector(free_domain(), &json!("spin"));
    await_waiting(&mut detector, Waiting::Spins);

    detector.send(&json!({"tune": {"waiting": "sleep"}}));

    await_waiting(&mut detector, Waiting::Sleeps);
    stop(detector);
}
