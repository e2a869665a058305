//! A recorder that keeps only the last samples, as command lines and launch files say it.

use std::time::Duration;

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use tidewire_capture::SnapshotOptions;
use tidewire_graph::{ParamSpec, ParamType};

use crate::kinds::shared::retention::Size;
use crate::base::time;

/// How much is kept in memory, and what has it written. SIGUSR1 does, too.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Snapshots {
    #[serde(deserialize_with = "span")]
    snapshot_duration: Option<Duration>,
    max_cache_size: Option<Size>,
    snapshot_on: Vec<String>,
}

/// The parameters of a recorder.
pub fn params() -> [ParamSpec; 3] {
    use ParamType::{Duration, List, String as Text};
    let optional = ParamSpec::optional;
    [
        optional(
            "snapshot_duration",
            Duration,
            "keeps only the last samples in memory, such as those of 30s, until a snapshot of them is written",
        ),
        optional("max_cache_size", Text, "the same, by the memory that they take, such as 500MB"),
        optional(
            "snapshot_on",
            List(&Text),
            "topics whose samples have a snapshot written, such as anomaly",
        ),
    ]
}

impl Snapshots {
    /// What is kept in memory, if anything is.
    pub fn options(&self) -> Option<SnapshotOptions> {
        let Self { snapshot_duration, max_cache_size, snapshot_on } = self;
        if snapshot_duration.is_none() && max_cache_size.is_none() && snapshot_on.is_empty() {
            return None;
        }
        let usual = SnapshotOptions::default();
        Some(SnapshotOptions {
            duration: *snapshot_duration,
            max_bytes: max_cache_size.map_or(usual.max_bytes, Size::bytes),
            on: snapshot_on.clone(),
        })
    }
}

/// Seconds, or a text such as `30s`.
fn span<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
    let text = match Value::deserialize(from)? {
        Value::Null => return Ok(None),
        Value::String(text) => text,
        other => other.to_string(),
    };
    time::duration(&text).map(Some).map_err(D::Error::custom)
}
