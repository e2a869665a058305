//! Scores the rows of one series.
//!
//! Rows wait for a small batch. A model of relations, if there is one, predicts their fields, and
//! the novelty detector ([`Watch`]) scores them together with the model's errors. Its *findings*
//! are merged into anomalies by [`SeriesAnomalies`].
//!
//! `now` is always on the arrival clock: the host's clock when live, and event time in a recording.

use serde::{Deserialize, Serialize};
use tidewire_models::relations::{Deviation, Residuals};
use tidewire_novelty::arm::Layout;
use tidewire_novelty::{FieldOptions, Finding, Kind, TICK_NS, Watch};
use tidewire_types::event::Anomaly;

use super::anomalies::SeriesAnomalies;
use super::context::SeriesContext;
use super::explain;
use crate::arrivals::Pause;
use crate::event::Detection;
use crate::fields::is_pose;

/// Rows are scored in batches, which costs less. These limit a batch's size and delay.
const MAX_BATCH_ROWS: usize = 64;
const MAX_BATCH_DELAY_NS: i64 = 100_000_000;

/// The interval between rows is averaged over about this many rows.
const STEP_ROWS: f64 = 32.0;
/// In that average, a pause counts as at most this many intervals.
const MAX_STEPS: f64 = 10.0;

/// A step is an event at once, and a state only within so many ticks. Its anomaly must not end between.
const UNDECIDED_TICKS: i64 = 30;

/// After an anomaly has lasted for so many rows and for an hour, the machine may have changed.
const LONG_ANOMALY_ROWS: u64 = 2000;
const LONG_ANOMALY_NS: i64 = 3_600_000_000_000;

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
    /// A detector that stopped has reported its open findings up to this time. They stay open, since
    /// their faults may go on after a restart.
    reported_until: i64,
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
    #[serde(skip)]
    acceptance: Option<Acceptance>,
    /// The rows of the open anomaly.
    #[serde(skip)]
    anomalous_rows: u64,
    /// The user has been warned that the open anomaly lasts long.
    #[serde(skip)]
    has_lasted_long: bool,
    /// The rows are too slow for the model, and the user has been warned of that.
    #[serde(skip)]
    is_too_slow: bool,
    #[serde(skip)]
    has_been_too_slow: bool,
}

/// A person has marked an anomaly as normal, as it was up to the time `seen`.
struct Acceptance {
    anomaly_start: i64,
    seen: i64,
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
        let mut detector = Self {
            watch,
            residuals,
            last_time: i64::MIN,
            step: 0.0,
            reported_until: i64::MIN,
            waiting: Vec::new(),
            arrivals: Vec::new(),
            anomalies: SeriesAnomalies::default(),
            seems_silent: false,
            acceptance: None,
            anomalous_rows: 0,
            has_lasted_long: false,
            is_too_slow: false,
            has_been_too_slow: false,
        };
        detector.recognise_fields(context);
        detector
    }

    /// Tells the watch which fields are joints and poses, by their names.
    fn recognise_fields(&mut self, context: &SeriesContext<'_>) {
        let names = &context.fields[..self.watch.watched_fields().len()];
        let is_left_to_model = context.relations().is_some_and(|model| model.is_of_arm());
        if let Some(layout) = Layout::of(names).filter(|layout| layout.has_positions())
            && !is_left_to_model
        {
            self.watch.expect_arm(&layout, None);
            let followers = layout.followers().iter().map(|field| names[*field].as_str());
            if !layout.followers().is_empty() {
                let fields = Vec::from_iter(followers).join(", ");
                tracing::warn!(
                    topic = context.topic,
                    "not watched beside the joints that they follow: {fields}"
                );
            }
        }
        for (field, _) in names.iter().enumerate().filter(|(_, name)| is_pose(name)) {
            self.watch.expect_pose(field);
        }
    }

    /// Continues with the model of the context, which has changed.
    pub fn follow_model(&mut self, context: &SeriesContext<'_>) {
        self.residuals = context.relations().map(|model| {
            model.take_over(&context.series_name(), &mut self.watch, context.false_alarms)
        });
        self.recognise_fields(context);
        self.has_been_too_slow = false;
    }

    /// Whether the series has differed from its model for very long, or is too slow for it.
    pub fn is_unfit(&self) -> bool {
        self.has_lasted_long || self.is_too_slow
    }

    /// If this is the open anomaly, learns as normal what goes on of it after the time `seen`.
    pub fn accept(&mut self, anomaly: &Anomaly, seen: i64) {
        if self.anomalies.is_open(anomaly) {
            self.acceptance = Some(Acceptance { anomaly_start: anomaly.start_ns, seen });
        }
    }

    /// The number of fields that it watches.
    pub fn width(&self) -> usize {
        self.watch.scores().len()
    }

    pub fn widen(&mut self, context: &SeriesContext<'_>, fields: usize) {
        self.watch.widen(fields);
        self.recognise_fields(context);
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

        let deviations = residuals.push_all(model, &self.waiting);
        self.watch.expect_model(residuals.is_judging());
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

        let Self { watch, waiting, arrivals, anomalies, reported_until, .. } = self;
        let mut last_alarm = None;
        watch.push_all_beside(waiting, &model_score, |row, ended, watch| {
            let (time, values) = &waiting[row];
            let RowArrival { noticed, step } = arrivals[row];

            let was_open = anomalies.open().is_some();
            anomalies.add_values(values);
            for finding in ended.into_iter().filter(|finding| finding.end > *reported_until) {
                anomalies.add_ended_finding(context, finding, step);
            }
            for finding in watch.begun() {
                anomalies.add_finding(context, finding, step);
            }
            for finding in watch.open().filter(|finding| finding.end == *time) {
                last_alarm = Some(*time);
                // A finding from before a restart has no anomaly until it goes on.
                if anomalies.open().is_none() {
                    anomalies.add_finding(context, finding, step);
                }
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
                    explain::efforts(context, watch.efforts(), evidence);
                    explain::deviations(context, *time, deviations, evidence);
                }
                return;
            }

            let calm = time.saturating_sub(open.end_ns);
            let may_become_state =
                watch.is_undecided() && calm < step.max(TICK_NS).saturating_mul(UNDECIDED_TICKS);
            if calm >= context.cool_down && !may_become_state {
                anomalies.close(noticed, out);
            }
        });
        self.follow_anomaly(context, last_alarm);
        self.check_rate(context);
        self.waiting.clear();
        self.arrivals.clear();
    }

    /// Learns an anomaly that is accepted, and warns of one that lasts long. `last_alarm` is the
    /// time of the last row in alarm among those that were just scored.
    fn follow_anomaly(&mut self, context: &SeriesContext<'_>, last_alarm: Option<i64>) {
        let Some(open) = self.anomalies.open() else {
            self.anomalous_rows = 0;
            self.has_lasted_long = false;
            return;
        };

        // An acceptance is used once. It is given again for as long as the verdict holds.
        let acceptance = self.acceptance.take_if(|acceptance| last_alarm > Some(acceptance.seen));
        if acceptance.is_some_and(|acceptance| acceptance.anomaly_start == open.start_ns) {
            self.watch.accept();
            if let Some((residuals, model)) = self.residuals.as_mut().zip(context.relations()) {
                residuals.accept(model);
            }
        }

        self.anomalous_rows += self.waiting.len() as u64;
        let is_long = self.anomalous_rows >= LONG_ANOMALY_ROWS
            && self.last_time.saturating_sub(open.start_ns) >= LONG_ANOMALY_NS;
        if is_long && !self.has_lasted_long {
            self.has_lasted_long = true;
            tracing::warn!(
                topic = context.topic,
                series = context.series_name(),
                "it has been anomalous for over an hour: if it is healthy, mark the incident with `tidewire incident normal`, or train a model on its new work"
            );
        }
    }

    /// Warns once if the rows are too slow for the model.
    fn check_rate(&mut self, context: &SeriesContext<'_>) {
        let Some((residuals, model)) = self.residuals.as_ref().zip(context.relations()) else {
            return;
        };
        let is_too_slow = residuals.is_too_slow(model) || self.watch.is_too_slow_for_arm();
        if is_too_slow && !self.has_been_too_slow {
            self.has_been_too_slow = true;
            tracing::warn!(
                topic = context.topic,
                series = context.series_name(),
                "the model cannot judge rows that come only every {} s, so they are watched without it: train it on rows at this rate",
                explain::short_number(self.step / 1e9)
            );
        }
        self.is_too_slow = is_too_slow;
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
            fields: self.watch.watched_fields(),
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
        for finding in self.watch.open().filter(|finding| finding.end > self.reported_until) {
            self.anomalies.add_ended_finding(context, finding.clone(), self.step as i64);
        }
        self.reported_until = self.last_time;
        self.anomalies.close(now, out);
    }

    /// The details of the open and the just closed anomalies.
    pub fn anomalies(&self) -> &SeriesAnomalies {
        &self.anomalies
    }
}
