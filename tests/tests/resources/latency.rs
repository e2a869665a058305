//! The latency report of a run.

use tidewire_bus::testing::free_domain;
use tidewire_tests::root;

use super::*;

#[test]
fn each_sample_is_timed_at_each_stage_and_missed_deadlines_are_counted() {
    let sandbox = Sandbox::new();
    let file = format!(
        "domain: {}\nnodes:\n  \
           recorder: {{kind: record, resources: {{deadline: 1h}}}}\n  \
           detector: {{kind: detect, needs: recorder, params: {{models: '{}'}}}}\n  \
           pump: {{kind: pump, needs: [recorder, detector], resources: {{deadline: 20ms}}}}\n",
        free_domain(),
        root().join("launch/models/vibration.twm").display()
    );
    let run = sandbox.up("run", &file, "--latency");
    let recorded = || {
        tidewire_store::StoreReader::open(sandbox.path("run/recorder"))
            .map_or(0, |it| it.topics().iter().map(|it| it.samples).sum())
    };
    until("samples are recorded", || recorded() > 500u64);
    // The pump misses every deadline while it is stopped.
    let pump = run.pid("pump").to_string();
    for signal in ["-STOP", "-CONT"] {
        Command::new("kill").args([signal, &pump]).status().unwrap();
        std::thread::sleep(std::time::Duration::from_millis(200));
    }
    let before = recorded();
    until("more are", || recorded() > before + 1000);
    let (summary, stderr, succeeded) = run.end();
    assert!(succeeded && stderr.contains("pump missed its deadline for"), "{stderr}");
    let find = |all: &Value, keys: &[(&str, &str)]| {
        all.as_array()
            .unwrap()
            .iter()
            .find(|it| keys.iter().all(|(key, value)| it[key] == *value))
            .expect("a line")
            .clone()
    };
    let written = find(&summary["topics"], &[("topic", "vibration")])["written"].clone();
    let line = |stage, node, topic| {
        find(&summary["latency"], &[("stage", stage), ("node", node), ("topic", topic)])
    };
    let (wake, bus) = (line("wake", "pump", ""), line("bus", "recorder", "vibration"));
    assert_eq!(
        [&wake, &bus, &line("disk", "recorder", "vibration")].map(|it| &it["samples"]),
        [&written; 3]
    );
    assert!(wake["missed"].as_u64() >= Some(150) && bus["missed"] == 0, "{wake} {bus}");
    assert!(
        line("work", "detector", "")["samples"].as_u64()
            >= line("bus", "detector", "vibration")["samples"].as_u64()
    );
    assert!(
        ["p50_ns", "p90_ns", "p99_ns", "p999_ns", "max_ns"]
            .map(|key| bus[key].as_i64().unwrap())
            .is_sorted()
    );

    assert_eq!(sandbox.cli("latency run --json").succeeds().json(), summary["latency"]);
    let table = sandbox.cli("latency run").succeeds().out;
    assert!(
        ["P99.99", "TOO LATE", "until it was on disk"].iter().all(|it| table.contains(it)),
        "{table}"
    );
    assert!(sandbox.read("run/latency.html").contains("<rect"));
    let alone = sandbox.cli("latency run/recorder --json --html alone.html").succeeds().json();
    assert_eq!(find(&alone, &[("topic", "vibration")])["samples"], written);
    assert!(sandbox.read("alone.html").contains("vibration"));
    sandbox.cli("latency run/logs").fails_with(1, &["neither the folder of a run nor a recording"]);
}

#[test]
fn the_bench_has_every_metric_of_both_sides() {
    let sandbox = Sandbox::new();
    let metrics = tidewire_bench::path::run(
        &binary(),
        sandbox.dir.path(),
        1,
        "idle: ",
        &mut |_| {},
        &mut |_| {},
    );
    let metrics = serde_json::to_value(metrics.unwrap()).unwrap();
    let [timed @ .., lost] = &metrics.as_array().unwrap()[..] else { panic!("{metrics}") };
    assert_eq!(timed.len(), 7);
    for metric in timed {
        assert!(
            ["ours", "theirs"].iter().all(|side| metric[side].as_f64() > Some(0.0)),
            "{metric}"
        );
    }
    assert_eq!(lost["ours"], 0.0);
}
