//! Runs both soak tests of the `tidewire-soak` binary, short enough for every test run: the bus
//! under faults, and a simulated day of the server.

use std::process::Command;

#[test]
fn half_a_minute_of_faults_loses_nothing_and_leaves_nothing() {
    let output = Command::new(env!("CARGO_BIN_EXE_tidewire-soak"))
        .args(["--for", "30", "--seed", "7"])
        .output()
        .unwrap();

    let report = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{report}\n{errors}");
    assert!(report.contains("All held"), "{report}");
}

#[test]
fn a_day_in_a_minute_takes_no_more_memory_and_disk_at_its_end() {
    let output = Command::new(env!("CARGO_BIN_EXE_tidewire-soak"))
        .args(["day", "--for", "60", "--json"])
        .output()
        .unwrap();

    let errors = String::from_utf8_lossy(&output.stderr);
    let report: serde_json::Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{errors}"));

    // The run writes 400,000 rows for each of its seconds.
    assert_eq!(report["samples"], 24_000_000, "{report}");
    assert!(report["archive"]["to"].as_f64() > Some(1e5), "nothing was moved: {report:#}");

    // The trend of write latency is left out: it depends on what else the machine does.
    for what in ["memory", "disk", "archive"] {
        assert_eq!(report[what]["is_flat"], true, "{report:#}");
    }
}
