//! The Tennessee Eastman process: a simulated chemical plant with 52 variables and 21 faults.
//!
//! The detector sees the healthy `d00.dat`, then one test file. A row counts as found if it lies
//! within any finding.

use std::path::Path;

use super::scoring::{Counts, Detector, SECOND, timed};
use super::{fail, files, numbers};
use crate::{BenchError, Figure};

const VARIABLES: usize = 52;
const HEALTHY_ROWS: usize = 500;
const INTERVAL: i64 = 180 * SECOND;

/// Rows of a test file before its fault.
const ROWS_BEFORE_FAULT: usize = 160;

/// The shares of faulty and of healthy rows that PCA reports, in percent.
const PEER: (&str, f64, f64) = ("textbook PCA, other files", 68.0, 3.0);

pub fn run(folder: &Path, detector: Detector) -> Result<Vec<Figure>, BenchError> {
    // This file has a line for each variable.
    let file = folder.join("d00.dat");
    let variables = numbers(&file, 0, HEALTHY_ROWS)?;
    if variables.len() != VARIABLES {
        return Err(fail(format!("{} does not have {VARIABLES} lines", file.display())));
    }
    let healthy: Vec<Vec<f64>> =
        (0..HEALTHY_ROWS).map(|row| variables.iter().map(|it| it[row]).collect()).collect();
    let (mut counts, mut faults) = (Counts::default(), 0);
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
        Figure::of_runs(name, "%", &[ours], PEER.0, &[theirs])
    };
    Ok(vec![
        figure("faulty rows found", 100.0 - counts.missed(), PEER.1),
        figure("false alarms", counts.false_alarms(), PEER.2),
    ])
}
