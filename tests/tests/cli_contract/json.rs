//! The JSON of the commands that inspect files or the host.

use serde_json::{Value, json};
use tidewire_tests::{EPOCH, cli, scratch, text};

use super::make_recording;

#[test]
fn listings_of_files_are_json_on_request() {
    let dir = scratch();
    let recording = make_recording(&dir);

    let info = cli(&["info", text(&recording), "--json"]).succeeds().json();
    let vibration =
        info["topics"].as_array().unwrap().iter().find(|topic| topic["topic"] == "vibration");
    let vibration = vibration.unwrap();
    assert_eq!(vibration["samples"], 100);
    assert_eq!(vibration["first"], EPOCH);
    assert_eq!(vibration["last"], EPOCH + 99 * 5_000_000);
    assert_eq!(vibration["points"], json!(["plant/pump1"]));
    assert_eq!(vibration["type"], "tidewire::sensor::Vibration");

    let verify = cli(&["verify", text(&recording), "--json"]).succeeds().json();
    assert_eq!(verify["ok"], true);
    assert_eq!(verify["samples"], 110);
    assert_eq!(verify["rows"], 0);
    assert_eq!(verify["problems"], json!([]));

    let profiles = cli(&["qos", "list", "--json"]).succeeds().json();
    assert!(profiles.as_array().is_some_and(|names| names.iter().all(Value::is_string)));

    let names = cli(&["idl", "print", "--json"]).succeeds().json();
    assert!(names.as_array().unwrap().contains(&json!("tidewire::sensor::Vibration")), "{names}");
    let ty = cli(&["idl", "print", "tidewire::sensor::Vibration", "--json"]).succeeds().json();
    assert_eq!(ty["name"], "tidewire::sensor::Vibration");
    let check = cli(&["idl", "check", "idl/types", "--json"]).succeeds().json();
    assert_eq!(check[0]["ok"], true);

    let same = cli(&["qos", "check", "Event", "Event", "--json"]).succeeds().json();
    assert_eq!(same, json!({"match": true, "mismatches": []}));
    let launch_check = cli(&["check", "launch/demo.yaml", "--json"]).succeeds().json();
    assert_eq!(launch_check["ok"], true);
    assert_eq!(launch_check["problems"], json!([]));
}

#[test]
fn doctor_reports_a_verdict_and_a_remedy_for_each_check() {
    let output = cli(&["doctor", "--json"]);
    let checks = output.json();
    let checks = checks.as_array().unwrap();

    let names: Vec<_> = checks.iter().filter_map(|check| check["name"].as_str()).collect();
    for name in ["multicast", "socket buffers", "shared memory", "durability", "disk", "viewer"] {
        assert!(names.contains(&name), "{name} is not checked: {names:?}");
    }

    for check in checks {
        let verdict = check["verdict"].as_str().unwrap();
        assert!(["ok", "warn", "fail"].contains(&verdict), "{check}");
        assert_eq!(check["remedy"].is_null(), verdict == "ok", "{check}");
    }

    let failed = checks.iter().any(|check| check["verdict"] == "fail");
    assert_eq!(output.code, Some(i32::from(failed)), "{output}");

    let text = cli(&["doctor"]);
    assert!(names.iter().all(|name| text.out.contains(name)), "{text}");

    let nowhere = cli(&["doctor", "--dir", "/no/such/folder", "--json"]).fails(1).json();
    let disk = nowhere.as_array().unwrap().iter().find(|check| check["name"] == "disk").unwrap();
    assert_eq!(disk["verdict"], "fail");
}

#[test]
fn a_bench_prints_one_json_line_per_metric() {
    let dir = scratch();
    let args = ["bench", "store", "--json", "--samples", "2000", "--dir", text(dir.path())];
    let output = cli(&args).succeeds();

    assert!(output.out.lines().count() >= 2, "{output}");
    for metric in output.json_lines() {
        let keys: Vec<_> = metric.as_object().unwrap().keys().map(String::as_str).collect();
        let known = ["name", "unit", "ours", "peer", "theirs", "ratio", "ratio_range"];
        assert_eq!(keys, known, "{metric}");
        let number = |value: &Value| value.as_f64().unwrap();
        assert!(number(&metric["ours"]) > 0.0 && number(&metric["theirs"]) > 0.0, "{metric}");
        let range = metric["ratio_range"].as_array().unwrap();
        let [low, ratio, high] = [&range[0], &metric["ratio"], &range[1]].map(number);
        assert!(0.0 < low && low <= ratio && ratio <= high, "{metric}");
    }
}
