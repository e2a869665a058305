//! The rows that MQTT payloads become: plain values, JSON, line protocol, retained messages and
//! Sparkplug B.
//!
//! A [`Plant`] runs mosquitto, an ingress that subscribes to it, and a recorder.

use std::process::Command;

use serde_json::{Value, json};
use tidewire_skip::venv;
use tidewire_tests::{Child, recorded, root};

use super::Plant;

fn columns(plant: &Plant, table: &str, columns: &[&str]) -> Value {
    recorded::columns(&plant.path("recording"), table, columns)
}

/// Publishes valid messages for four tables, and between them four that must be rejected.
fn publish_good_and_bad_payloads(plant: &Plant) {
    plant.publish("plant/oslo/pump/flow", &["-l"], b"21\n21.5\n21.5\n");

    // Two are malformed, and one is too large.
    plant.send("bad/json", "{\"a\": ");
    plant.publish("bad/bytes", &["-s"], &[0xff, 0xfe]);
    plant.publish("bad/size", &["-s"], &vec![b'1'; 3 << 20]);

    // The id is 2^53 + 1, which a float would round.
    plant
        .send("Küche-1/a b", r#"{"ts": 1777636800250, "id": 9007199254740993, "m": {"on": true}}"#);
    plant.send("telegraf/a", "cpu,host=a idle=97.5 1777636800000000000");
    plant.send("last", "done");

    // A fifth table exceeds `--max-topics`.
    plant.send("surplus", "1");
    plant.send("last", "done");
}

#[test]
fn payloads_become_rows_and_bad_ones_block_nothing() {
    let plant = Plant::started();
    let _recorder = plant.start_recorder(&[]);
    let options = ["--pattern", "plant/{site}/{table}/{field}", "--max-frame", "1000"];
    let mut ingress = plant.start_ingress("#", &[&options[..], &["--max-topics", "4"]].concat());

    publish_good_and_bad_payloads(&plant);

    plant.await_rows("last", 2);
    plant.await_rows("pump", 3);
    let flow = |flow: f64| json!({"site": "oslo", "flow": flow});
    let flows = columns(&plant, "pump", &["site", "flow"]);
    assert_eq!(flows, json!([flow(21.0), flow(21.5), flow(21.5)]));

    let report = ingress.finish(libc::SIGINT);
    assert_eq!(
        columns(&plant, "Küche-1", &["time", "topic", "id", "m.on"]),
        json!([{
            "time": 1_777_636_800_250_000_000_i64,
            "topic": "Küche-1/a b",
            "id": 9_007_199_254_740_993_i64,
            "m.on": true,
        }])
    );
    assert_eq!(columns(&plant, "cpu", &["host", "idle"]), json!([{"host": "a", "idle": 97.5}]));

    assert_eq!(
        columns(&plant, "quarantine", &["topic", "row"]),
        json!([{"topic": "bad/json", "row": "{\"a\": "}, {"topic": "bad/bytes", "row": "0xfffe"}])
    );

    let endpoint = &report["details"]["endpoints"][0];
    assert_eq!(
        endpoint["rejected"],
        json!({"malformed": 2, "too_large": 1, "topic": 1}),
        "{report}"
    );
    assert_eq!(endpoint["connections"], 1, "{report}");
    assert_eq!(report["details"]["mqtt"][0]["waiting_bytes"], 0, "{report}");

    // The next ingress gets only one message: the bad ones were acknowledged, and the first filter
    // is no longer subscribed.
    let mut ingress = plant.start_ingress("last", &[]);
    plant.send("bad/json", "{");
    plant.send("last", "done");
    plant.await_rows("last", 3);
    assert_eq!(ingress.finish(libc::SIGINT)["details"]["endpoints"][0]["received"], 1);
}

#[test]
fn a_retained_message_is_recorded_once() {
    let plant = Plant::started();
    let _recorder = plant.start_recorder(&[]);
    plant.publish("door/before", &["-r", "-m", "open"], b"");
    // With 3.1.1, each subscription gets the retained messages again.
    let mut ingress = plant.start_ingress("door/#", &["--mqtt-version", "3.1.1"]);
    plant.publish("door/live", &["-r", "-m", "open"], b"");
    plant.await_rows("door", 2);

    ingress.signal(libc::SIGKILL);
    ingress.wait(tidewire_tests::TIMEOUT);
    let mut ingress = plant.start_ingress("door/#", &["--mqtt-version", "3.1.1"]);
    plant.send("door/live", "open");

    plant.await_rows("door", 3);
    let report = ingress.finish(libc::SIGINT);
    assert_eq!(report["details"]["mqtt"][0]["counts"]["retained_again"], 2, "{report}");
    assert_eq!(plant.rows("door").len(), 3);
}

/// Returns the values of a Sparkplug metric in the rows with these tags, in the order of time.
fn metric_values(plant: &Plant, field: &str, tags: &[(&str, &str)]) -> Value {
    let has_tags = |row: &Value| tags.iter().all(|(tag, value)| row[tag] == *value);
    let values = plant.rows("plant").into_iter().filter(has_tags).map(|row| row[field].clone());
    values.filter(|value| !value.is_null()).collect()
}

/// `sparkplug_peer.py` plays the edge nodes. It publishes the messages of each step that the test
/// names, and answers with a line of JSON.
#[test]
fn sparkplug_is_read_as_pysparkplug_writes_it() {
    let plant = Plant::started();
    let _recorder = plant.start_recorder(&[]);
    let mut ingress = plant.start_ingress("", &[]);
    let mut python = Command::new(venv().join("bin/python"));
    python.arg(root().join("tests/interop/sparkplug_peer.py")).arg(plant.port.to_string());
    let peer = Child::spawn(&mut python);
    let step = |name: &str| {
        peer.send_line(name);
        peer.json_line()
    };

    let born = step("births");
    step("data");
    plant.await_rows_where("plant", 2, |row| !row["level"].is_null());
    let first = ingress.finish(libc::SIGINT);
    let counts = json!({"rows": 10, "null_metrics": 1, "unsupported_metrics": 2});
    assert_eq!(first["details"]["mqtt"][0]["counts"], counts, "{first}");

    // The aliases outlive the ingress.
    let mut ingress = plant.start_ingress("", &[]);
    step("after_gap");
    assert_eq!(step("rebirths"), json!(["a", "unborn"]));
    step("deaths");
    step("session");
    plant.await_rows_where("plant", 2, |row| row["node"] == "c" && !row["online"].is_null());
    let counts = &ingress.finish(libc::SIGINT)["details"]["mqtt"][0]["counts"];
    for name in ["sequence_gaps", "unknown_metrics", "stale_deaths"] {
        assert_eq!(counts[name], 1, "{name}: {counts}");
    }

    // Each metric of the birth has the value that the peer reported.
    let names: Vec<&str> = born.as_object().unwrap().keys().map(String::as_str).collect();
    let rows = columns(&plant, "plant", &names);
    let births = rows.as_array().unwrap().iter().filter(|row| row["v_boolean"] == true);
    assert_eq!(Vec::from_iter(births), [&born]);

    assert_eq!(
        metric_values(&plant, "flow", &[("node", "a"), ("device", "pump")]),
        json!([-1, 0, -2, -5, -6])
    );
    assert_eq!(metric_values(&plant, "level", &[("node", "b")]), json!([0, -4]));
    assert_eq!(metric_values(&plant, "motor/rpm", &[("node", "b")]), json!([900.0]));
    assert_eq!(metric_values(&plant, "speed", &[("node", "c")]), json!([-7, -8]));
    assert_eq!(
        metric_values(&plant, "online", &[("node", "a")]),
        json!([true, true, false, false])
    );
    assert_eq!(metric_values(&plant, "online", &[("node", "b")]), json!([true]));
    assert_eq!(metric_values(&plant, "online", &[("node", "c")]), json!([true, false]));
}
