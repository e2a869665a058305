//! The Skoltech Anomaly Benchmark: a water circuit with eight sensors and one fault in each file.
//!
//! F1 alone says little, since half of the rows are faulty. Read it with the false alarms.

use std::path::Path;

use super::scoring::{Counts, Detector, SECOND, timed};
use super::{fail, files, read};
use crate::{BenchError, Figure};

/// Rows of each file that are only used for training.
const TRAINING_ROWS: usize = 400;

/// The F1 and the false alarms in percent of the best known method.
const PEER: (&str, f64, f64) = ("best known, whole set", 0.82, 15.0);

pub fn run(folder: &Path, detector: Detector) -> Result<Vec<Figure>, BenchError> {
    let groups = ["valve1", "valve2", "other"];
    let files: Vec<_> = groups.iter().flat_map(|it| files(&folder.join(it), ".csv")).collect();
    let mut counts = Counts::default();
    for file in &files {
        let (rows, labels) = table(file)?;
        let flagged = detector.flagged(&timed(rows, SECOND), TRAINING_ROWS)?;
        for (is_flagged, label) in flagged.iter().zip(labels.into_iter().skip(TRAINING_ROWS)) {
            counts.add(*is_flagged, label);
        }
    }
    let figure = |what: &str, unit, ours: f64, theirs: f64| {
        let name = format!("SKAB, {} experiments: {what}", files.len());
        Figure::of_runs(name, unit, &[ours], PEER.0, &[theirs])
    };
    Ok(vec![
        figure("F1", "", counts.f1(), PEER.1),
        figure("false alarms", "%", counts.false_alarms(), PEER.2),
    ])
}

/// Eight sensors a second, and whether the second is labelled as a fault.
fn table(file: &Path) -> Result<(Vec<Vec<f64>>, Vec<bool>), BenchError> {
    let text = read(file)?;
    let rows = text.lines().skip(1).map(|line| {
        let cells: Option<Vec<f64>> =
            line.split(';').skip(1).map(|cell| cell.parse().ok()).collect();
        let mut cells = cells.filter(|cells| cells.len() >= 9)?;
        let label = cells[8] > 0.5;
        cells.truncate(8);
        Some((cells, label))
    });
    let rows: Option<(Vec<_>, Vec<_>)> = rows.collect();
    rows.ok_or_else(|| fail(format!("{}: a line has no eight values and a label", file.display())))
}
