//! SQL on recordings of types that Tidewire knows only from discovery.

use std::path::Path;

use serde_json::{Value, json};
use tidewire_tests::interop::discovered::{COUNT, peer_type, record_published, run};
use tidewire_tests::interop::tools::recorded;
use tidewire_tests::text;

fn rows(dir: &Path, sql: &str) -> Vec<Value> {
    let rows = run(&["query", "-d", text(dir), "--format", "json", sql]).json();
    rows.as_array().expect("an array of rows").clone()
}

#[test]
fn a_recording_of_an_unknown_type_has_its_columns() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("recording");

    let sent = record_published("works/drive", "Drive", &dir);

    run(&["verify", text(&dir)]);

    let sql = "SELECT number, count, torque, speed, mode, \"axes[0]\", \"axes[1]\", \"axes[2]\" \
               FROM \"works/drive\" ORDER BY count";
    let expected: Vec<Value> = sent
        .iter()
        .map(|value| {
            json!({
                "number": value["number"], "count": value["count"], "torque": value["torque"],
                "speed": value["speed"], "mode": value["mode"], "axes[0]": value["axes"][0],
                "axes[1]": value["axes"][1], "axes[2]": value["axes"][2],
            })
        })
        .collect();
    assert_eq!(rows(&dir, sql), expected);

    let sql = "SELECT mode, count(*) AS n, max(torque) AS top FROM \"works/drive\" \
               WHERE number = 1 GROUP BY mode";
    let top = sent
        .iter()
        .filter(|value| value["number"] == 1)
        .filter_map(|value| value["torque"].as_f64());
    let top = top.fold(0.0, f64::max);
    assert_eq!(rows(&dir, sql), [json!({ "mode": "running", "n": COUNT / 3, "top": top })]);
}

#[test]
fn nested_and_optional_members_of_an_unknown_type_can_be_queried() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("recording");

    let sent = record_published("works/batch", "Batch", &dir);

    let ty = peer_type("Batch");
    let kept = recorded(&dir, "works/batch");
    let kept: Vec<Value> = kept
        .iter()
        .take(COUNT)
        .map(|payload| tidewire_idl::decode(&ty, payload).expect("a sample").to_json())
        .collect();
    assert_eq!(kept, sent);

    let sql = "SELECT number, count(*) AS n FROM \"works/batch\" WHERE done GROUP BY number \
               ORDER BY number";
    let count = |number: i64| {
        let fits = |value: &&Value| value["number"] == number && value["done"] == true;
        json!({ "number": number, "n": sent.iter().filter(fits).count() })
    };
    assert_eq!(rows(&dir, sql), [-1, 0, 1].map(count));
}
