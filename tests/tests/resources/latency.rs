//! The latency report of `tidewire up --latency`, `tidewire latency` and the benchmark of the whole
//! path.
//!
//! The fixture is a simulated pump with a recorder and a detector. The report has a line for each
//! stage (`wake`, `bus`, `work` or `disk`), node and topic.

use tidewire_bus::testing::free_domain;
use tidewire_tests::root;

use super::*;

/// Returns the first object of a JSON array that has all these keys and values.
fn find_line(lines: &Value, keys: &[(&str, &str)]) -> Value {
    let matches = |line: &&Value| keys.iter().all(|(key, value)| line[key] == *value);
    lines.as_array().unwrap().iter().find(matches).expect("a line").clone()
}

fn recorded_samples(sandbox: &Sandbox) -> u64 {
    tidewire_store::StoreReader::open(sandbox.path("run/recorder"))
        .map_or(0, |reader| reader.topics().iter().map(|topic| topic.samples).sum())
}

/// Stops the pump for 200 ms, during which it misses every deadline.
fn stall_pump(run: &Run) {
    let pump = run.pid("pump").to_string();
    for signal in ["-STOP", "-CONT"] {
        Command::new("kill").args([signal, &pump]).status().unwrap();
        std::thread::sleep(std::time::Duration::from_millis(200));
    }
}

/// Asserts that each stage has timed all `written` samples, and that the pump was late but the bus
/// was not.
fn assert_stages_are_timed(summary: &Value, written: &Value) {
    let line = |stage, node, topic| {
        find_line(&summary["latency"], &[("stage", stage), ("node", node), ("topic", topic)])
    };
    let wake = line("wake", "pump", "");
    let bus = line("bus", "recorder", "vibration");
    let disk = line("disk", "recorder", "vibration");

    assert_eq!([&wake, &bus, &disk].map(|stage| &stage["samples"]), [written; 3]);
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
}

/// Checks `tidewire latency` on the folder of the run, and on its recording alone.
fn assert_command_agrees(sandbox: &Sandbox, summary: &Value, written: &Value) {
    assert_eq!(sandbox.cli("latency run --json").succeeds().json(), summary["latency"]);
    let table = sandbox.cli("latency run").succeeds().out;
    assert!(
        ["P99.99", "TOO LATE", "until it was on disk"].iter().all(|phrase| table.contains(phrase)),
        "{table}"
    );
    assert!(sandbox.read("run/latency.html").contains("<rect"));

    let alone = sandbox.cli("latency run/recorder --json --html alone.html").succeeds().json();
    assert_eq!(find_line(&alone, &[("topic", "vibration")])["samples"], *written);
    assert!(sandbox.read("alone.html").contains("vibration"));

    sandbox.cli("latency run/logs").fails_with(1, &["neither the folder of a run nor a recording"]);
}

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
    until("samples are recorded", || recorded_samples(&sandbox) > 500);

    stall_pump(&run);
    let before = recorded_samples(&sandbox);
    until("more are", || recorded_samples(&sandbox) > before + 1000);
    let Outcome { summary, stderr, succeeded } = run.interrupt();

    assert!(succeeded && stderr.contains("pump missed its deadline for"), "{stderr}");
    let written = find_line(&summary["topics"], &[("topic", "vibration")])["written"].clone();
    assert_stages_are_timed(&summary, &written);
    assert_command_agrees(&sandbox, &summary, &written);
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
