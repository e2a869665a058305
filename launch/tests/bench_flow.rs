//! `tidewire bench flow`, with the shortest runs. The tests assert nothing about speed.
//!
//! The benchmark sends a load along a route (a recorder, a replay, a bridge) and compares it with
//! the direct route. It needs Cyclone DDS's `ddsperf`.

use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;
use tidewire_tests::process::{command, exits_with, interrupt, text, until};

/// Reports the test as skipped if `ddsperf` is not installed.
fn has_ddsperf() -> bool {
    let is_installed = Command::new("ddsperf").arg("help").output().is_ok();
    if !is_installed {
        tidewire_skip::skip_without_package("cyclonedds-tools");
    }
    is_installed
}

/// Prepares the measurements that `only` selects, with their files in `dir`.
fn bench_command(dir: &Path, only: &str) -> Command {
    let mut bench = command(&["bench", "flow", "--json", "--runs", "1", "--seconds", "2"]);
    bench.args(["--sizes", "1024", "--only", only]).arg("--dir").arg(dir);
    bench
}

/// Runs the selected measurements, checks each result, and returns their names.
fn measure(only: &str) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    let output = bench_command(dir.path(), only).output().unwrap();
    exits_with(0, &output);
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0, "it leaves no files");

    let mut names = Vec::new();
    for line in text(&output.stdout).lines() {
        let outcome: Value = serde_json::from_str(line).unwrap();
        for key in ["ours", "theirs", "ratio", "peak_mib"] {
            assert!(outcome[key].as_f64() > Some(0.0), "{key}: {line}");
        }
        assert!(outcome["cpu_seconds"].is_number() && outcome["peer"] == "direct", "{line}");

        // A replay reports neither lost nor reordered samples.
        let is_counted = outcome["route"] != "replay";
        assert_eq!(outcome["lost"].as_u64(), is_counted.then_some(0), "{line}");
        assert_eq!(outcome["out_of_order"].is_u64(), is_counted, "{line}");
        names.push(outcome["name"].as_str().unwrap().to_owned());
    }
    names
}

/// The names of the results, in the order in which the benchmark prints them.
fn result_names(load: &str, routes: &[&str], quantities: [&str; 2]) -> Vec<String> {
    let mut names = Vec::new();
    for quantity in quantities {
        names.extend(routes.iter().map(|route| format!("{load}, {route}, {quantity}")));
    }
    names
}

#[test]
fn throughput_is_measured_on_all_routes_without_loss() {
    if has_ddsperf() {
        let routes = ["direct", "record", "replay", "bridge in memory", "bridge on disk"];
        assert_eq!(measure("throughput"), routes.map(|route| format!("throughput, 1 KB, {route}")));
    }
}

#[test]
fn latency_is_measured_without_loss() {
    if has_ddsperf() {
        let routes = ["direct", "record", "bridge in memory", "bridge on disk"];
        assert_eq!(
            measure("latency"),
            result_names("latency", &routes, ["median", "99th percentile"])
        );
    }
}

#[cfg(feature = "cyclone")]
fn measure_many_topics(route: &str) {
    if has_ddsperf() {
        let expected = result_names("500 topics", &["direct", route], ["rate", "until all flow"]);
        assert_eq!(measure(&format!("topics, {route}")), expected);
    }
}

#[cfg(feature = "cyclone")]
#[test]
fn many_topics_are_recorded_without_loss() {
    measure_many_topics("record");
}

#[cfg(feature = "cyclone")]
#[test]
fn many_topics_are_bridged_without_loss() {
    measure_many_topics("bridge in memory");
}

/// The running processes whose command line names `dir`.
fn processes_in(dir: &Path) -> usize {
    let entries = std::fs::read_dir("/proc").unwrap().flatten();
    let lines = entries.filter_map(|entry| std::fs::read(entry.path().join("cmdline")).ok());
    lines.filter(|line| text(line).contains(dir.to_str().unwrap())).count()
}

#[test]
fn an_interrupt_leaves_no_processes_and_no_files() {
    if has_ddsperf() {
        let dir = tempfile::tempdir().unwrap();
        let running = bench_command(dir.path(), "latency, bridge on disk")
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        until("the benchmark and both bridges run", || processes_in(dir.path()) >= 3);

        // 130 is 128 + SIGINT.
        exits_with(130, &interrupt(running));
        assert_eq!(processes_in(dir.path()), 0);
        assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0);
    }
}

#[test]
fn without_ddsperf_it_says_how_to_get_it() {
    let dir = tempfile::tempdir().unwrap();
    let mut bench = bench_command(dir.path(), "latency");
    bench.env("PATH", dir.path()).env("XDG_CACHE_HOME", dir.path()).env_remove("TIDEWIRE_DDSPERF");
    let error = exits_with(1, &bench.output().unwrap());
    assert!(error.contains("apt-get install cyclonedds-tools"), "{error}");
}
