//! The Python package beside `cyclonedds` and `duckdb`. `measure.py` does the runs, and prints each
//! as a line of JSON.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use serde::Deserialize;

use crate::{BenchError, Figure};

/// For each kind of the script: the unit of the measurement, and its peer.
const KINDS: [(&str, &str, &str); 3] =
    [("rate", "1/s", "cyclonedds"), ("trip", "µs", "cyclonedds"), ("rows", "1/s", "duckdb")];

#[derive(Deserialize)]
struct Run {
    name: String,
    kind: String,
    ours: f64,
    theirs: f64,
}

/// Measures in an interpreter that has the packages, with scratch files under `dir`. Reports the
/// measurements whose name contains `only`.
///
/// # Errors
/// The interpreter cannot be run, or a package is missing.
pub fn run(
    python: &OsStr,
    dir: &Path,
    runs: usize,
    only: &str,
    progress: &mut dyn FnMut(&str),
) -> Result<Vec<Figure>, BenchError> {
    let fail = BenchError::of("python");
    let scratch =
        tempfile::tempdir_in(dir).map_err(|error| fail(&format!("{}: {error}", dir.display())))?;
    let script = scratch.path().join("measure.py");
    std::fs::write(&script, include_str!("measure.py")).map_err(|error| fail(&error))?;
    let mut command = Command::new(python);
    command.arg(script).args([&runs.to_string(), only]).stdout(Stdio::piped());
    let cannot = |error| fail(&format!("cannot run {}: {error}", python.display()));
    let mut child = command.spawn().map_err(cannot)?;
    let mut all: Vec<Run> = Vec::new();
    for line in child.stdout.take().into_iter().flat_map(|out| BufReader::new(out).lines()) {
        match serde_json::from_str(&line.map_err(cannot)?) {
            Ok(serde_json::Value::String(what)) => progress(&what),
            run_json => {
                all.push(run_json.and_then(serde_json::from_value).map_err(|it| fail(&it))?)
            }
        }
    }
    if !child.wait().map_err(cannot)?.success() {
        return Err(fail(&"it has failed: see its output above"));
    }
    let figure = |runs: &[Run]| {
        let (_, unit, peer) = KINDS.into_iter().find(|(kind, ..)| *kind == runs[0].kind)?;
        let (ours, theirs): (Vec<_>, Vec<_>) = runs.iter().map(|it| (it.ours, it.theirs)).unzip();
        Some(Figure::of_runs(&runs[0].name, unit, &ours, peer, &theirs))
    };
    Ok(all.chunk_by(|one, other| one.name == other.name).filter_map(figure).collect())
}
