//! `tidewire bench footprint`, with the shortest runs. The tests assert nothing about the figures'
//! size.

use serde_json::Value;
use tidewire_tests::Peer;
use tidewire_tests::process::{command, exits_with, text};

#[test]
fn each_row_is_reported() {
    let Some(broker) = Peer::program("mosquitto") else { return };
    let path = format!("{}:{}", broker.parent().unwrap().display(), std::env::var("PATH").unwrap());
    let dir = tempfile::tempdir().unwrap();
    let mut bench = command(&["bench", "footprint", "--json", "--seconds", "2", "--dir"]);
    let output = bench.arg(dir.path()).env("PATH", path).output().unwrap();
    let notes = exits_with(0, &output);
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0, "it leaves no files");

    let has_counters = !notes.contains("written bytes are not measured");
    let mut names = Vec::new();
    for line in text(&output.stdout).lines() {
        let figure: Value = serde_json::from_str(line).unwrap();
        let is_measured = has_counters || figure["unit"] != "GB/day";
        assert_eq!(figure["ours"].is_number(), is_measured, "{line}");
        assert_eq!(figure["theirs"].is_number(), is_measured && figure["peer"] != "", "{line}");
        names.push(figure["name"].as_str().unwrap().to_owned());
    }
    let expected = [
        "no nodes: CPU",
        "no nodes: wake-ups",
        "no nodes: written",
        "no nodes: idle link",
        "300 silent topics: CPU",
        "300 silent topics: wake-ups",
        "170 topics at 1 Hz: memory (PSS)",
        "record of 1.7 GB a day: written",
        "durable bridge of 0.5 GB a day: written",
        "MQTT of 0.09 GB a day: written",
    ];
    assert_eq!(names, expected);
}
