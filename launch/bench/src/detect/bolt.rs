//! The time of one Chronos-Bolt forecast, beside its authors' code on PyTorch. Each has one thread.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Instant;

use tidewire_forecast::Pretrained;
use tidewire_models::bolt::{Bolt, Checkpoint};

use super::fail;
use crate::figure::{OURS, interleaved, median};
use crate::{BenchError, Figure};

const NAME: &str = "Chronos-Bolt: one forecast from 512 rows";
pub(super) const MODEL: &str = "chronos-bolt-tiny";
const ROWS: u32 = 512;
const STEPS: usize = 64;

/// A run is the median of this many forecasts.
const FORECASTS: usize = 21;

/// The two implementations must agree this closely on each value.
const TOLERANCE: f64 = 1e-4;

/// Measures, if the name contains `only` and the model has been pulled. Without the Python package
/// `chronos-forecasting`, the peer is not measured. `note` is told what is missing.
///
/// # Errors
/// The model is damaged, or the two forecasts differ.
pub fn run(
    python: &OsStr,
    runs: usize,
    only: &str,
    progress: &mut dyn FnMut(&str),
    note: &mut dyn FnMut(&str),
) -> Result<Option<Figure>, BenchError> {
    if !NAME.contains(only) {
        return Ok(None);
    }
    let checkpoint = match Checkpoint::open(MODEL) {
        Ok(checkpoint) => checkpoint,
        Err(error) => {
            note(&format!("Chronos-Bolt is not timed: {error}"));
            return Ok(None);
        }
    };

    progress("Chronos-Bolt");
    let bolt = Bolt::new(&checkpoint).map_err(fail)?;
    let value = |row: u32| (f64::from(row) / 4.0).sin() + f64::from(row * row % 17) / 17.0;
    let history: Vec<f64> = (0..ROWS).map(value).collect();
    let expected = bolt.predict(&[&history], STEPS).map_err(fail)?.remove(0).values;

    let mut peer = PyTorchProcess::start(python, checkpoint.dir());
    if let Some((_, theirs)) = peer.as_mut().and_then(|peer| peer.forecast(&history)) {
        if !theirs.iter().zip(&expected).all(|(a, b)| (a - b).abs() < TOLERANCE) {
            return Err(fail("PyTorch's forecast differs from ours"));
        }
    } else {
        let python = python.display();
        note(&format!("PyTorch is not timed: run `{python} -m pip install chronos-forecasting`"));
        peer = None;
    }

    let mut ours = Vec::new();
    let mut theirs = Vec::new();
    for (_, side) in interleaved(runs) {
        if side == OURS {
            ours.extend(median_ms(|| time_forecast(&bolt, &history)));
        } else if let Some(peer) = &mut peer {
            theirs.extend(median_ms(|| peer.forecast(&history).map(|(ms, _)| ms)));
        }
    }
    Ok(Some(Figure::of_runs(NAME, "ms", &ours, "PyTorch", &theirs)))
}

/// Makes one run. Returns `None` if a forecast fails.
fn median_ms(mut forecast_ms: impl FnMut() -> Option<f64>) -> Option<f64> {
    let times: Vec<f64> = (0..FORECASTS).map(|_| forecast_ms()).collect::<Option<_>>()?;
    Some(median(&times))
}

fn time_forecast(bolt: &Bolt, history: &[f64]) -> Option<f64> {
    let begun = Instant::now();
    bolt.predict(&[history], STEPS).ok()?;
    Some(begun.elapsed().as_secs_f64() * 1e3)
}

/// A running `python/bolt.py`.
struct PyTorchProcess {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl PyTorchProcess {
    fn start(python: &OsStr, model: &Path) -> Option<Self> {
        let mut command = Command::new(python);
        command
            .args(["-c", include_str!("../python/bolt.py")])
            .arg(model)
            .env("HF_HUB_OFFLINE", "1");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().ok()?;
        Some(Self { output: BufReader::new(child.stdout.take()?), child })
    }

    /// The time in ms, and the forecast.
    fn forecast(&mut self, history: &[f64]) -> Option<(f64, Vec<f64>)> {
        let request = format!("{history:?}\n");
        self.child.stdin.as_mut()?.write_all(request.as_bytes()).ok()?;
        let mut line = String::new();
        self.output.read_line(&mut line).ok()?;
        serde_json::from_str(&line).ok()
    }
}

impl Drop for PyTorchProcess {
    fn drop(&mut self) {
        // This closes its input, which ends it.
        let _ = self.child.wait();
    }
}
