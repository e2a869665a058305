//! Runs the detector of `tidewire detect`, and counts its verdicts against labels.

use tidewire_novelty::{DEFAULT_SENSITIVITY, FieldOptions, Watch};

pub const SECOND: i64 = 1_000_000_000;

/// The detector with the defaults of `tidewire detect`.
pub fn watch(fields: usize) -> Watch {
    Watch::new(fields, FieldOptions::default()).with_alarms(DEFAULT_SENSITIVITY)
}

/// For rows that are `interval` ns apart, whether each lies within a finding.
pub fn flagged(rows: &[Vec<f64>], interval: i64) -> Vec<bool> {
    let mut watch = watch(rows.first().map_or(0, Vec::len));
    let mut found: Vec<_> =
        rows.iter().zip(0..).flat_map(|(values, row)| watch.push(row * interval, values)).collect();
    found.extend(watch.end());
    let mut flagged = vec![false; rows.len()];
    for it in found {
        flagged[(it.start / interval) as usize..=(it.end / interval) as usize].fill(true);
    }
    flagged
}

/// The confusion matrix.
#[derive(Default)]
pub struct Counts {
    true_positives: f64,
    false_positives: f64,
    false_negatives: f64,
    true_negatives: f64,
}

impl Counts {
    pub fn add(&mut self, predicted: bool, actual: bool) {
        *match (predicted, actual) {
            (true, true) => &mut self.true_positives,
            (true, false) => &mut self.false_positives,
            (false, true) => &mut self.false_negatives,
            (false, false) => &mut self.true_negatives,
        } += 1.0;
    }

    pub fn f1(&self) -> f64 {
        let errors = self.false_positives + self.false_negatives;
        2.0 * self.true_positives / (2.0 * self.true_positives + errors)
    }

    /// The share of normal rows that were flagged, in percent.
    pub fn false_alarms(&self) -> f64 {
        100.0 * self.false_positives / (self.false_positives + self.true_negatives)
    }

    /// The share of abnormal rows that were not flagged, in percent.
    pub fn missed(&self) -> f64 {
        100.0 * self.false_negatives / (self.false_negatives + self.true_positives)
    }
}
