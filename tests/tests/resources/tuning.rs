//! How nodes apply the tuning messages of their launcher.

use serde_json::json;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Launched, root};

use super::*;

fn node(kind: &str, domain: u16, params: &Value, tuning: &Value) -> Launched {
    let mut node =
        Launched::start(&json!({"name": kind, "kind": kind, "domain": domain, "params": params}));
    node.send(&json!({ "tune": tuning }));
    node.receive("ready", |_| true);
    node
}

fn detector(domain: u16, waiting: &Value) -> Launched {
    let params = json!({"models": [root().join("launch/models/vibration.twm")]});
    node("detect", domain, &params, &json!({ "waiting": waiting }))
}

fn pump(domain: u16) -> Launched {
    node("pump", domain, &json!({}), &json!({}))
}

fn stop(mut node: Launched) -> Value {
    node.send(&json!({"stop": "drain"}));
    let last = node.receive("final", |_| true);
    assert!(node.child.wait(TIMEOUT).success());
    last
}

#[test]
fn a_recorder_applies_its_commit_interval_and_loses_nothing() {
    let (sandbox, domain) = (Sandbox::new(), free_domain());
    let params = json!({"dir": sandbox.path("recording")});
    let mut recorder = node("record", domain, &params, &json!({"commit_ms": 3_600_000}));
    let pump = pump(domain);
    let count = |report: &Value, name| report["topics"]["vibration"][name].as_u64().unwrap_or(0);
    recorder.receive("stats", |it| count(it, "received") > count(it, "recorded") + 2000);
    stop(pump);
    let last = stop(recorder);
    assert_eq!(count(&last, "recorded"), count(&last, "received"));
}

#[test]
fn a_viewer_applies_its_decimation() {
    let (sandbox, domain) = (Sandbox::new(), free_domain());
    let viewers = [("all.rrd", 1), ("few.rrd", 8)].map(|(file, shows)| {
        let params = json!({"target": format!("save:{}", sandbox.path(file).display())});
        node("view", domain, &params, &json!({ "shows": shows }))
    });
    let size = |file| fs::metadata(sandbox.path(file)).map_or(0, |it| it.len());
    let pump = pump(domain);
    until("much is drawn", || size("all.rrd") > 400_000);
    stop(pump);
    _ = viewers.map(stop);
    assert!(size("few.rrd") < size("all.rrd") / 2, "{} of {}", size("few.rrd"), size("all.rrd"));
}

#[test]
fn a_detector_batches_samples() {
    let (_sandbox, domain) = (Sandbox::new(), free_domain());
    let mut detector = detector(domain, &json!({"gather": {"ms": 40}}));
    let pump = pump(domain);
    // In four reports in a row, most samples have waited for their batch.
    let mut in_a_row = 0;
    detector.receive("latency", |measured| {
        let taken = measured.as_array().unwrap().iter().filter(|it| it["stage"] == "bus");
        let pairs = taken.flat_map(|it| it["times"]["counts"].as_array().unwrap());
        let vote = |pair: &Value| {
            pair[1].as_i64().unwrap() * if pair[0].as_u64() > Some(8_000_000) { 1 } else { -1 }
        };
        in_a_row = if pairs.map(vote).sum::<i64>() > 0 { in_a_row + 1 } else { 0 };
        in_a_row == 4
    });
    _ = [pump, detector].map(stop);
}

#[test]
fn a_detector_spins_and_sleeps_again() {
    let _sandbox = Sandbox::new();
    let mut detector = detector(free_domain(), &json!("spin"));
    let pid = detector.child.pid() as u32;
    // Waits until, in three reports in a row, its main thread has slept (or has not) since the report before.
    let comes_to = |detector: &mut Launched, sleeps: bool| {
        let (mut before, mut in_a_row) = (String::new(), 0);
        detector.receive("stats", |_| {
            let now = status(pid, "voluntary_ctxt_switches");
            in_a_row = if (now != before) == sleeps { in_a_row + 1 } else { 0 };
            before = now;
            in_a_row == 3
        });
    };
    comes_to(&mut detector, false);
    detector.send(&json!({"tune": {"waiting": "sleep"}}));
    comes_to(&mut detector, true);
    stop(detector);
}
