//! The Skoltech Anomaly Benchmark: a water circuit with eight sensors and one fault in each file.
//!
//! F1 alone says little, since half of the rows are faulty. Read it with the false alarms.

use std::path::Path;

use super::scoring::{ConfusionMatrix, Detector, SECOND, timed};
use super::{fail, files, read};
use crate::{BenchError, Figure};

/// Rows of each file that are only used for training.
const TRAINING_ROWS: usize = 400;

const SENSORS: usize = 8;

const PEER: &str = "best known, whole set";
const PEER_F1: f64 = 0.82;
const PEER_FALSE_ALARM_PERCENT: f64 = 15.0;

pub fn run(folder: &Path, detector: Detector) -> Result<Vec<Figure>, BenchError> {
    let groups = ["valve1", "valve2", "other"];
    let files: Vec<_> =
        groups.iter().flat_map(|group| files(&folder.join(group), ".csv")).collect();
    let mut counts = ConfusionMatrix::default();
    for file in &files {
        let (rows, labels) = read_experiment(file)?;
        let flagged = detector.flagged(&timed(rows, SECOND), TRAINING_ROWS)?;
        for (is_flagged, label) in flagged.iter().zip(labels.into_iter().skip(TRAINING_ROWS)) {
            counts.add(*is_flagged, label);
        }
    }

    let figure = |what: &str, unit, ours: f64, theirs: f64| {
        let name = format!("SKAB, {} experiments: {what}", files.len());
        Figure::of_runs(name, unit, &[ours], PEER, &[theirs])
    };
    Ok(vec![
        figure("F1", "", counts.f1(), PEER_F1),
        figure("false alarms", "%", counts.false_alarms(), PEER_FALSE_ALARM_PERCENT),
    ])
}

/// Returns the sensors' values for each second, and whether that second is labelled as a fault.
fn read_experiment(file: &Path) -> Result<(Vec<Vec<f64>>, Vec<bool>), BenchError> {
    let rows: Option<(Vec<_>, Vec<_>)> = read(file)?.lines().skip(1).map(parse_row).collect();
    rows.ok_or_else(|| fail(format!("{}: a line has no eight values and a label", file.display())))
}

/// A line has the time, the sensors and the label.
fn parse_row(line: &str) -> Option<(Vec<f64>, bool)> {
    let cells = line.split(';').skip(1).map(|cell| cell.parse().ok());
    let mut values: Vec<f64> = cells.collect::<Option<_>>()?;
    let is_fault = *values.get(SENSORS)? > 0.5;
    values.truncate(SENSORS);
    Some((values, is_fault))
}
