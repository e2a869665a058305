//! The Tennessee Eastman process: a simulated chemical plant with 52 variables and 21 faults.
//!
//! The detector sees the healthy `d00.dat`, then one test file. A row counts as found if it lies
//! within any finding.

use std::path::Path;

use super::scoring::{ConfusionMatrix, Detector, SECOND, timed};
use super::{fail, files, numbers};
use crate::{BenchError, Figure};

const VARIABLES: usize = 52;
const HEALTHY_ROWS: usize = 500;
const INTERVAL: i64 = 180 * SECOND;

/// Rows of a test file before its fault.
const ROWS_BEFORE_FAULT: usize = 160;

const PEER: &str = "textbook PCA, other files";
const PEER_FOUND_PERCENT: f64 = 68.0;
const PEER_FALSE_ALARM_PERCENT: f64 = 3.0;

pub fn run(folder: &Path, detector: Detector) -> Result<Vec<Figure>, BenchError> {
    let healthy = read_healthy_rows(&folder.join("d00.dat"))?;
    let mut counts = ConfusionMatrix::default();
    let mut faults = 0;
    for file in files(folder, "_te.dat") {
        let has_fault = !file.ends_with("d00_te.dat");
        faults += usize::from(has_fault);
        let rows = [healthy.clone(), numbers(&file, 0, VARIABLES)?].concat();
        let flagged = detector.flagged(&timed(rows, INTERVAL), HEALTHY_ROWS)?;
        for (row, is_flagged) in flagged.iter().enumerate() {
            counts.add(*is_flagged, has_fault && row >= ROWS_BEFORE_FAULT);
        }
    }
    if faults == 0 {
        return Err(fail(format!("{} has no test file such as d01_te.dat", folder.display())));
    }

    let figure = |what: &str, ours: f64, theirs: f64| {
        let name = format!("Tennessee Eastman, {faults} faults: {what}");
        Figure::of_runs(name, "%", &[ours], PEER, &[theirs])
    };
    Ok(vec![
        figure("faulty rows found", 100.0 - counts.missed(), PEER_FOUND_PERCENT),
        figure("false alarms", counts.false_alarms(), PEER_FALSE_ALARM_PERCENT),
    ])
}

/// Unlike the test files, this one has a line for each variable.
fn read_healthy_rows(file: &Path) -> Result<Vec<Vec<f64>>, BenchError> {
    let variables = numbers(file, 0, HEALTHY_ROWS)?;
    if variables.len() != VARIABLES {
        return Err(fail(format!("{} does not have {VARIABLES} lines", file.display())));
    }
    Ok((0..HEALTHY_ROWS).map(|row| variables.iter().map(|values| values[row]).collect()).collect())
}
