//! What each field has contributed to an anomaly.
//!
//! An `Anomaly` sample only lists its fields. Beside it, a detector collects [`Evidence`]: when,
//! how strongly and in which way each field was anomalous. An incident merges the evidence of its
//! anomalies, to rank its fields and to compare itself with other incidents.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_types::event::Anomaly;

use super::explanation::Explanation;

/// Scores are limited to this, since JSON has no infinity.
const MAX_SCORE: f64 = 1e9;

/// A field's part in an anomaly or an incident.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Field {
    /// The topic is empty for the rows of a file.
    pub topic: String,
    pub name: String,
    /// The field's share of the incident, from 0 to 1.
    pub share: f64,
    /// The first and the last time at which the field was anomalous.
    pub start_ns: i64,
    pub end_ns: i64,
    /// The highest score; the threshold is 1.
    pub score: f64,
    /// The integral of its score over the anomalous time, in ns.
    pub(super) area: f64,
    /// The largest distance from the field's earlier level, in its own unit; 0 if that is unknown.
    pub(super) excursion: f64,
    /// These are empty if the field has only accompanied others, and never had the highest score.
    pub(super) symptoms: Symptoms,
    #[serde(default, skip_serializing_if = "Explanation::is_empty")]
    pub(super) explanation: Explanation,
}

/// The ways in which a field was anomalous. The bits are saved with the incidents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Symptoms(u8);

impl Symptoms {
    const VALUES: u8 = 1;
    const STUCK: u8 = 2;
    const SILENT: u8 = 4;
    const RISES: u8 = 8;
    const FALLS: u8 = 16;

    const DIRECTIONS: u8 = Self::RISES | Self::FALLS;

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub fn is_stuck(self) -> bool {
        self.0 & Self::STUCK != 0
    }

    fn has_direction(self) -> bool {
        self.0 & Self::DIRECTIONS != 0
    }

    /// Whether `other` has all of these symptoms. Having none counts as having unusual values.
    pub fn are_among(self, other: Self) -> bool {
        let mut allowed = if other.is_empty() { Self::VALUES } else { other.0 };
        // A direction counts only where both are known.
        if !other.has_direction() {
            allowed |= Self::DIRECTIONS;
        }
        self.0 & !allowed == 0
    }

    fn add(&mut self, kind: &str, change: f64) {
        self.0 |= match super::kind_of(kind) {
            "silent" => Self::SILENT,
            "stuck" => Self::STUCK,
            _ => Self::VALUES,
        };
        if !self.has_direction() && change.abs() > 0.0 {
            self.0 |= if change > 0.0 { Self::RISES } else { Self::FALLS };
        }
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
    pub(super) peak_score: f64,
    pub(super) peak_ns: i64,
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
    pub fn explanation_mut(&mut self, name: &str) -> Option<&mut Explanation> {
        Some(&mut self.fields.get_mut(name)?.explanation)
    }

    /// The evidence that an anomaly's sample alone gives, for when the detector has kept none.
    pub fn of(anomaly: &Anomaly) -> Self {
        let mut evidence = Self::new(anomaly.start_ns, 0);
        for name in &anomaly.fields {
            let range = (anomaly.start_ns, anomaly.end_ns);
            evidence.observe(name, range, anomaly.score / anomaly.threshold);
        }
        evidence
    }

    /// Several series may have anomalies with the same start, so the leading field must match too.
    pub fn belongs_to(&self, anomaly: &Anomaly) -> bool {
        self.anomaly_start == anomaly.start_ns
            && anomaly.fields.first().is_none_or(|name| self.fields.contains_key(name))
    }

    /// Records that a field had this score from `start` to `end`. Time that was recorded before
    /// does not count again.
    pub fn observe(&mut self, name: &str, (start, end): (i64, i64), score: f64) {
        let score = if score.is_nan() { 1.0 } else { score.clamp(0.0, MAX_SCORE) };
        let field = self.fields.entry(name.to_owned()).or_insert_with(|| Field {
            name: name.to_owned(),
            start_ns: start,
            end_ns: i64::MIN,
            ..Field::default()
        });

        if end > field.end_ns {
            let new_ns = end.saturating_sub(start.max(field.end_ns));
            // A single row stands for one interval.
            let duration = if new_ns > 0 { new_ns } else { self.step.max(1) };
            field.area += score * duration as f64;
            field.end_ns = end;
        }
        field.start_ns = field.start_ns.min(start);
        field.score = field.score.max(score);

        if score > self.peak_score {
            self.peak_score = score;
            self.peak_ns = end;
        }
    }

    /// Records how far a field has moved from its earlier level, if it has been observed.
    pub fn add_excursion(&mut self, name: &str, excursion: f64) {
        if let Some(field) = self.fields.get_mut(name) {
            field.excursion = field.excursion.max(excursion);
        }
    }

    /// Records the kind of finding that an observed field leads, and by how much it has
    /// changed: 0 if that is unknown. Only its first direction counts.
    pub fn add_symptom(&mut self, name: &str, kind: &str, change: f64) {
        if let Some(field) = self.fields.get_mut(name) {
            field.symptoms.add(kind, change);
        }
    }
}
