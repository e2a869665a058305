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
    /// For each kind of run: the unit of the measurement, and its peer.
    pub kinds: &'static [(&'static str, &'static str, &'static str)],
}

#[derive(Deserialize)]
struct Run {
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
            let (_, unit, peer) = *self.kinds.iter().find(|(kind, ..)| *kind == runs[0].kind)?;
            let (ours, theirs): (Vec<_>, Vec<_>) =
                runs.iter().map(|it| (it.ours, it.theirs)).unzip();
            Some(Figure::of_runs(&runs[0].name, unit, &ours, peer, &theirs))
        };
        Ok(all.chunk_by(|one, other| one.name == other.name).filter_map(figure).collect())
    }
}
