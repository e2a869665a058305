//! Merges the findings of one series into anomalies.
//!
//! A *finding* is what the novelty detector reports: one kind of fault in some fields. A real fault
//! gives many at once, so all that come in quick succession make one anomaly. A finding is added
//! when it begins, and again with its final score when it ends.
//!
//! `step` is always the mean interval between the rows of the series, in ns.

use std::collections::VecDeque;

use tidewire_novelty::{Finding, Kind, Likeness, TICK_NS};
use tidewire_types::event::Anomaly;

use super::context::SeriesContext;
use crate::event::{Detection, Phase, push_recent};
use crate::incident::{Evidence, Excursions};

/// The finding of a state is dated back by up to so many ticks, so it may seem to begin before its
/// cause.
const ONSET_TICKS: i64 = 12;

/// A field's anomalous subsequence, and its nearest earlier neighbour.
#[derive(Clone, Debug, PartialEq)]
pub struct Near {
    pub field: String,
    /// The two subsequences, and the time of the earlier one.
    pub like: Likeness,
}

#[derive(Default)]
pub(super) struct SeriesAnomalies {
    open: Option<Anomaly>,
    /// The open anomaly began when a sensor got stuck, which explains its other findings.
    is_caused_by_stuck: bool,
    /// What each field has contributed to the recent anomalies. The open one is the last.
    evidence: VecDeque<Evidence>,
    excursions: Excursions,
    /// The nearest neighbours of the recent anomalies, each with the start of its anomaly.
    neighbours: VecDeque<(i64, Near)>,
    /// If this is set, it collects the findings that have ended, each with the start of its
    /// anomaly.
    pub ended_findings: Option<Vec<(i64, Finding)>>,
}

impl SeriesAnomalies {
    pub fn open(&self) -> Option<&Anomaly> {
        self.open.as_ref()
    }

    /// Whether this is the open anomaly, as it was when it opened.
    pub fn is_open(&self, anomaly: &Anomaly) -> bool {
        self.open.as_ref().is_some_and(|open| {
            open.start_ns == anomaly.start_ns
                && anomaly.fields.iter().all(|field| open.fields.contains(field))
        })
    }

    /// Reports that the open anomaly has begun.
    pub fn report_opened(&self, noticed: i64, out: &mut Vec<Detection>) {
        if let Some(anomaly) = self.open.clone() {
            out.push(Detection { phase: Phase::Opened, noticed, anomaly });
        }
    }

    /// Closes and reports the open anomaly, if there is one.
    pub fn close(&mut self, noticed: i64, out: &mut Vec<Detection>) {
        self.is_caused_by_stuck = false;
        if let Some(anomaly) = self.open.take() {
            out.push(Detection { phase: Phase::Closed, noticed, anomaly });
        }
    }

    /// The most anomalous subsequence of an open or just closed anomaly.
    pub fn near(&self, anomaly: &Anomaly) -> Option<&Near> {
        let leading_field = anomaly.fields.first()?;
        let (_, near) = self
            .neighbours
            .iter()
            .rfind(|(start, near)| *start == anomaly.start_ns && near.field == *leading_field)?;
        Some(near)
    }

    /// The evidence of an open or just closed anomaly.
    pub fn evidence(&self, anomaly: &Anomaly) -> Option<&Evidence> {
        self.evidence.iter().rfind(|evidence| evidence.belongs_to(anomaly))
    }

    pub fn latest_evidence_mut(&mut self) -> Option<&mut Evidence> {
        self.evidence.back_mut()
    }

    /// Follows how far the fields are from their levels. Call this for every row, before its
    /// findings.
    pub fn add_values(&mut self, values: &[f64]) {
        self.excursions.push(values, self.open.is_some());
    }

    /// Adds the scores of a row to the evidence of the open anomaly.
    pub fn add_scores(&mut self, context: &SeriesContext<'_>, time: i64, scores: &[f64]) {
        let Some(evidence) = self.evidence.back_mut() else { return };
        for (field, score) in scores.iter().enumerate().filter(|(_, score)| **score >= 1.0) {
            evidence.observe(&context.field_name(field), (time, time), *score);
        }
        for (field, excursion) in self.excursions.iter().enumerate() {
            evidence.add_excursion(&context.field_name(field), excursion);
        }
    }

    pub fn add_ended_finding(&mut self, context: &SeriesContext<'_>, finding: Finding, step: i64) {
        self.add_finding(context, &finding, step);
        if let Some(findings) = &mut self.ended_findings
            && let Some(open) = &self.open
        {
            findings.push((open.start_ns, finding));
        }
    }

    /// Opens an anomaly for a finding, or merges it into the open one.
    pub fn add_finding(&mut self, context: &SeriesContext<'_>, finding: &Finding, step: i64) {
        let mut anomaly = match self.open.take() {
            Some(anomaly) => anomaly,
            None => self.begin(context, finding, step),
        };
        anomaly.end_ns = anomaly.end_ns.max(finding.end);

        let mut names: Vec<String> =
            finding.fields.iter().map(|field| context.field_name(*field).into()).collect();
        if let Some(evidence) = self.evidence.back_mut() {
            add_to_evidence(evidence, finding, &names);
        }

        // The strongest finding gives the anomaly its score, its kind and its first fields.
        if finding.score > anomaly.score {
            anomaly.score = finding.score;
            anomaly.model = context.model_and_kind(finding.kind);
            anomaly.fields.retain(|field| !names.contains(field));
            anomaly.fields.splice(..0, names);
            if let Some(like) = &finding.like {
                self.keep_neighbour(&anomaly, like);
            }
        } else {
            names.retain(|name| !anomaly.fields.contains(name));
            anomaly.fields.extend(names);
        }

        // A state that begins with a stuck sensor is reported as that, even if it scores higher.
        let onset_end =
            anomaly.start_ns.saturating_add(step.max(TICK_NS).saturating_mul(ONSET_TICKS));
        self.is_caused_by_stuck |= finding.kind == Kind::Stuck && finding.start <= onset_end;
        if self.is_caused_by_stuck && anomaly.model == context.model_and_kind(Kind::State) {
            anomaly.model = context.model_and_kind(Kind::Stuck);
        }
        self.open = Some(anomaly);
    }

    /// Starts the evidence of a new anomaly, and returns that anomaly without score and fields.
    fn begin(&mut self, context: &SeriesContext<'_>, finding: &Finding, step: i64) -> Anomaly {
        push_recent(
            &mut self.evidence,
            Evidence::new(finding.start, step).of_machine(context.tags()),
        );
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
    }

    /// Keeps the neighbour of an anomaly's leading field, in place of that of a weaker finding.
    fn keep_neighbour(&mut self, anomaly: &Anomaly, like: &Likeness) {
        let Some(field) = anomaly.fields.first() else { return };
        self.neighbours
            .pop_back_if(|(start, near)| *start == anomaly.start_ns && near.field == *field);
        let near = Near { field: field.clone(), like: like.clone() };
        push_recent(&mut self.neighbours, (anomaly.start_ns, near));
    }
}

/// Adds a finding, whose fields have these names, to the evidence of its anomaly.
fn add_to_evidence(evidence: &mut Evidence, finding: &Finding, names: &[String]) {
    let times = match finding.kind {
        // These findings name the fields of their peak: the rows' scores say when each began.
        Kind::Event | Kind::State => (finding.peak, finding.peak),
        Kind::Stuck | Kind::Silent => (finding.start, finding.end),
    };
    for (rank, name) in names.iter().enumerate() {
        // A silence concerns all fields alike.
        let leads = rank == 0 || finding.kind == Kind::Silent;
        evidence.observe(name, times, if leads { finding.score } else { 1.0 });
        if leads {
            let change = finding.like.as_ref().map_or(0.0, largest_change);
            evidence.add_symptom(name, finding.kind.name(), change);
        }
    }
}

/// The largest difference between a subsequence and its neighbour, with its sign.
fn largest_change(like: &Likeness) -> f64 {
    let mut largest = 0.0f64;
    for (now, then) in like.now.iter().zip(&like.then) {
        let change = now - then;
        if change.abs() > largest.abs() {
            largest = change;
        }
    }
    largest
}
