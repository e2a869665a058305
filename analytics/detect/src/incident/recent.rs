//! An incident that anomalies may still join, with what the tracker needs to report it.
//!
//! While the incident is like one that an operator has marked as normal, the notices of its
//! anomalies are *withheld*. They are released if it outgrows that one.

use std::collections::BTreeMap;

use tidewire_types::event::Anomaly;

use super::record::has_tags;
use super::{Evidence, Incident, Notice, Review, Verdict};
use crate::{Detection, Near, Phase};

#[derive(Debug)]
pub(super) struct RecentIncident {
    pub incident: Incident,
    /// The tags that set its machine apart from others of the collection point.
    pub tags: String,
    /// The longest pause in ns after which an anomaly still joins.
    join_gap: i64,
    /// The score of the anomaly that gave the incident its kind.
    strongest: f64,
    open: Vec<OpenAnomaly>,
    withheld: Vec<Notice>,
    /// The id of another incident that was marked as normal and covers this one.
    pub covered_by: Option<String>,
    /// The outline at the last report. Clearing this forces a new report.
    pub reported: Option<IncidentOutline>,
}

#[derive(Debug)]
struct OpenAnomaly {
    anomaly: Anomaly,
    is_reported: bool,
}

/// A coarse summary of an incident. The incident is reported again only when this changes.
#[derive(Debug, PartialEq)]
pub(super) struct IncidentOutline {
    ongoing: bool,
    verdict: Verdict,
    kind: String,
    note: String,
    /// These are rounded logarithms, whose steps are factors of 2, 2 and about 1.25.
    log_fields: u32,
    log_seconds: u32,
    log_score: i32,
}

impl IncidentOutline {
    pub fn of(incident: &Incident) -> Self {
        Self {
            ongoing: incident.ongoing,
            verdict: incident.verdict,
            kind: incident.kind.clone(),
            note: incident.note.clone(),
            log_fields: incident.fields.len().max(1).ilog2(),
            log_seconds: (incident.duration() / 1_000_000_000).max(1).ilog2(),
            log_score: (3.0 * incident.score.log2()) as i32,
        }
    }
}

impl RecentIncident {
    pub fn new(incident: Incident, tags: String, join_gap: i64) -> Self {
        Self {
            strongest: incident.score,
            incident,
            tags,
            join_gap,
            open: Vec::new(),
            withheld: Vec::new(),
            covered_by: None,
            reported: None,
        }
    }

    pub fn has_open_anomalies(&self) -> bool {
        !self.open.is_empty()
    }

    pub fn open_anomalies(&self) -> impl Iterator<Item = &Anomaly> {
        self.open.iter().map(|open| &open.anomaly)
    }

    /// Whether an anomaly from `start` to `end` is close enough in time to join.
    pub fn is_close_to(&self, start: i64, end: i64, join_gap: i64) -> bool {
        let gap = join_gap.max(self.join_gap);
        let begins_in_time =
            self.has_open_anomalies() || start <= self.incident.end_ns.saturating_add(gap);
        begins_in_time && self.incident.start_ns <= end.saturating_add(gap)
    }

    /// Whether nothing has joined in time. `newest` gives the event time of a topic.
    pub fn should_end(&self, newest: impl Fn(&str) -> i64) -> bool {
        let deadline = self.incident.end_ns.saturating_add(self.join_gap);
        self.incident.ongoing
            && !self.has_open_anomalies()
            && self.incident.fields.iter().all(|field| newest(&field.topic) >= deadline)
    }

    /// Adds an anomaly that has opened or closed. Its notice is withheld until the incident has
    /// been judged again, unless it closes an anomaly that was reported as opened.
    pub fn add(
        &mut self,
        detection: Detection,
        near: Option<Near>,
        evidence: &Evidence,
        join_gap: i64,
        notices: &mut Vec<Notice>,
    ) {
        let anomaly = &detection.anomaly;
        self.join_gap = self.join_gap.max(join_gap);
        self.incident.ongoing = true;
        self.incident.merge(anomaly, evidence);

        let score = anomaly.score / anomaly.threshold;
        if score >= self.strongest {
            self.strongest = score;
            self.incident.kind = super::kind_of(&anomaly.model).into();
            if near.is_some() {
                self.incident.near.clone_from(&near);
            }
        }

        let mut was_reported = false;
        if detection.phase == Phase::Opened {
            self.open.push(OpenAnomaly { anomaly: anomaly.clone(), is_reported: false });
        } else if let Some(index) = self.find_open(anomaly) {
            was_reported = self.open.remove(index).is_reported;
        }

        let notice = Notice::Anomaly { detection, near, incident: self.incident.id.clone() };
        if was_reported {
            notices.push(notice);
        } else {
            self.withheld.push(notice);
        }
    }

    /// Merges the latest evidence of the anomalies that are still open.
    pub fn refresh<'a>(&mut self, evidence_of: impl Fn(&Anomaly) -> Option<&'a Evidence>) {
        for OpenAnomaly { anomaly, .. } in &self.open {
            if let Some(evidence) = evidence_of(anomaly) {
                self.incident.merge(anomaly, evidence);
            }
        }
    }

    /// The index of an anomaly among the open ones.
    pub fn find_open(&self, anomaly: &Anomaly) -> Option<usize> {
        // Several machines of a collection point may fail at the same time.
        if !self.is_machine_of(anomaly) {
            return None;
        }
        self.open.iter().position(|open| {
            open.anomaly.start_ns == anomaly.start_ns && open.anomaly.topic == anomaly.topic
        })
    }

    fn is_machine_of(&self, anomaly: &Anomaly) -> bool {
        anomaly.fields.first().is_none_or(|field| has_tags(field, &self.tags))
    }

    /// An anomaly has up to two notices, so only those that open one are counted.
    pub fn withheld_anomalies(&self) -> u64 {
        let opens = |notice: &&Notice| match notice {
            Notice::Anomaly { detection, .. } => detection.phase == Phase::Opened,
            Notice::Incident(_) => false,
        };
        self.withheld.iter().filter(opens).count() as u64
    }

    pub fn release_withheld(&mut self, notices: &mut Vec<Notice>) {
        notices.append(&mut self.withheld);
        for open in &mut self.open {
            open.is_reported = true;
        }
    }

    /// Sets the verdict and the note. `Normal` lasts only while the incident stays like the one
    /// that was marked, even if that is this incident at an earlier time.
    pub fn judge(&mut self, reviews: &BTreeMap<String, Review>) {
        let as_reviewed = reviews.get(&self.incident.id).map(Review::incident);
        self.incident.note = as_reviewed.map(|reviewed| reviewed.note.clone()).unwrap_or_default();
        self.covered_by = None;

        // The marked incident itself may last any time.
        if let Some(reviewed) = as_reviewed
            && (reviewed.verdict != Verdict::Normal || reviewed.covers(&self.incident, i64::MAX))
        {
            self.incident.verdict = reviewed.verdict;
            return;
        }

        let normal = reviews.values().map(Review::incident).find(|other| {
            other.verdict == Verdict::Normal && other.covers(&self.incident, self.join_gap)
        });
        self.incident.verdict =
            if normal.is_some() { Verdict::Normal } else { Verdict::Unreviewed };
        self.covered_by = normal.map(|normal| normal.id.clone());
    }
}
