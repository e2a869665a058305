//! End-to-end latencies of the demo's samples, with and without the resource manager.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use tidewire_bus::latency::Stage;
use tidewire_resources::report::Report;

use crate::figure::OURS;
use crate::{BenchError, Figure};

const RUN_SECONDS: u32 = 10;

/// The peer is the same demo with this flag.
const PEER: &str = "--unmanaged";

/// The topics of the pumps and the arm.
const MACHINE_TOPICS: [&str; 5] = ["vibration", "current", "temperature", "imu", "joint_states"];

/// The measurements of one run, in this order.
const MEASUREMENTS: [(&str, &str); 8] = [
    ("control, due to running, p99", "µs"),
    ("control to recorders, p50", "µs"),
    ("control to recorders, p99", "µs"),
    ("control to recorders, p99.9", "µs"),
    ("machines to recorder, p99", "µs"),
    ("machines to detector, p99", "µs"),
    ("recorded", "1/s"),
    ("written and not recorded, in all runs", "samples"),
];

const LOST_SAMPLES: usize = MEASUREMENTS.len() - 1;

/// A run has a value for each of [`MEASUREMENTS`].
type DemoRun = [f64; MEASUREMENTS.len()];

fn fail(what: impl std::fmt::Display) -> BenchError {
    BenchError { bench: "path", what: what.to_string() }
}

/// Runs the demo of the binary `tidewire` in folders under `dir`: on an otherwise idle host, and
/// beside a `stress-ng` that occupies all CPUs. Reports the measurements whose name contains
/// `only`.
///
/// # Errors
/// The demo cannot run.
pub fn run(
    tidewire: &Path,
    dir: &Path,
    runs: usize,
    only: &str,
    progress: &mut dyn FnMut(&str),
    note: &mut dyn FnMut(&str),
) -> Result<Vec<Figure>, BenchError> {
    let mut figures = Vec::new();
    for (case, is_loaded) in [("idle", false), ("under load", true)] {
        let names = MEASUREMENTS.map(|(name, _)| format!("{case}: {name}"));
        if !names.iter().any(|name| name.contains(only)) {
            continue;
        }
        let mut sides = [Vec::new(), Vec::new()];
        for round in 0..2 * runs {
            progress(&format!("{case}: run {} of {}", round + 1, 2 * runs));
            let Ok(_load) = is_loaded.then(CpuHogs::start).transpose() else {
                note(
                    "there is no `stress-ng`, so nothing is measured under load: `apt-get install stress-ng`",
                );
                break;
            };
            let side = round % 2;
            let is_managed = side == OURS;
            sides[side].push(demo(tidewire, dir, is_managed)?);
        }
        for (index, name) in names.into_iter().enumerate().filter(|(_, name)| name.contains(only)) {
            let [ours, theirs] = sides.each_ref().map(|runs| values_of(runs, index));
            let (_, unit) = MEASUREMENTS[index];
            figures.push(Figure::of_runs(name, unit, &ours, PEER, &theirs));
        }
    }
    Ok(figures)
}

/// Returns one measurement of each run. Losses are summed up, since a median would hide them.
fn values_of(runs: &[DemoRun], measurement: usize) -> Vec<f64> {
    let values = runs.iter().map(|run| run[measurement]);
    if measurement == LOST_SAMPLES {
        Vec::from_iter(values.reduce(|sum, lost| sum + lost))
    } else {
        values.collect()
    }
}

fn demo(tidewire: &Path, dir: &Path, is_managed: bool) -> Result<DemoRun, BenchError> {
    let folder =
        tempfile::tempdir_in(dir).map_err(|error| fail(format!("{}: {error}", dir.display())))?;
    let mut command = Command::new(tidewire);
    command.args(["demo", "--json", "--for", &format!("{RUN_SECONDS}s"), "-o"]).arg(folder.path());
    command.arg(format!("target:=save:{}", folder.path().join("view.rrd").display()));
    if !is_managed {
        command.arg(PEER);
    }
    let output = command.output().map_err(fail)?;

    let summary: Value = serde_json::from_slice(&output.stdout)
        .map_err(|_| fail(String::from_utf8_lossy(&output.stderr)))?;
    let report: Report =
        serde_json::from_slice(&std::fs::read(folder.path().join("latency.json")).map_err(fail)?)
            .map_err(fail)?;
    Ok(measurements(&summary, &report))
}

/// Reads a run from the summary that the demo has printed, and from its report of latencies.
fn measurements(summary: &Value, report: &Report) -> DemoRun {
    let micros = |stage, reader: &str, topics: &[&str], share| {
        let wanted = |node: &str, topic: &str| node.ends_with(reader) && topics.contains(&topic);
        report.merged(stage, wanted).quantile(share).map_or(f64::NAN, |ns| ns as f64 / 1e3)
    };
    let control = [&MACHINE_TOPICS[..], &["quotes", "trades"]].concat();
    let total = |name: &str| {
        summary["topics"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|topic| topic[name].as_f64())
            .sum::<f64>()
    };
    [
        micros(Stage::Wake, "", &[""], 0.99),
        micros(Stage::Bus, "recorder", &control, 0.5),
        micros(Stage::Bus, "recorder", &control, 0.99),
        micros(Stage::Bus, "recorder", &control, 0.999),
        micros(Stage::Bus, "recorder", &MACHINE_TOPICS, 0.99),
        micros(Stage::Bus, "detector", &MACHINE_TOPICS, 0.99),
        summary["samples_per_s"].as_f64().unwrap_or(f64::NAN),
        total("written") - total("queried"),
    ]
}

/// One busy process per CPU, until it is dropped or two minutes have passed.
struct CpuHogs(Child);

impl CpuHogs {
    fn start() -> std::io::Result<Self> {
        let mut command = Command::new("stress-ng");
        command.args(["--cpu", "0", "--timeout", "120s"]).current_dir(std::env::temp_dir());
        command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()
            .map(Self)
    }
}

impl Drop for CpuHogs {
    fn drop(&mut self) {
        let _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
        let _ = self.0.wait();
    }
}
