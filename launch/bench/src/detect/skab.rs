//! The Skoltech Anomaly Benchmark: is the water circuit in another state than in the first 400 s?
//!
//! F1 alone says little: "always abnormal from row 570" scores higher than any detector. So that is
//! the baseline, shown with its false alarms.

use std::path::Path;

use tidewire_novelty::{FieldOptions, Kind, Watch};

use super::{fail, read};
use crate::{BenchError, Figure};

/// Rows of each file that are only used for training.
const TRAINING_ROWS: usize = 400;

/// The baseline calls all rows from here on abnormal.
const BASELINE_START_ROW: usize = 570;

/// The confusion matrix.
#[derive(Default)]
struct Counts {
    true_positives: f64,
    false_positives: f64,
    false_negatives: f64,
    true_negatives: f64,
}

impl Counts {
    fn add(&mut self, predicted: bool, actual: bool) {
        *match (predicted, actual) {
            (true, true) => &mut self.true_positives,
            (true, false) => &mut self.false_positives,
            (false, true) => &mut self.false_negatives,
            (false, false) => &mut self.true_negatives,
        } += 1.0;
    }

    fn figures(&self) -> [f64; 3] {
        let Self { true_positives, false_positives, false_negatives, true_negatives } = self;
        [
            2.0 * true_positives / (2.0 * true_positives + false_positives + false_negatives),
            100.0 * false_positives / (false_positives + true_negatives),
            100.0 * false_negatives / (false_negatives + true_positives),
        ]
    }
}

pub fn run(folder: &Path) -> Result<Vec<Figure>, BenchError> {
    let (mut ours, mut always, mut files) = (Counts::default(), Counts::default(), 0);
    for group in ["valve1", "valve2", "other"] {
        let Ok(entries) = std::fs::read_dir(folder.join(group)) else { continue };
        let mut paths: Vec<_> = entries.flatten().map(|it| it.path()).collect();
        paths.retain(|path| path.extension().is_some_and(|it| it == "csv"));
        paths.sort();
        for path in paths {
            let (rows, labels) = table(&path)?;
            files += 1;
            let predicted = states(&rows);
            for (row, label) in labels.iter().enumerate().skip(TRAINING_ROWS) {
                ours.add(predicted[row], *label);
                always.add(row >= BASELINE_START_ROW, *label);
            }
        }
    }
    let names = [("F1", ""), ("false alarms", "%"), ("missed", "%")];
    let both = names.into_iter().zip(ours.figures().into_iter().zip(always.figures()));
    Ok(both
        .map(|((name, unit), (ours, always))| {
            let name = format!("SKAB, {files} experiments: {name}");
            Figure::of_runs(name, unit, &[ours], "always abnormal", &[always])
        })
        .collect())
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

/// The rows that `tidewire detect` finds in another state.
fn states(rows: &[Vec<f64>]) -> Vec<bool> {
    let mut watch = Watch::new(8, FieldOptions::default()).with_alarms(0.3);
    let mut found: Vec<_> = rows
        .iter()
        .enumerate()
        .flat_map(|(row, values)| watch.push(row as i64 * 1_000_000_000, values))
        .collect();
    found.extend(watch.end());
    let mut predicted = vec![false; rows.len()];
    for it in found.iter().filter(|it| it.kind == Kind::State) {
        predicted[(it.start / 1_000_000_000) as usize..=(it.end / 1_000_000_000) as usize]
            .fill(true);
    }
    predicted
}
