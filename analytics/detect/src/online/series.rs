//! Scores the rows of one series, and merges its findings into anomalies.

use std::borrow::Cow;
use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use tidewire_models::Model;
use tidewire_models::relations::{Deviation, Relations, Residuals};
use tidewire_novelty::{FieldOptions, Finding, Kind, Likeness, Watch};
use tidewire_stream::{Extractor, SeriesKey};
use tidewire_types::event::Anomaly;

use super::explain;
use crate::event::{Detection, MAX_RECENT_EVENTS, Phase};
use crate::incident::{Evidence, Excursions};

/// Rows are scored in batches, which costs less. These limit a batch's size and delay.
const MAX_BATCH_ROWS: usize = 64;
const MAX_BATCH_DELAY_NS: i64 = 100_000_000;

/// The interval between rows is averaged over about this many,
const STEP_ROWS: f64 = 32.0;
/// and a pause counts as at most this many intervals.
const MAX_STEPS: f64 = 10.0;

/// A state is dated back by up to so many rows, so it may seem to begin before its cause.
const ONSET_ROWS: i64 = 12;

/// A field's anomalous subsequence, and its nearest earlier neighbour.
#[derive(Clone, Debug, PartialEq)]
pub struct Near {
    pub field: String,
    /// The two subsequences, and the time of the earlier one.
    pub like: Likeness,
}

/// Identifies a series in anomalies, and says when these close.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub topic: &'a str,
    pub point: &'a str,
    pub group: &'a str,
    pub fields: &'a [String],
    /// `None` for the rows of a file.
    pub extractor: Option<&'a Extractor>,
    pub model: Option<&'a Model>,
    /// The target rate of false alarms a day.
    pub alarms: f64,
    /// In ns of event time.
    pub cool_down: i64,
}

impl Context<'_> {
    pub fn relations(&self) -> Option<&Relations> {
        self.model?.relations()
    }

    /// The `model` of an anomaly of this kind.
    fn model_and_kind(&self, kind: Kind) -> String {
        let detector = self.model.map_or("novelty", |model| &model.header().id);
        format!("{detector}/{}", kind.name())
    }

    /// The name of the series in a model.
    fn series(&self) -> String {
        SeriesKey::new(self.topic, self.point, self.group).name()
    }

    /// What sets its machine apart from others of the collection point. The keys of a topic name parts of one machine.
    fn tags(&self) -> &str {
        if self.extractor.is_some_and(Extractor::is_sparse) { self.group } else { "" }
    }

    pub fn name(&self, field: usize) -> Cow<'_, str> {
        match self.group {
            "" => self.fields[field].as_str().into(),
            group => format!("{group}/{}", self.fields[field]).into(),
        }
    }
}

/// The detector of one collection point, or of one of its symbols. What it has learned can be saved.
#[derive(Serialize, Deserialize)]
pub(super) struct Series {
    watch: Watch,
    residuals: Option<Residuals>,
    /// Time of the last row.
    last: i64,
    /// The mean interval between rows, ns.
    step: f64,
    /// Rows not scored yet, each with its time.
    #[serde(skip)]
    waiting: Vec<(i64, Vec<f64>)>,
    /// For each of them its time on the arrival clock, and `step` then.
    #[serde(skip)]
    arrivals: Vec<(i64, i64)>,
    #[serde(skip)]
    events: Events,
}

#[derive(Default)]
struct Events {
    /// Findings in quick succession are merged into the open event.
    open: Option<Anomaly>,
    /// The open event began when a sensor got stuck, which explains its other findings.
    is_caused_by_stuck: bool,
    /// Of the recent events; the last one may be open.
    evidence: VecDeque<Evidence>,
    excursions: Excursions,
    /// The nearest neighbours of recent events, by start time.
    near: VecDeque<(i64, Near)>,
    /// If they are wanted, the findings that have ended, each with the start of its event.
    findings: Option<Vec<(i64, Finding)>>,
}

impl Series {
    /// `first` is the time of its first row.
    pub fn new(context: &Context<'_>, first: i64) -> Self {
        if context.relations().is_some_and(|model| !model.knows(&context.series())) {
            tracing::warn!(
                topic = context.topic,
                series = context.series(),
                "the model was not trained on this machine, and takes its first rows for healthy: `tidewire train --base` fits it to the machine's own history"
            );
        }
        let trained =
            context.relations().map(|it| it.start(&context.series(), first, context.alarms));
        let (watch, residuals) = trained.unzip();
        let untrained = || {
            Watch::new(context.fields.len(), FieldOptions::default()).with_alarms(context.alarms)
        };
        Self {
            watch: watch.unwrap_or_else(untrained),
            residuals,
            last: i64::MIN,
            step: 0.0,
            waiting: Vec::new(),
            arrivals: Vec::new(),
            events: Events::default(),
        }
    }

    /// Continues with the model of the context, which has changed.
    pub fn follow_model(&mut self, context: &Context<'_>) {
        self.residuals = context
            .relations()
            .map(|it| it.take_over(&context.series(), &mut self.watch, context.alarms));
    }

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
        self.events.findings = Some(Vec::new());
        self
    }

    /// The findings that have ended, each with the `start_ns` of its anomaly.
    pub fn take_findings(&mut self) -> Vec<(i64, Finding)> {
        self.events.findings.take().unwrap_or_default()
    }

    /// Time of the last row.
    pub fn last(&self) -> i64 {
        self.last
    }

    /// Takes the next row in time, which arrived at `now`.
    pub fn push(
        &mut self,
        context: &Context<'_>,
        (time, values): (i64, &[f64]),
        now: i64,
        out: &mut Vec<Detection>,
    ) {
        if self.complete_last_row(time, values) {
            return;
        }
        if self.waiting.len() >= MAX_BATCH_ROWS {
            self.score_pending(context, out);
        }
        if self.last > i64::MIN {
            let interval = time.saturating_sub(self.last) as f64;
            self.step = match self.step >= 1.0 {
                true => self.step + (interval.min(MAX_STEPS * self.step) - self.step) / STEP_ROWS,
                false => interval,
            };
        }
        self.last = time;
        self.waiting.push((time, values.to_vec()));
        self.arrivals.push((now, self.step as i64));
    }

    /// Lines of one time with different fields are one row, as in their table. Returns whether this is such a line.
    fn complete_last_row(&mut self, time: i64, values: &[f64]) -> bool {
        let Some((last, row)) = self.waiting.last_mut() else { return false };
        if *last != time || row.iter().zip(values).any(|(own, new)| !own.is_nan() && !new.is_nan())
        {
            return false;
        }
        row.resize(values.len(), f64::NAN);
        for (own, new) in row.iter_mut().zip(values).filter(|(own, _)| own.is_nan()) {
            *own = *new;
        }
        true
    }

    /// What the model says of each waiting row and field. It is empty without a model.
    fn deviations(&mut self, context: &Context<'_>) -> Vec<Vec<Deviation>> {
        let Some((residuals, model)) = self.residuals.as_mut().zip(context.relations()) else {
            return Vec::new();
        };
        let was_unfit = residuals.is_unfit();
        let deviations = residuals.push_all(model, &self.waiting);
        if residuals.is_unfit() && !was_unfit {
            tracing::warn!(
                topic = context.topic,
                series = context.series(),
                "it has differed from its model for so long that this is no longer reported: if it is healthy, train the model again"
            );
        }
        deviations.unwrap_or_else(|error| {
            tracing::error!(topic = context.topic, %error, "some rows are scored without the model");
            Vec::new()
        })
    }

    pub fn score_pending(&mut self, context: &Context<'_>, out: &mut Vec<Detection>) {
        if self.waiting.is_empty() {
            return;
        }
        let deviations = self.deviations(context);
        let model_score =
            |row: usize, field: usize| deviations.get(row).map_or(0.0, |row| row[field].score);
        let Self { watch, waiting, arrivals, events, .. } = self;
        watch.push_all_beside(waiting, &model_score, |at, ended, watch| {
            let (time, (noticed, step)) = (waiting[at].0, arrivals[at]);
            let was_open = events.open.is_some();
            events.excursions.push(&waiting[at].1, was_open);
            ended.into_iter().for_each(|finding| events.add_ended(context, finding, step));
            watch.begun().for_each(|finding| events.add(context, finding, step));
            let Some(open) = &events.open else { return };
            if !was_open {
                out.push(Detection { phase: Phase::Opened, noticed, anomaly: open.clone() });
            }
            if watch.is_busy() {
                events.observe(context, time, watch.scores());
                if let Some(evidence) = events.evidence.back_mut() {
                    explain::tones(context, watch.tones(), evidence);
                    explain::deviations(
                        context,
                        time,
                        deviations.get(at).map_or(&[], Vec::as_slice),
                        evidence,
                    );
                }
            } else if time.saturating_sub(open.end_ns) >= context.cool_down {
                events.close(noticed, out);
            }
        });
        waiting.clear();
        arrivals.clear();
    }

    /// Scores the rows that have waited long enough at `now`.
    pub fn score_overdue(&mut self, context: &Context<'_>, now: i64, out: &mut Vec<Detection>) {
        let is_overdue = |(first, _): &(i64, i64)| now.saturating_sub(*first) >= MAX_BATCH_DELAY_NS;
        if self.arrivals.first().is_some_and(is_overdue) {
            self.score_pending(context, out);
        }
    }

    /// Reports a pause that still lasts, if it is long enough. Its event grows with each call.
    pub fn check_silence(
        &mut self,
        context: &Context<'_>,
        (since, pause): (i64, i64),
        now: i64,
        out: &mut Vec<Detection>,
    ) {
        if self.watch.silence(pause) >= 1.0 {
            self.score_pending(context, out);
        }
        let score = self.watch.silence(pause);
        if score < 1.0 {
            return;
        }
        let was_open = self.events.open.is_some();
        let finding = Finding {
            kind: Kind::Silent,
            start: since,
            end: since.saturating_add(pause),
            peak: since,
            score,
            fields: (0..context.fields.len()).collect(),
            like: None,
        };
        self.events.add(context, &finding, self.step as i64);
        let open = self.events.open.clone().filter(|_| !was_open);
        out.extend(open.map(|anomaly| Detection { phase: Phase::Opened, noticed: now, anomaly }));
    }

    /// Records that rows are missing before the next one.
    pub fn lose_rows(&mut self, context: &Context<'_>, out: &mut Vec<Detection>) {
        self.score_pending(context, out);
        self.watch.lost_rows();
        self.residuals.iter_mut().for_each(Residuals::splice);
    }

    /// Records that the source has left cleanly: the following pause is no silence.
    pub fn leave(&mut self, context: &Context<'_>, out: &mut Vec<Detection>) {
        self.score_pending(context, out);
        self.watch.leave();
    }

    /// Closes the open event, unless a finding in it still lasts.
    pub fn close_if_calm(&mut self, now: i64, out: &mut Vec<Detection>) {
        if self.events.open.is_some() && !self.watch.is_busy() {
            self.events.close(now, out);
        }
    }

    /// Ends the stream: closes the open event.
    pub fn finish(&mut self, context: &Context<'_>, now: i64, out: &mut Vec<Detection>) {
        self.score_pending(context, out);
        for finding in self.watch.end() {
            self.events.add_ended(context, finding, self.step as i64);
        }
        self.events.close(now, out);
    }

    /// The most anomalous subsequence of an open or just closed event.
    pub fn near(&self, anomaly: &Anomaly) -> Option<&Near> {
        let is_its = |(start, near): &&(i64, Near)| {
            *start == anomaly.start_ns && anomaly.fields.first() == Some(&near.field)
        };
        self.events.near.iter().rfind(is_its).map(|(_, near)| near)
    }

    /// The evidence of an open or just closed event.
    pub fn evidence(&self, anomaly: &Anomaly) -> Option<&Evidence> {
        self.events.evidence.iter().rfind(|evidence| evidence.belongs_to(anomaly))
    }
}

impl Events {
    fn close(&mut self, noticed: i64, out: &mut Vec<Detection>) {
        let open = self.open.take();
        self.is_caused_by_stuck = false;
        out.extend(open.map(|anomaly| Detection { phase: Phase::Closed, noticed, anomaly }));
    }

    /// Adds the scores of a row to the evidence of the open event.
    fn observe(&mut self, context: &Context<'_>, time: i64, scores: &[f64]) {
        let Some(evidence) = self.evidence.back_mut() else { return };
        for (field, score) in scores.iter().enumerate().filter(|(_, score)| **score >= 1.0) {
            evidence.observe(&context.name(field), (time, time), *score);
        }
        for (field, excursion) in self.excursions.iter().enumerate() {
            evidence.measure(&context.name(field), excursion);
        }
    }

    fn add_ended(&mut self, context: &Context<'_>, finding: Finding, step: i64) {
        self.add(context, &finding, step);
        if let (Some(findings), Some(open)) = (&mut self.findings, &self.open) {
            findings.push((open.start_ns, finding));
        }
    }

    /// Opens an event for a finding, or merges it into the open one.
    fn add(&mut self, context: &Context<'_>, finding: &Finding, step: i64) {
        let kind = finding.kind.name();
        let Self { open, evidence, near, is_caused_by_stuck, .. } = self;
        let open = open.get_or_insert_with(|| {
            evidence.push_back(Evidence::new(finding.start, step).of_machine(context.tags()));
            evidence.drain(..evidence.len().saturating_sub(MAX_RECENT_EVENTS));
            Anomaly {
                point: context.point.into(),
                topic: context.topic.into(),
                start_ns: finding.start,
                end_ns: finding.end,
                score: 0.0,
                threshold: 1.0,
                fields: Vec::new(),
                model: String::new(),
            }
        });
        open.end_ns = open.end_ns.max(finding.end);
        let own: Vec<String> = finding.fields.iter().map(|at| context.name(*at).into()).collect();
        if let Some(evidence) = evidence.back_mut() {
            record(evidence, finding, kind, &own);
        }
        if finding.score > open.score {
            // The highest-scoring field comes first.
            open.fields.retain(|field| !own.contains(field));
            open.fields.splice(..0, own);
            open.score = finding.score;
            let like = finding.like.clone().zip(open.fields.first().cloned());
            if let Some((like, field)) = like {
                near.pop_back_if(|(start, last)| (*start, &last.field) == (open.start_ns, &field));
                near.push_back((open.start_ns, Near { field, like }));
                near.drain(..near.len().saturating_sub(MAX_RECENT_EVENTS));
            }
            open.model = context.model_and_kind(finding.kind);
        } else {
            let more = own.into_iter().filter(|field| !open.fields.contains(field));
            open.fields.extend(more.collect::<Vec<_>>());
        }
        let onset_end = open.start_ns.saturating_add(step.saturating_mul(ONSET_ROWS));
        *is_caused_by_stuck |= finding.kind == Kind::Stuck && finding.start <= onset_end;
        if *is_caused_by_stuck && open.model == context.model_and_kind(Kind::State) {
            open.model = context.model_and_kind(Kind::Stuck);
        }
    }
}

/// Adds a finding, whose fields have these names, to the evidence of its event.
fn record(evidence: &mut Evidence, finding: &Finding, kind: &str, names: &[String]) {
    for (rank, name) in names.iter().enumerate() {
        let leads = rank == 0 || finding.kind == Kind::Silent;
        // These findings name the fields of their peak: the rows' scores say when each began.
        let range = match finding.kind {
            Kind::Event | Kind::State => (finding.peak, finding.peak),
            Kind::Stuck | Kind::Silent => (finding.start, finding.end),
        };
        evidence.observe(name, range, if leads { finding.score } else { 1.0 });
        if leads {
            evidence.describe(name, kind, finding.like.as_ref().map_or(0.0, largest_change));
        }
    }
}

/// The largest difference between a subsequence and its neighbour, with its sign.
fn largest_change(like: &Likeness) -> f64 {
    let changes = like.now.iter().zip(&like.then).map(|(now, then)| now - then);
    changes.fold(0.0, |largest: f64, it| if it.abs() > largest.abs() { it } else { largest })
}
