//! Counts a model's false alarms on healthy rows that it has not seen.
//!
//! A trial trains a model of its own on the first rows of each series, and scans the rest. For
//! comparison, it scans the same rows with the detector without training, a plain [`Watch`].

use serde::Serialize;
use tidewire_novelty::{DEFAULT_SENSITIVITY, FieldOptions, Finding, Watch};

use super::fit::last_rows;
use super::{BATCH_ROWS, Fleet, Relations, Subject, TimedRow};
use crate::{FitOptions, ModelError};

/// The last of so many parts of each series is held back.
const PARTS: usize = 5;
/// These bound the time of a trial: the series that are tried, and their values before and after
/// the split.
const MAX_SERIES: usize = 8;
const MAX_VALUES: usize = 300_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct FalseAlarms {
    /// Findings that overlap are one alarm.
    pub alarms: usize,
    /// The number of rows within the alarms.
    pub rows: usize,
}

impl FalseAlarms {
    /// Counts the findings that fall in these healthy rows.
    fn add(&mut self, rows: &[TimedRow], found: &[Finding]) {
        let mut is_in_alarm = vec![false; rows.len()];
        for finding in found {
            let start = rows.partition_point(|(time, _)| *time < finding.start);
            let end = rows.partition_point(|(time, _)| *time <= finding.end);
            is_in_alarm[start..end].fill(true);
        }
        for run in is_in_alarm.chunk_by(bool::eq).filter(|run| run[0]) {
            self.alarms += 1;
            self.rows += run.len();
        }
    }
}

/// The false alarms with and without a model.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Trial {
    /// The rows that were held back.
    pub rows: usize,
    pub trained: FalseAlarms,
    pub untrained: FalseAlarms,
}

impl Trial {
    /// Takes the arguments of [`Relations::fit`]. Returns `None` if no rows can be spared.
    ///
    /// # Errors
    /// The tensor library fails.
    pub fn run(
        fleet: &Fleet,
        base: Option<&Relations>,
        options: &FitOptions,
        progress: &mut dyn FnMut(f64),
    ) -> Result<Option<Self>, ModelError> {
        Self::run_subject(&Subject::default(), fleet, base, options, progress)
    }

    /// Works like [`Self::run`] with the arguments of [`Relations::fit_subject`].
    ///
    /// # Errors
    /// The tensor library fails.
    pub fn run_subject(
        subject: &Subject,
        fleet: &Fleet,
        base: Option<&Relations>,
        options: &FitOptions,
        progress: &mut dyn FnMut(f64),
    ) -> Result<Option<Self>, ModelError> {
        let learned = fleet.iter().map(|(name, rows)| (name.clone(), split(rows).0.to_vec()));
        let model = match Relations::fit_subject(
            subject.clone(),
            &learned.collect(),
            base,
            options,
            progress,
        ) {
            Err(ModelError::TooLittleData { .. }) => return Ok(None),
            model => model?,
        };

        let fields = model.signals.len();
        let max_rows = MAX_VALUES / fields / fleet.len().min(MAX_SERIES);
        let mut trial = Self::default();
        for (name, rows) in fleet.iter().step_by(fleet.len().div_ceil(MAX_SERIES)) {
            let (before, held_back) = split(rows);
            let held_back = &held_back[..held_back.len().min(max_rows)];
            trial.rows += held_back.len();
            trial.trained.add(held_back, &model.scan(name, held_back, DEFAULT_SENSITIVITY)?);

            let found = scan_untrained(subject, fields, last_rows(before, max_rows), held_back);
            trial.untrained.add(held_back, &found);
        }
        Ok((trial.rows > 0).then_some(trial))
    }
}

/// What the detector without training finds in `warm_up` and the `rows` that follow.
fn scan_untrained(
    subject: &Subject,
    fields: usize,
    warm_up: &[TimedRow],
    rows: &[TimedRow],
) -> Vec<Finding> {
    let mut watch = Watch::new(fields, FieldOptions::default()).with_alarms(DEFAULT_SENSITIVITY);
    subject.pose.fields().for_each(|field| watch.expect_pose(field));
    watch.expect_inputs(subject.own_fields(fields));
    if let Some(layout) = subject.arm.as_ref().filter(|layout| layout.has_positions()) {
        watch.expect_arm(layout, None);
    }
    let mut found = Vec::new();
    for batch in warm_up.chunks(BATCH_ROWS).chain(rows.chunks(BATCH_ROWS)) {
        watch.push_all(batch, |_, ended, _| found.extend(ended));
    }
    found.extend(watch.end());
    found
}

/// The rows to train on, and the rows to hold back.
fn split(rows: &[TimedRow]) -> (&[TimedRow], &[TimedRow]) {
    rows.split_at(rows.len() - rows.len() / PARTS)
}
