//! The first sample of `sim csv` reaches a running recorder and `topic echo`, and samples without a
//! reader are reported. `launch/edge/tests` has the same for the other commands that write.

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_tests::participant;
use tidewire_tests::process::{
    finish, interrupt, recorded_counts, run, sees_participant, start, stdout_of, until, write_file,
};

const ROWS: &str = "time,level\n2026-02-03T04:05:06Z,7\n2026-02-03T04:05:07Z,8\n";

#[test]
fn running_readers_get_the_first_row_of_a_file() {
    let domain = free_domain();
    let dir = tempfile::tempdir().unwrap();
    let recording = dir.path().join("run").display().to_string();
    let bus = participant(domain, "test");
    let recorder = start(&["record", "-o", &recording], domain);
    let echo = start(&["topic", "echo", "tank", "--json", "-n", "2"], domain);

    for name in ["record", "topic-echo"] {
        until(name, || sees_participant(&bus, name));
    }

    let csv = write_file(&dir, "tank.csv", ROWS);
    let printed = run(&["sim", "csv", &csv, "--topic", "tank", "--speed", "0"], domain);
    assert!(printed.contains("tank: 2 samples written\n"), "{printed}");

    let echoed = stdout_of(&finish(echo));
    let samples = echoed.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let numbers: Vec<Value> = samples.map(|sample| sample["sequence"].clone()).collect();
    assert_eq!(numbers, [1, 2], "{echoed}");

    stdout_of(&interrupt(recorder));
    assert_eq!(recorded_counts(&recording), [("tank".to_owned(), 2)]);
}

#[test]
fn rows_without_a_reader_are_reported() {
    let domain = free_domain();
    let dir = tempfile::tempdir().unwrap();
    let csv = write_file(&dir, "tank.csv", ROWS);

    let args = ["sim", "csv", &csv, "--topic", "tank", "--speed", "0"];
    let printed = run(&args, domain);
    let expected =
        format!("tank: 2 samples written, 2 unread: no reader for `tank` on domain {domain}");
    assert!(printed.contains(&expected), "{printed}");

    let printed = run(&[&args[..], &["--json"]].concat(), domain);
    let report: Value = serde_json::from_str(&printed).unwrap();
    let topic = &report["topics"]["tank"];
    assert_eq!(topic["written"], 2, "{printed}");
    assert_eq!(topic["unread"], 2, "{printed}");
}
