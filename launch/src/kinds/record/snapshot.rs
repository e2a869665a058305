//! Snapshot mode: the recorder buffers the latest samples in memory and writes them on a trigger.

use std::time::Duration;

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use tidewire_capture::SnapshotOptions;

use crate::base::time;
use crate::kinds::params;
use crate::kinds::shared::retention::Size;

params::declare! {
    /// How much is buffered, and what triggers a snapshot besides SIGUSR1.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    #[command(next_help_heading = "Snapshots")]
    pub struct Snapshots {
        /// Buffer only the latest samples in memory, such as 30s, and write them on SIGUSR1
        #[arg(long, value_name = "TIME", value_parser = time::seconds)]
        #[serde(deserialize_with = "seconds")]
        pub snapshot_duration: Option<f64> => optional(ParamType::Duration),
        /// Limit that buffer by size [default: 500MB]
        #[arg(long, value_name = "SIZE")]
        pub max_cache_size: Option<String> => optional(Text),
        /// Topic whose samples also trigger a snapshot (repeatable)
        #[arg(long, value_name = "TOPIC")]
        pub snapshot_on: Vec<String> => optional(List(&Text)),
        /// Go on with a snapshot for this long after its last trigger, such as 10s
        #[arg(long, value_name = "TIME", value_parser = time::seconds)]
        #[serde(deserialize_with = "seconds")]
        pub snapshot_after: Option<f64> => optional(ParamType::Duration),
    }
}

impl Snapshots {
    /// `None` outside snapshot mode. Fails if `max_cache_size` is not a size.
    pub fn options(&self) -> Result<Option<SnapshotOptions>, String> {
        let Self { snapshot_duration, max_cache_size, snapshot_on, snapshot_after } = self;
        let has_limit = snapshot_duration.is_some() || max_cache_size.is_some();
        if !has_limit && snapshot_on.is_empty() && snapshot_after.is_none() {
            return Ok(None);
        }
        let size = max_cache_size.clone().map(Size::try_from).transpose()?;
        Ok(Some(SnapshotOptions {
            duration: snapshot_duration.map(duration),
            max_bytes: size.map_or(SnapshotOptions::default().max_bytes, Size::bytes),
            on: snapshot_on.clone(),
        }))
    }

    /// How long a snapshot goes on after its last trigger.
    pub fn after(&self) -> Duration {
        self.snapshot_after.map_or(Duration::ZERO, duration)
    }
}

fn duration(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
}

/// Seconds, or a string such as `30s`.
fn seconds<'de, D: Deserializer<'de>>(from: D) -> Result<Option<f64>, D::Error> {
    let text = match Value::deserialize(from)? {
        Value::Null => return Ok(None),
        Value::String(text) => text,
        other => other.to_string(),
    };
    time::seconds(&text).map(Some).map_err(D::Error::custom)
}
