//! What each field has contributed to an anomaly.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_types::event::Anomaly;

use super::explanation::Explanation;

/// Scores are limited to this, since JSON has no infinity.
const MAX_SCORE: f64 = 1e9;

/// A field's part in an anomaly or an incident.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Field {
    /// Empty for a file.
    pub topic: String,
    pub name: String,
    /// Its share of the incident, from 0 to 1.
    pub share: f64,
    /// Its first and its last anomalous time.
    pub start_ns: i64,
    pub end_ns: i64,
    /// Its highest score; the threshold is 1.
    pub score: f64,
    /// The integral of its score over the anomalous time, in ns.
    pub(super) area: f64,
    /// Its largest distance from its earlier level, in its own unit; 0 if that is unknown.
    pub(super) excursion: f64,
    /// None if it has never led a finding.
    pub(super) symptoms: Symptoms,
    #[serde(default, skip_serializing_if = "Explanation::is_empty")]
    pub(super) explanation: Explanation,
}

/// The ways in which a field was anomalous.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Symptoms(u8);

impl Symptoms {
    const VALUES: u8 = 1;
    const STUCK: u8 = 2;
    const SILENT: u8 = 4;
    const RISES: u8 = 8;
    const FALLS: u8 = 16;

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub fn is_stuck(self) -> bool {
        self.0 & Self::STUCK != 0
    }

    pub fn are_among(self, other: Self) -> bool {
        let other = if other.is_empty() { Self(Self::VALUES) } else { other };
        // A direction counts only where both are known.
        let directions = Self::RISES | Self::FALLS;
        let unknown = if other.0 & directions == 0 { directions } else { 0 };
        self.0 & !(other.0 | unknown) == 0
    }
}

impl Field {
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.name == other.name && self.topic == other.topic
    }

    /// Adds another report on the same field. Adding one twice changes nothing.
    pub(super) fn merge(&mut self, other: &Self) {
        self.start_ns = self.start_ns.min(other.start_ns);
        self.end_ns = self.end_ns.max(other.end_ns);
        self.score = self.score.max(other.score);
        self.area = self.area.max(other.area);
        self.excursion = self.excursion.max(other.excursion);
        self.symptoms.0 |= other.symptoms.0;
        self.explanation.merge(&other.explanation);
    }
}

/// The fields of one anomaly, up to its last scored row.
#[derive(Clone, Debug, Default)]
pub(crate) struct Evidence {
    /// The `start_ns` of its anomaly.
    anomaly_start: i64,
    /// The tags that set its machine apart from others of the collection point.
    pub(super) tags: String,
    /// The interval between the rows of its series, ns.
    pub(super) step: i64,
    /// The highest score, and its time.
    pub(super) peak: (f64, i64),
    pub(super) fields: BTreeMap<String, Field>,
}

impl Evidence {
    pub fn new(anomaly_start: i64, step: i64) -> Self {
        Self { anomaly_start, step, ..Self::default() }
    }

    pub fn of_machine(self, tags: &str) -> Self {
        Self { tags: tags.to_owned(), ..self }
    }

    /// The explanation of a field, if that has been observed.
    pub fn explanation(&mut self, name: &str) -> Option<&mut Explanation> {
        Some(&mut self.fields.get_mut(name)?.explanation)
    }

    /// What an anomaly's sample alone says.
    pub fn of(anomaly: &Anomaly) -> Self {
        let mut evidence = Self::new(anomaly.start_ns, 0);
        for name in &anomaly.fields {
            let range = (anomaly.start_ns, anomaly.end_ns);
            evidence.observe(name, range, anomaly.score / anomaly.threshold);
        }
        evidence
    }

    pub fn belongs_to(&self, anomaly: &Anomaly) -> bool {
        self.anomaly_start == anomaly.start_ns
            && anomaly.fields.first().is_none_or(|name| self.fields.contains_key(name))
    }

    /// Records that a field had this score from `start` to `end`. Times that it has already count once.
    pub fn observe(&mut self, name: &str, (start, end): (i64, i64), score: f64) {
        let score = if score.is_nan() { 1.0 } else { score.clamp(0.0, MAX_SCORE) };
        let field = self.fields.entry(name.to_owned()).or_insert_with(|| Field {
            name: name.to_owned(),
            start_ns: start,
            end_ns: i64::MIN,
            ..Field::default()
        });
        if end > field.end_ns {
            let new = end.saturating_sub(start.max(field.end_ns));
            // A single row stands for one interval.
            field.area += score * if new > 0 { new } else { self.step.max(1) } as f64;
            field.end_ns = end;
        }
        field.start_ns = field.start_ns.min(start);
        field.score = field.score.max(score);
        if score > self.peak.0 {
            self.peak = (score, end);
        }
    }

    /// Records the excursion of a field, if it has been observed.
    pub fn measure(&mut self, name: &str, excursion: f64) {
        if let Some(field) = self.fields.get_mut(name) {
            field.excursion = field.excursion.max(excursion);
        }
    }

    /// Records the kind of finding that an observed field leads, and by how much it has
    /// changed: 0 if that is unknown. Only its first direction counts.
    pub fn describe(&mut self, name: &str, kind: &str, change: f64) {
        let Some(Field { symptoms: Symptoms(bits), .. }) = self.fields.get_mut(name) else {
            return;
        };
        *bits |= match super::kind_of(kind) {
            "silent" => Symptoms::SILENT,
            "stuck" => Symptoms::STUCK,
            _ => Symptoms::VALUES,
        };
        if *bits & (Symptoms::RISES | Symptoms::FALLS) == 0 && change.abs() > 0.0 {
            *bits |= if change > 0.0 { Symptoms::RISES } else { Symptoms::FALLS };
        }
    }
}
