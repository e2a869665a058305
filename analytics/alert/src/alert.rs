//! An alert, and its encodings for a webhook, for Alertmanager and for the bus.
//!
//! The terms are those of Prometheus: *labels* identify an alert, and *annotations* describe it.

use std::collections::BTreeMap;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tidewire_types::event;

/// Label or annotation values, sorted by name.
pub type Labels = BTreeMap<String, String>;

/// The label that holds the rule's name.
pub(crate) const NAME_LABEL: &str = "alertname";

/// In an alert about a rule, such as `RuleError`, this label holds the name of that rule.
pub(crate) const RULE_LABEL: &str = "rule";

/// The annotation that holds the human-readable text.
pub(crate) const SUMMARY: &str = "summary";

/// Maximum length of a collection point's name in a sample.
const POINT_BYTES: usize = 63;

/// The parameters of the 64-bit FNV-1a hash.
const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x100_0000_01b3;

/// This byte ends each name and value in a fingerprint. It cannot occur in UTF-8.
const FINGERPRINT_SEPARATOR: u8 = 0xff;

/// Alertmanager's webhook gives an alert that still fires this end, which is Go's zero time.
const NO_END: &str = "0001-01-01T00:00:00Z";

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
    /// The name of the rule that raised the alert.
    pub fn rule(&self) -> &str {
        self.labels.get(NAME_LABEL).map_or("", String::as_str)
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
        fingerprint(&self.labels)
    }

    /// Encodes the alert as an element of `alerts` in Alertmanager's webhook payload.
    pub(crate) fn to_webhook(&self, chart_url: &str) -> Value {
        json!({
            "status": self.state(),
            "labels": self.labels,
            "annotations": self.annotations,
            "values": self.values,
            "startsAt": rfc3339(self.starts),
            "endsAt": self.ends.map_or_else(|| NO_END.to_owned(), rfc3339),
            "generatorURL": chart_url,
            "fingerprint": self.id(),
        })
    }

    /// Encodes the alert for Alertmanager's API, which resolves it at `until` unless it is sent
    /// again.
    pub(crate) fn to_alertmanager(&self, until: i64, chart_url: &str) -> Value {
        json!({
            "labels": self.labels,
            "annotations": self.annotations,
            "startsAt": rfc3339(self.starts),
            "endsAt": rfc3339(self.ends.unwrap_or(until)),
            "generatorURL": chart_url,
        })
    }

    /// Encodes the alert as a sample for the bus. The collection point is the label `point`, or
    /// `node` if there is none.
    pub(crate) fn to_sample(&self, node: &str) -> event::Alert {
        let point = self.labels.get("point").map_or(node, String::as_str);
        let labels = self.labels.iter().filter(|(name, _)| *name != NAME_LABEL);
        event::Alert {
            point: point[..point.floor_char_boundary(POINT_BYTES)].to_owned(),
            rule: self.rule().to_owned(),
            id: self.id(),
            state: if self.fires() {
                event::AlertState::Firing
            } else {
                event::AlertState::Resolved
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

/// Whether an alert has a label. `alertname` also stands for the alerts about that rule, such as
/// `NoData`, which name it in a label of its own.
pub(crate) fn has_label(labels: &Labels, name: &str, value: &str) -> bool {
    let has = |name: &str| labels.get(name).is_some_and(|label| label == value);
    has(name) || (name == NAME_LABEL && has(RULE_LABEL))
}

/// Hashes labels as Alertmanager does, and returns 16 hex digits.
pub(crate) fn fingerprint(labels: &Labels) -> String {
    let mut hash = FNV_OFFSET_BASIS;
    for text in labels.iter().flat_map(|(name, value)| [name, value]) {
        for byte in text.bytes().chain([FINGERPRINT_SEPARATOR]) {
            hash = (hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME);
        }
    }
    format!("{hash:016x}")
}

/// Converts ns since the Unix epoch, clamped to the end of the year 9999.
pub(crate) fn timestamp(ns: i64) -> Timestamp {
    Timestamp::from_nanosecond(ns.into()).unwrap_or(Timestamp::MAX)
}

/// A time as people read it, such as `2026-05-01 14:00:00 CEST`.
pub(crate) fn local_time(time: Timestamp, zone: &TimeZone) -> String {
    time.to_zoned(zone.clone()).strftime("%F %T %Z").to_string()
}

fn rfc3339(ns: i64) -> String {
    timestamp(ns).to_string()
}
