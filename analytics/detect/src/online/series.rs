//! Scores the rows of one series.
//!
//! Rows wait for a small batch. A model of relations, if there is one, predicts their fields, and
//! the novelty detector ([`Watch`]) scores them together with the model's errors. Its *findings*
//! are merged into anomalies by [`SeriesAnomalies`].
//!
//! `now` is always on the arrival clock: the host's clock when live, and event time in a recording.

use serde::{Deserialize, Serialize};
use tidewire_models::relations::{Deviation, Residuals};
use tidewire_novelty::{FieldOptions, Finding, Kind, Watch};

use super::anomalies::SeriesAnomalies;
use super::context::SeriesContext;
use super::explain;
use crate::arrivals::Pause;
use crate::event::Detection;

/// Rows are scored in batches, which costs less. These limit a batch's size and delay.
const MAX_BATCH_ROWS: usize = 64;
const MAX_BATCH_DELAY_NS: i64 = 100_000_000;

/// The interval between rows is averaged over about this many rows.
const STEP_ROWS: f64 = 32.0;
/// In that average, a pause counts as at most this many intervals.
const MAX_STEPS: f64 = 10.0;

/// The detector of one series. What it has learned is saved, in the order of these fields.
#[derive(Serialize, Deserialize)]
pub(super) struct SeriesDetector {
    watch: Watch,
    /// The errors of the model's predictions for this series, if there is a model.
    residuals: Option<Residuals>,
    /// The event time of the last row, or `i64::MIN` before the first.
    last_time: i64,
    /// The mean interval between rows, ns.
    step: f64,
    /// The rows that are not scored yet, each with its time.
    #[serde(skip)]
    waiting: Vec<(i64, Vec<f64>)>,
    /// One entry for each waiting row.
    #[serde(skip)]
    arrivals: Vec<RowArrival>,
    #[serde(skip)]
    anomalies: SeriesAnomalies,
    /// Whether a silence was reported since the last row.
    #[serde(skip)]
    seems_silent: bool,
}

/// The arrival clock and the mean interval when a row came, so that batching changes no result.
#[derive(Clone, Copy)]
struct RowArrival {
    noticed: i64,
    step: i64,
}

impl SeriesDetector {
    /// Starts a series whose first row has the time `first`.
    pub fn new(context: &SeriesContext<'_>, first: i64) -> Self {
        if context.relations().is_some_and(|model| !model.knows(&context.series_name())) {
            tracing::warn!(
                topic = context.topic,
                series = context.series_name(),
                "the model was not trained on this machine, and takes its first rows for healthy: `tidewire train --base` fits it to the machine's own history"
            );
        }

        let (watch, residuals) = match context.relations() {
            Some(model) => {
                let (watch, residuals) =
                    model.start(&context.series_name(), first, context.false_alarms);
                (watch, Some(residuals))
            }
            None => {
                let watch = Watch::new(context.fields.len(), FieldOptions::default());
                (watch.with_alarms(context.false_alarms), None)
            }
        };
        Self {
            watch,
            residuals,
            last_time: i64::MIN,
            step: 0.0,
            waiting: Vec::new(),
            arrivals: Vec::new(),
            anomalies: SeriesAnomalies::default(),
            seems_silent: false,
        }
    }

    /// Continues with the model of the context, which has changed.
    pub fn follow_model(&mut self, context: &SeriesContext<'_>) {
        self.residuals = context.relations().map(|model| {
            model.take_over(&context.series_name(), &mut self.watch, context.false_alarms)
        });
    }

    /// Whether the series has differed from its model for so long that this is no longer reported.
    pub fn is_unfit(&self) -> bool {
        self.residuals.as_ref().is_some_and(Residuals::is_unfit)
    }

    /// The number of fields that it watches.
    pub fn width(&self) -> usize {
        self.watch.scores().len()
    }

    pub fn widen(&mut self, fields: usize) {
        self.watch.widen(fields);
    }

    /// Keeps the findings from now on, for [`take_findings`](Self::take_findings).
    pub fn keep_findings(mut self) -> Self {
        self.anomalies.ended_findings = Some(Vec::new());
        self
    }

    /// The findings that have ended, each with the `start_ns` of its anomaly.
    pub fn take_findings(&mut self) -> Vec<(i64, Finding)> {
        self.anomalies.ended_findings.take().unwrap_or_default()
    }

    /// Time of the last row.
    pub fn last_time(&self) -> i64 {
        self.last_time
    }

    /// Takes the next row in time, which arrived at `now`.
    pub fn push(
        &mut self,
        context: &SeriesContext<'_>,
        time: i64,
        values: &[f64],
        now: i64,
        out: &mut Vec<Detection>,
    ) {
        if self.merge_into_last_row(time, values) {
            return;
        }
        if self.waiting.len() >= MAX_BATCH_ROWS {
            self.score_pending(context, out);
        }

        let pause = time.saturating_sub(self.last_time);
        if self.seems_silent && self.watch.silence(pause) < 1.0 {
            // The rows were only held up, as by a broken link. A fault among them must not become a
            // part of that silence.
            self.close_if_calm(now, out);
        }
        self.seems_silent = false;

        if self.last_time > i64::MIN {
            self.learn_step(pause as f64);
        }
        self.last_time = time;
        self.waiting.push((time, values.to_vec()));
        self.arrivals.push(RowArrival { noticed: now, step: self.step as i64 });
    }

    fn learn_step(&mut self, interval: f64) {
        if self.step >= 1.0 {
            self.step += (interval.min(MAX_STEPS * self.step) - self.step) / STEP_ROWS;
        } else {
            self.step = interval;
        }
    }

    /// Merges the values into the last waiting row if they have its time and none of its fields.
    /// Such lines are one row in their table too. Returns whether they were merged.
    fn merge_into_last_row(&mut self, time: i64, values: &[f64]) -> bool {
        let Some((last_time, row)) = self.waiting.last_mut() else { return false };
        if *last_time != time
            || row.iter().zip(values).any(|(old, new)| !old.is_nan() && !new.is_nan())
        {
            return false;
        }

        row.resize(values.len(), f64::NAN);
        for (old, new) in row.iter_mut().zip(values).filter(|(old, _)| old.is_nan()) {
            *old = *new;
        }
        true
    }

    /// What the model says of each waiting row and field. It is empty without a model.
    fn deviations(&mut self, context: &SeriesContext<'_>) -> Vec<Vec<Deviation>> {
        let Some((residuals, model)) = self.residuals.as_mut().zip(context.relations()) else {
            return Vec::new();
        };

        let was_unfit = residuals.is_unfit();
        let deviations = residuals.push_all(model, &self.waiting);
        if residuals.is_unfit() && !was_unfit {
            tracing::warn!(
                topic = context.topic,
                series = context.series_name(),
                "it has differed from its model for so long that this is no longer reported: if it is healthy, train the model again"
            );
        }
        deviations.unwrap_or_else(|error| {
            tracing::error!(topic = context.topic, %error, "some rows are scored without the model");
            Vec::new()
        })
    }

    /// Scores the waiting rows, and reports the anomalies that they open and close.
    pub fn score_pending(&mut self, context: &SeriesContext<'_>, out: &mut Vec<Detection>) {
        if self.waiting.is_empty() {
            return;
        }
        let deviations = self.deviations(context);
        let model_score =
            |row: usize, field: usize| deviations.get(row).map_or(0.0, |row| row[field].score);

        let Self { watch, waiting, arrivals, anomalies, .. } = self;
        watch.push_all_beside(waiting, &model_score, |row, ended, watch| {
            let (time, values) = &waiting[row];
            let RowArrival { noticed, step } = arrivals[row];

            let was_open = anomalies.open().is_some();
            anomalies.add_values(values);
            for finding in ended {
                anomalies.add_ended_finding(context, finding, step);
            }
            for finding in watch.begun() {
                anomalies.add_finding(context, finding, step);
            }
            let Some(open) = anomalies.open() else { return };
            if !was_open {
                anomalies.report_opened(noticed, out);
            }

            if watch.is_busy() {
                anomalies.add_scores(context, *time, watch.scores());
                if let Some(evidence) = anomalies.latest_evidence_mut() {
                    let deviations = deviations.get(row).map(Vec::as_slice).unwrap_or_default();
                    explain::tones(context, watch.tones(), evidence);
                    explain::deviations(context, *time, deviations, evidence);
                }
            } else if time.saturating_sub(open.end_ns) >= context.cool_down {
                anomalies.close(noticed, out);
            }
        });
        waiting.clear();
        arrivals.clear();
    }

    /// Scores the rows that have waited long enough at `now`.
    pub fn score_overdue(
        &mut self,
        context: &SeriesContext<'_>,
        now: i64,
        out: &mut Vec<Detection>,
    ) {
        if let Some(oldest) = self.arrivals.first()
            && now.saturating_sub(oldest.noticed) >= MAX_BATCH_DELAY_NS
        {
            self.score_pending(context, out);
        }
    }

    /// Reports a pause that still lasts, if it is long enough. The anomaly grows with each call.
    pub fn check_silence(
        &mut self,
        context: &SeriesContext<'_>,
        pause: Pause,
        now: i64,
        out: &mut Vec<Detection>,
    ) {
        // The waiting rows may teach longer pauses, so a pause that seems too long is judged again
        // after them.
        if self.watch.silence(pause.length) >= 1.0 {
            self.score_pending(context, out);
        }
        let score = self.watch.silence(pause.length);
        if score < 1.0 {
            return;
        }

        self.seems_silent = true;
        let was_open = self.anomalies.open().is_some();
        let finding = Finding {
            kind: Kind::Silent,
            start: pause.since,
            end: pause.end(),
            peak: pause.since,
            score,
            fields: (0..context.fields.len()).collect(),
            like: None,
        };
        self.anomalies.add_finding(context, &finding, self.step as i64);
        if !was_open {
            self.anomalies.report_opened(now, out);
        }
    }

    /// Records that rows are missing before the next one.
    pub fn lose_rows(&mut self, context: &SeriesContext<'_>, out: &mut Vec<Detection>) {
        self.score_pending(context, out);
        self.watch.lost_rows();
        if let Some(residuals) = &mut self.residuals {
            residuals.splice();
        }
    }

    /// Records that the source has left cleanly: the following pause is no silence.
    pub fn leave(&mut self, context: &SeriesContext<'_>, out: &mut Vec<Detection>) {
        self.score_pending(context, out);
        self.watch.leave();
    }

    /// Closes the open anomaly, unless a finding in it still lasts.
    pub fn close_if_calm(&mut self, now: i64, out: &mut Vec<Detection>) {
        if self.anomalies.open().is_some() && !self.watch.is_busy() {
            self.anomalies.close(now, out);
        }
    }

    /// Ends the stream: closes the open anomaly.
    pub fn finish(&mut self, context: &SeriesContext<'_>, now: i64, out: &mut Vec<Detection>) {
        self.score_pending(context, out);
        for finding in self.watch.end() {
            self.anomalies.add_ended_finding(context, finding, self.step as i64);
        }
        self.anomalies.close(now, out);
    }

    /// The details of the open and the just closed anomalies.
    pub fn anomalies(&self) -> &SeriesAnomalies {
        &self.anomalies
    }
}
