//! Runs the detector of `tidewire detect`, and counts its verdicts against labels.

use tidewire_models::FitOptions;
use tidewire_models::relations::{Fleet, Relations, Subject, TimedRow};
use tidewire_novelty::arm::Layout;
use tidewire_novelty::{DEFAULT_SENSITIVITY, FieldOptions, Finding, Watch};

use super::fail;
use crate::{BenchError, Figure};

pub const SECOND: i64 = 1_000_000_000;

const BATCH_ROWS: usize = 256;

/// The detector with the defaults of `tidewire detect`.
pub fn watch(fields: usize) -> Watch {
    Watch::new(fields, FieldOptions::default()).with_alarms(DEFAULT_SENSITIVITY)
}

/// The default model of `tidewire train`, for a series without a name.
pub fn train(rows: &[TimedRow]) -> Result<Relations, BenchError> {
    train_named(&[], rows, None)
}

/// The same for fields with these names, and with a `base` as in `--base`.
pub fn train_named(
    names: &[String],
    rows: &[TimedRow],
    base: Option<&Relations>,
) -> Result<Relations, BenchError> {
    let fleet = Fleet::from([(String::new(), rows.to_vec())]);
    let subject = Subject::new(names, Vec::new());
    Relations::fit_subject(subject, &fleet, base, &FitOptions::default(), &mut |_| {}).map_err(fail)
}

/// The fields of a `JointState` with so many joints.
pub fn joint_names(joints: usize) -> Vec<String> {
    let quantities = ["position", "velocity", "effort"].into_iter();
    quantities
        .flat_map(|quantity| (0..joints).map(move |joint| format!("{quantity}[{joint}]")))
        .collect()
}

/// What `tidewire detect` finds without a model in fields with these names.
pub fn scan_untrained(names: &[String], rows: &[TimedRow]) -> Vec<Finding> {
    let mut watch = watch(names.len());
    if let Some(layout) = Layout::of(names).filter(Layout::has_positions) {
        watch.expect_arm(&layout, None);
    }
    let mut found = Vec::new();
    for batch in rows.chunks(BATCH_ROWS) {
        watch.push_all(batch, |_, ended, _| found.extend(ended));
    }
    found.extend(watch.end());
    found
}

pub fn is_in_alarm(time: i64, found: &[Finding]) -> bool {
    found.iter().any(|finding| (finding.start..=finding.end).contains(&time))
}

pub fn percent_in_alarm(rows: &[TimedRow], found: &[Finding]) -> f64 {
    let in_alarm = rows.iter().filter(|(time, _)| is_in_alarm(*time, found));
    100.0 * in_alarm.count() as f64 / rows.len() as f64
}

/// Gives rows times that are `interval` ns apart.
pub fn timed(rows: impl IntoIterator<Item = Vec<f64>>, interval: i64) -> Vec<TimedRow> {
    (0..).map(|row| row * interval).zip(rows).collect()
}

#[derive(Clone, Copy)]
pub enum Detector {
    Untrained,
    /// The detector has a model of the first rows of each series.
    Trained,
}

impl Detector {
    /// The figures without training, and then those with it beside them.
    pub fn both(
        measure: impl Fn(Self) -> Result<Vec<Figure>, BenchError>,
    ) -> Result<Vec<Figure>, BenchError> {
        let untrained = measure(Self::Untrained)?;
        let trained = measure(Self::Trained)?;

        let mut figures = untrained.clone();
        for (trained, untrained) in trained.iter().zip(&untrained) {
            let name = format!("{}, trained", trained.name);
            let baseline = [untrained.ours];
            figures.push(Figure::of_runs(
                name,
                trained.unit,
                &[trained.ours],
                "untrained",
                &baseline,
            ));
        }
        Ok(figures)
    }

    /// Calls `on_row` after each row with the findings that have ended, and returns those that are
    /// left. A model may learn the first `healthy` rows.
    pub fn follow(
        self,
        rows: &[TimedRow],
        healthy: usize,
        on_row: &mut dyn FnMut(Vec<Finding>, &Watch),
    ) -> Result<Vec<Finding>, BenchError> {
        match self {
            Self::Trained => train(&rows[..healthy.min(rows.len())])?
                .follow("", rows, DEFAULT_SENSITIVITY, on_row)
                .map_err(fail),
            Self::Untrained => {
                let mut watch = watch(rows.first().map_or(0, |(_, values)| values.len()));
                watch.push_all(rows, |_, ended, watch| on_row(ended, watch));
                Ok(watch.end())
            }
        }
    }

    /// For each row after the first `healthy` ones, whether it lies within a finding.
    pub fn flagged(self, rows: &[TimedRow], healthy: usize) -> Result<Vec<bool>, BenchError> {
        let (history, later) = rows.split_at(healthy.min(rows.len()));
        let mut findings = Vec::new();
        match self {
            // As with `train` and then `detect`, the model begins after its history, which may be
            // from another run of the plant.
            Self::Trained => {
                findings = train(history)?.scan("", later, DEFAULT_SENSITIVITY).map_err(fail)?;
            }
            Self::Untrained => {
                let open = self.follow(rows, healthy, &mut |ended, _| findings.extend(ended))?;
                findings.extend(open);
            }
        }

        Ok(later.iter().map(|(time, _)| is_in_alarm(*time, &findings)).collect())
    }
}

/// Counts rows by their verdict and their label.
#[derive(Default)]
pub struct ConfusionMatrix {
    true_positives: f64,
    false_positives: f64,
    false_negatives: f64,
    true_negatives: f64,
}

impl ConfusionMatrix {
    pub fn add(&mut self, predicted: bool, actual: bool) {
        match (predicted, actual) {
            (true, true) => self.true_positives += 1.0,
            (true, false) => self.false_positives += 1.0,
            (false, true) => self.false_negatives += 1.0,
            (false, false) => self.true_negatives += 1.0,
        }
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
