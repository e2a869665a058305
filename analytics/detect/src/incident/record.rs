//! An incident as it is kept and saved, an operator's review of it, and their forms on the bus.

use serde::{Deserialize, Serialize};
use tidewire_types::event::{self, Anomaly};

use super::{Evidence, Field};
use crate::Near;

/// A sample lists at most this many fields.
const MAX_PUBLISHED_FIELDS: usize = 64;
/// A fault upsets the predictions of many fields, and only the leading ones tell what it is.
const MAX_EXPLAINED_FIELDS: u32 = 3;

/// Anomalies of one collection point that are close in time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Incident {
    pub id: String,
    pub point: String,
    /// Whether it may still grow.
    pub ongoing: bool,
    /// The kind of its strongest anomaly.
    pub kind: String,
    pub start_ns: i64,
    pub end_ns: i64,
    /// Time of the highest score.
    pub peak_ns: i64,
    /// The highest score; the threshold is 1.
    pub score: f64,
    /// The anomalous fields, the one with the largest share first.
    pub fields: Vec<Field>,
    /// The most similar earlier incident; if it is like one marked as normal, that one.
    pub similar: Option<Similar>,
    pub verdict: Verdict,
    pub note: String,
    /// The values of its strongest anomaly, and the most similar earlier ones.
    #[serde(skip)]
    pub near: Option<Near>,
}

/// Refers to another incident that is like this one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Similar {
    pub id: String,
    /// How alike the two are, from 0 to 1.
    pub similarity: f64,
}

/// What an operator has decided about an incident.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    #[default]
    Unreviewed,
    Acknowledged,
    /// The incident was marked as normal, or is like one that was.
    Normal,
}

/// An incident as it was when an operator set its verdict and note.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Review(pub(super) Incident);

impl Review {
    /// Reviews an incident. If `note` is empty, the incident keeps its present note.
    pub fn new(incident: &Incident, verdict: Verdict, note: &str) -> Self {
        let note = if note.is_empty() { &incident.note } else { note }.to_owned();
        Self(Incident { verdict, note, ..incident.without_values() })
    }

    pub fn incident(&self) -> &Incident {
        &self.0
    }
}

/// The name of a field begins with the tags of its machine.
pub(super) fn has_tags(field: &str, tags: &str) -> bool {
    tags.is_empty() || field.strip_prefix(tags).is_some_and(|name| name.starts_with('/'))
}

impl Incident {
    pub(super) fn is_of_machine(&self, point: &str, tags: &str) -> bool {
        self.point == point && self.fields.iter().any(|field| has_tags(&field.name, tags))
    }

    /// Its collection point, and the tags with which the names of its fields begin.
    pub(super) fn machine(&self) -> (&str, &str) {
        let tags = self.fields.first().and_then(|field| field.name.rsplit_once('/'));
        (&self.point, tags.map_or("", |(tags, _)| tags))
    }

    /// The field that became anomalous first; of several, the one with the largest share.
    pub fn first(&self) -> Option<&Field> {
        self.fields.iter().min_by_key(|field| field.start_ns)
    }

    /// Adds the latest evidence of one of its anomalies.
    pub(super) fn merge(&mut self, anomaly: &Anomaly, evidence: &Evidence) {
        for field in evidence.fields.values() {
            let field = Field { topic: anomaly.topic.clone(), ..field.clone() };
            self.start_ns = self.start_ns.min(field.start_ns);
            self.end_ns = self.end_ns.max(field.end_ns);
            match self.fields.iter_mut().find(|known| known.is_same(&field)) {
                Some(known) => known.merge(&field),
                None => self.fields.push(field),
            }
        }
        if evidence.peak_score > self.score {
            self.score = evidence.peak_score;
            self.peak_ns = evidence.peak_ns;
        }
        self.rank_fields();
    }

    /// Gives each field its share of the score integrated over time, and sorts the fields by that.
    fn rank_fields(&mut self) {
        let total = self.fields.iter().map(|field| field.area).sum::<f64>().max(f64::MIN_POSITIVE);
        for field in &mut self.fields {
            field.share = field.area / total;
        }
        self.fields.sort_by(|one, other| other.share.total_cmp(&one.share));
    }

    pub(super) fn duration(&self) -> i64 {
        self.end_ns.saturating_sub(self.start_ns)
    }

    /// What its leading fields did, where a model or a new tone says so.
    pub fn explanations(&self) -> Vec<event::IncidentExplanation> {
        // If a sensor is stuck, the predictions of the other fields rest on its value, and would
        // blame healthy sensors.
        let is_to_blame = |field: &&Field| self.kind != "stuck" || field.symptoms.is_stuck();
        let suspects = self.fields.iter().filter(is_to_blame);
        let explained = suspects.filter(|field| !field.explanation.is_empty());

        let samples = explained.zip(0..MAX_EXPLAINED_FIELDS).map(|(field, rank)| {
            let (times_ns, expected) = field.explanation.expected.iter().copied().unzip();
            event::IncidentExplanation {
                point: self.point.clone(),
                id: self.id.clone(),
                rank,
                topic: field.topic.clone(),
                field: field.name.clone(),
                text: field.explanation.text.clone(),
                times_ns,
                expected,
            }
        });
        samples.collect()
    }

    /// A copy without the values for charts, as it is saved.
    pub(super) fn without_values(&self) -> Self {
        let mut copy = Self { near: None, ..self.clone() };
        for field in &mut copy.fields {
            field.explanation.keep_text();
        }
        copy
    }

    /// The incident as it is published on the bus.
    pub fn to_sample(&self) -> event::Incident {
        let fields = self.fields.iter().take(MAX_PUBLISHED_FIELDS).map(|field| {
            let Field { topic, name, share, start_ns, .. } = field.clone();
            event::IncidentField { topic, name, share, start_ns }
        });
        event::Incident {
            point: self.point.clone(),
            id: self.id.clone(),
            ongoing: self.ongoing,
            kind: self.kind.clone(),
            start_ns: self.start_ns,
            end_ns: self.end_ns,
            score: self.score,
            fields: fields.collect(),
            first: self.first().map(|field| field.name.clone()).unwrap_or_default(),
            similar: self.similar.as_ref().map(|similar| similar.id.clone()).unwrap_or_default(),
            similarity: self.similar.as_ref().map_or(0.0, |similar| similar.similarity),
            verdict: self.verdict.into(),
            note: self.note.clone(),
        }
    }
}

impl From<Verdict> for event::Verdict {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Unreviewed => Self::Unreviewed,
            Verdict::Acknowledged => Self::Acknowledged,
            Verdict::Normal => Self::Normal,
        }
    }
}

impl From<event::Verdict> for Verdict {
    fn from(verdict: event::Verdict) -> Self {
        match verdict {
            event::Verdict::Unreviewed => Self::Unreviewed,
            event::Verdict::Acknowledged => Self::Acknowledged,
            event::Verdict::Normal => Self::Normal,
        }
    }
}
