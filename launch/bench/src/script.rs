//! Benchmarks that a Python script runs. It prints each run, and its progress, as a line of JSON.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use serde::Deserialize;

use crate::{BenchError, Figure};

pub(crate) struct Script {
    pub name: &'static str,
    /// The names and texts of its files. The first one is run.
    pub files: &'static [(&'static str, &'static str)],
    pub kinds: &'static [RunKind],
}

/// The unit and the peer of the runs that a script labels with `name`.
pub(crate) struct RunKind {
    pub name: &'static str,
    pub unit: &'static str,
    pub peer: &'static str,
}

#[derive(Deserialize)]
struct ScriptRun {
    name: String,
    kind: String,
    ours: f64,
    theirs: f64,
}

impl Script {
    /// Runs it in a scratch folder under `dir`.
    pub fn run(
        &self,
        python: &OsStr,
        dir: &Path,
        args: &[&OsStr],
        progress: &mut dyn FnMut(&str),
    ) -> Result<Vec<Figure>, BenchError> {
        let fail = BenchError::of(self.name);
        let scratch = tempfile::tempdir_in(dir)
            .map_err(|error| fail(&format!("{}: {error}", dir.display())))?;
        for (name, text) in self.files {
            std::fs::write(scratch.path().join(name), text).map_err(|error| fail(&error))?;
        }

        let mut command = Command::new(python);
        command.arg(scratch.path().join(self.files[0].0)).args(args).stdout(Stdio::piped());
        let cannot_run = |error| fail(&format!("cannot run {}: {error}", python.display()));
        let mut child = command.spawn().map_err(cannot_run)?;

        let mut runs: Vec<ScriptRun> = Vec::new();
        let output = child.stdout.take().expect("it is piped");
        for line in BufReader::new(output).lines() {
            match serde_json::from_str(&line.map_err(cannot_run)?).map_err(|error| fail(&error))? {
                serde_json::Value::String(step) => progress(&step),
                run => runs.push(serde_json::from_value(run).map_err(|error| fail(&error))?),
            }
        }
        if !child.wait().map_err(cannot_run)?.success() {
            return Err(fail(&"it has failed: see its output above"));
        }

        let measurements = runs.chunk_by(|a, b| a.name == b.name);
        Ok(measurements.filter_map(|runs| self.figure(runs)).collect())
    }

    /// Combines the runs of one measurement, unless their kind is unknown.
    fn figure(&self, runs: &[ScriptRun]) -> Option<Figure> {
        let kind = self.kinds.iter().find(|kind| kind.name == runs[0].kind)?;
        let ours: Vec<f64> = runs.iter().map(|run| run.ours).collect();
        let theirs: Vec<f64> = runs.iter().map(|run| run.theirs).collect();
        Some(Figure::of_runs(&runs[0].name, kind.unit, &ours, kind.peer, &theirs))
    }
}
