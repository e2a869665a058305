//! An alert, and its encodings for receivers.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tidewire_types::event;

/// Label or annotation values, sorted by name.
pub type Labels = BTreeMap<String, String>;

/// The label that holds the rule's name.
pub(crate) const NAME: &str = "alertname";

/// In an alert about a rule, such as `RuleError`, this label holds the name of that rule.
pub(crate) const RULE: &str = "rule";

/// The annotation that holds the human-readable text.
pub(crate) const SUMMARY: &str = "summary";

/// Maximum length of a collection point's name in a sample.
const POINT_BYTES: usize = 63;

/// An alert raised by a rule.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Alert {
    /// The labels that identify the alert: no other alert has the same set.
    pub labels: Labels,
    /// Human-readable texts.
    pub annotations: Labels,
    /// The other columns of the row that raised it.
    pub values: Map<String, Value>,
    /// When it began to fire, ns since the Unix epoch.
    pub starts: i64,
    /// When it was resolved, ns since the Unix epoch.
    pub ends: Option<i64>,
}

impl Alert {
    pub fn rule(&self) -> &str {
        self.labels.get(NAME).map_or("", String::as_str)
    }

    /// The `summary` annotation.
    pub fn text(&self) -> &str {
        self.annotations.get(SUMMARY).map_or("", String::as_str)
    }

    pub fn fires(&self) -> bool {
        self.ends.is_none()
    }

    /// `firing` or `resolved`.
    pub fn state(&self) -> &'static str {
        if self.fires() { "firing" } else { "resolved" }
    }

    /// A hash of the labels, equal to Alertmanager's `fingerprint`.
    pub fn id(&self) -> String {
        const PRIME: u64 = 0x100_0000_01b3;
        let parts = self.labels.iter().flat_map(|(name, value)| [name, value]);
        let bytes = parts.flat_map(|part| part.bytes().chain([0xff]));
        // FNV-1a of 64 bits.
        let hash = bytes.fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(PRIME)
        });
        format!("{hash:016x}")
    }

    /// Encodes it as an element of `alerts` in Alertmanager's webhook payload.
    pub(crate) fn to_webhook(&self, chart_url: &str) -> Value {
        json!({
            "status": self.state(),
            "labels": self.labels,
            "annotations": self.annotations,
            "values": self.values,
            "startsAt": time(self.starts),
            "endsAt": self.ends.map_or_else(|| "0001-01-01T00:00:00Z".to_owned(), time),
            "generatorURL": chart_url,
            "fingerprint": self.id(),
        })
    }

    /// Encodes it for Alertmanager's API, which resolves it at `until` unless it is sent again.
    pub(crate) fn to_alertmanager(&self, until: i64, chart_url: &str) -> Value {
        json!({
            "labels": self.labels,
            "annotations": self.annotations,
            "startsAt": time(self.starts),
            "endsAt": time(self.ends.unwrap_or(until)),
            "generatorURL": chart_url,
        })
    }

    /// As a sample. The collection point is the label `point`, or `node` if there is none.
    pub(crate) fn to_sample(&self, node: &str) -> event::Alert {
        let point = self.labels.get("point").map_or(node, String::as_str);
        let labels = self.labels.iter().filter(|(name, _)| *name != NAME);
        event::Alert {
            point: point[..point.floor_char_boundary(POINT_BYTES)].to_owned(),
            rule: self.rule().to_owned(),
            id: self.id(),
            state: match self.fires() {
                true => event::AlertState::Firing,
                false => event::AlertState::Resolved,
            },
            start_ns: self.starts,
            end_ns: self.ends.unwrap_or_default(),
            text: self.text().to_owned(),
            labels: labels
                .map(|(name, value)| event::Label { name: name.clone(), value: value.clone() })
                .collect(),
        }
    }
}

/// Formats a time as RFC 3339, clamped to the end of the year 9999.
fn time(ns: i64) -> String {
    Timestamp::from_nanosecond(ns.into()).unwrap_or(Timestamp::MAX).to_string()
}
