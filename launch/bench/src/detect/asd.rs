//! Measures forecasts on the Application Server Dataset: 19 metrics of each server, every 5
//! minutes.

use std::path::{Path, PathBuf};

use super::find;
use super::forecast::{Trial, columns};
use crate::{BenchError, Figure};

const SERVERS: usize = 12;

const TRIAL: Trial = Trial {
    name: "ASD, 3 hours ahead",
    rows_per_day: 288,
    steps: 36,
    first_origin: 14 * 288,
    interval: 211,
    is_cold: false,
    best_known: 0.95,
};

/// The servers' files in or below a folder.
pub fn files(data: &Path, depth: usize) -> Vec<PathBuf> {
    (1..=SERVERS).filter_map(|server| find(data, &format!("omi-{server}.csv"), depth)).collect()
}

pub fn run(files: &[PathBuf], only: &str) -> Result<Vec<Figure>, BenchError> {
    let by_server = files.iter().map(|file| columns(file)).collect::<Result<Vec<_>, _>>()?;
    TRIAL.run(&by_server.concat(), only)
}
