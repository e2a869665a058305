//! Runs the detector of `tidewire detect`, and counts its verdicts against labels.

use tidewire_models::FitOptions;
use tidewire_models::relations::{Fleet, Relations, TimedRow};
use tidewire_novelty::{DEFAULT_SENSITIVITY, FieldOptions, Finding, Watch};

use super::fail;
use crate::{BenchError, Figure};

pub const SECOND: i64 = 1_000_000_000;

/// The detector with the defaults of `tidewire detect`.
pub fn watch(fields: usize) -> Watch {
    Watch::new(fields, FieldOptions::default()).with_alarms(DEFAULT_SENSITIVITY)
}

/// The default model of `tidewire train`, for a series without a name.
pub fn train(rows: &[TimedRow]) -> Result<Relations, BenchError> {
    let fleet = Fleet::from([(String::new(), rows.to_vec())]);
    Relations::fit(&fleet, None, &FitOptions::default(), &mut |_| {}).map_err(fail)
}

/// Gives rows times that are `interval` ns apart.
pub fn timed(rows: impl IntoIterator<Item = Vec<f64>>, interval: i64) -> Vec<TimedRow> {
    (0..).map(|row| row * interval).zip(rows).collect()
}

#[derive(Clone, Copy)]
pub enum Detector {
    Untrained,
    /// With a model of the first rows of each series.
    Trained,
}

impl Detector {
    /// The figures without training, and then those with it beside them.
    pub fn both(
        measure: impl Fn(Self) -> Result<Vec<Figure>, BenchError>,
    ) -> Result<Vec<Figure>, BenchError> {
        let untrained = measure(Self::Untrained)?;
        let trained = measure(Self::Trained)?.into_iter().zip(&untrained).map(|(own, other)| {
            Figure::of_runs(
                format!("{}, trained", own.name),
                own.unit,
                &[own.ours],
                "untrained",
                &[other.ours],
            )
        });
        Ok([untrained.clone(), trained.collect()].concat())
    }

    /// Calls `each` after each row with the findings that have ended, and returns those that are left. A model may learn the
    /// first `healthy` rows.
    pub fn follow(
        self,
        rows: &[TimedRow],
        healthy: usize,
        each: &mut dyn FnMut(Vec<Finding>, &Watch),
    ) -> Result<Vec<Finding>, BenchError> {
        match self {
            Self::Trained => train(&rows[..healthy.min(rows.len())])?
                .follow("", rows, DEFAULT_SENSITIVITY, each)
                .map_err(fail),
            Self::Untrained => {
                let mut watch = watch(rows.first().map_or(0, |(_, values)| values.len()));
                watch.push_all(rows, |_, ended, watch| each(ended, watch));
                Ok(watch.end())
            }
        }
    }

    /// For each row after the first `healthy` ones, whether it lies within a finding.
    pub fn flagged(self, rows: &[TimedRow], healthy: usize) -> Result<Vec<bool>, BenchError> {
        let (history, later) = rows.split_at(healthy.min(rows.len()));
        let mut found = Vec::new();
        match self {
            // As with `train` and then `detect`, the model begins after its history, which may be from another run of the plant.
            Self::Trained => {
                found = train(history)?.scan("", later, DEFAULT_SENSITIVITY).map_err(fail)?;
            }
            Self::Untrained => {
                let open = self.follow(rows, healthy, &mut |ended, _| found.extend(ended))?;
                found.extend(open);
            }
        }
        Ok(later
            .iter()
            .map(|(time, _)| found.iter().any(|it| (it.start..=it.end).contains(time)))
            .collect())
    }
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
