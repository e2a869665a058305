//! An incident, and how two of them are compared.

use serde::{Deserialize, Serialize};
use tidewire_types::event::{self, Anomaly};

use super::{Evidence, Field};
use crate::Near;

/// Incidents are compared by this many of their leading fields.
const COMPARED_FIELDS: usize = 16;

/// Less similar incidents are not named.
const MIN_SIMILARITY: f64 = 0.2;

/// An incident marked as normal covers those with up to these multiples of its measures.
const NORMAL_SCORE_FACTOR: f64 = 2.0;
const NORMAL_EXCURSION_FACTOR: f64 = 2.0;
const NORMAL_DURATION_FACTOR: i64 = 3;

/// A field that leads no finding and has a lower score does not set an incident apart from a normal one.
const MINOR_SCORE: f64 = 2.0;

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
    /// The largest share first.
    pub fields: Vec<Field>,
    /// The most similar earlier incident; if it is like one marked as normal, that one.
    pub similar: Option<Similar>,
    pub verdict: Verdict,
    pub note: String,
    /// The values of its strongest anomaly, and the most similar earlier ones.
    #[serde(skip)]
    pub near: Option<Near>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Similar {
    pub id: String,
    /// From 0 to 1.
    pub similarity: f64,
}

/// What an operator has decided about an incident.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    #[default]
    Unreviewed,
    Acknowledged,
    /// It was marked as normal, or is like one that was.
    Normal,
}

/// An incident as it was when an operator set its verdict and note.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Review(pub(super) Incident);

impl Review {
    /// An empty note keeps the incident's.
    pub fn new(incident: &Incident, verdict: Verdict, note: &str) -> Self {
        let note = if note.is_empty() { &incident.note } else { note }.to_owned();
        Self(Incident { verdict, note, ..incident.without_values() })
    }

    pub fn incident(&self) -> &Incident {
        &self.0
    }
}

impl Incident {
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
            match self.fields.iter_mut().find(|own| own.is_same(&field)) {
                Some(own) => own.merge(&field),
                None => self.fields.push(field),
            }
        }
        if evidence.peak.0 > self.score {
            (self.score, self.peak_ns) = evidence.peak;
        }
        let total = self.fields.iter().map(|field| field.area).sum::<f64>().max(f64::MIN_POSITIVE);
        self.fields.iter_mut().for_each(|field| field.share = field.area / total);
        self.fields.sort_by(|one, other| other.share.total_cmp(&one.share));
    }

    pub(super) fn duration(&self) -> i64 {
        self.end_ns.saturating_sub(self.start_ns)
    }

    /// The shares that the same fields have in both, less for other symptoms, another collection
    /// point, and unequal scores and durations.
    pub(super) fn similarity(&self, other: &Self) -> f64 {
        let common = self.fields.iter().take(COMPARED_FIELDS).filter_map(|own| {
            let theirs = other.fields.iter().take(COMPARED_FIELDS).find(|it| it.is_same(own))?;
            let alike = own.symptoms.are_among(theirs.symptoms);
            Some(own.share.min(theirs.share) * if alike { 1.0 } else { 0.5 })
        });
        let leading = |it: &Self| it.fields.iter().take(COMPARED_FIELDS).map(|it| it.share).sum();
        let common = common.sum::<f64>() / f64::max(leading(self), leading(other));
        let ratio = |a: f64, b: f64| if a == b { 1.0 } else { a.min(b) / a.max(b) };
        let closeness = 0.6
            + 0.2 * ratio(self.score, other.score)
            + 0.1 * ratio(self.duration() as f64, other.duration() as f64)
            + 0.1 * f64::from(u8::from(self.point == other.point));
        if common > 0.0 { (common * closeness).min(1.0) } else { 0.0 }
    }

    /// The most similar of those that began earlier; of equal ones, the last.
    pub(super) fn most_similar<'a>(&self, all: impl Iterator<Item = &'a Self>) -> Option<Similar> {
        let earlier = all.filter(|it| it.start_ns < self.start_ns && it.id != self.id);
        let rated = earlier.map(|it| (self.similarity(it), it));
        let (similarity, best) = rated.max_by(|one, other| one.0.total_cmp(&other.0))?;
        (similarity >= MIN_SIMILARITY).then(|| Similar { id: best.id.clone(), similarity })
    }

    /// Whether `other` has the same cause as far as can be seen, and is neither much stronger nor
    /// much longer. Durations may differ by `slack` ns more.
    pub(super) fn covers(&self, other: &Self, slack: i64) -> bool {
        let alike = |field: &Field| {
            let own = self.fields.iter().find(|own| own.is_same(field));
            own.filter(|own| field.symptoms.are_among(own.symptoms))
        };
        let is_covered = |field: &Field| match alike(field) {
            Some(own) => {
                field.score <= NORMAL_SCORE_FACTOR * own.score
                    && (own.excursion == 0.0
                        || field.excursion <= NORMAL_EXCURSION_FACTOR * own.excursion)
            }
            None => field.symptoms.is_empty() && field.score < MINOR_SCORE,
        };
        let longest = self.duration().saturating_mul(NORMAL_DURATION_FACTOR).saturating_add(slack);
        self.point == other.point
            && other.duration() <= longest
            && other.fields.first().and_then(alike).is_some()
            && other.fields.iter().all(is_covered)
    }

    /// What its leading fields did, where a model or a new tone says so.
    pub fn explanations(&self) -> Vec<event::IncidentExplanation> {
        // The predictions of the other fields rest on the stuck one, so they would blame healthy sensors.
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
        copy.fields.iter_mut().for_each(|field| field.explanation.keep_text());
        copy
    }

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
            similar: self.similar.as_ref().map(|it| it.id.clone()).unwrap_or_default(),
            similarity: self.similar.as_ref().map_or(0.0, |it| it.similarity),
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
