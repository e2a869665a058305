//! Snapshot mode: the recorder buffers the latest samples in memory and writes them on a trigger.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use signal_hook::consts::SIGUSR1;
use tidewire_capture::{Recorder, SnapshotOptions};

use crate::base::{Stop, time};
use crate::kinds::params;
use crate::kinds::shared::retention::{Size, SizeError};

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
        /// Write all topics all the time, but at most about this much a day, by recording heavy ones at a lower rate: 20GB. Snapshots are then ranges of the recording
        #[arg(long, value_name = "SIZE", conflicts_with = "use_sim_time")]
        pub max_per_day: Option<String> => optional(Text),
    }
}

impl Snapshots {
    /// Any of these parameters turns snapshot mode on.
    pub fn are_enabled(&self) -> bool {
        self.snapshot_duration.is_some()
            || self.max_cache_size.is_some()
            || !self.snapshot_on.is_empty()
            || self.snapshot_after.is_some()
    }

    /// Returns `None` outside snapshot mode. Fails if `max_cache_size` is not a size.
    pub fn options(&self) -> Result<Option<SnapshotOptions>, SizeError> {
        if !self.are_enabled() {
            return Ok(None);
        }
        let max_bytes = match self.max_cache_size.clone() {
            Some(text) => Size::try_from(text)?.bytes(),
            None => SnapshotOptions::default().max_bytes,
        };
        Ok(Some(SnapshotOptions {
            duration: self.snapshot_duration.map(duration),
            max_bytes,
            on: self.snapshot_on.clone(),
        }))
    }

    /// The bytes of a day, if the recording is a ring.
    pub fn bytes_per_day(&self) -> Result<Option<u64>, SizeError> {
        Ok(self.max_per_day.clone().map(Size::try_from).transpose()?.map(Size::bytes))
    }

    /// Whether the recorder leaves samples out, as a buffer and a ring both do.
    pub fn leave_samples_out(&self) -> bool {
        self.are_enabled() || self.max_per_day.is_some()
    }

    /// How long a snapshot goes on after its last trigger.
    pub fn after(&self) -> Duration {
        self.snapshot_after.map_or(Duration::ZERO, duration)
    }
}

/// Carries SIGUSR1 from its handler to the recorder.
#[derive(Default)]
pub struct SnapshotSignal {
    is_pending: Arc<AtomicBool>,
}

impl SnapshotSignal {
    /// The signal also nudges `stop`, on which the node sleeps.
    pub fn listen(&self, stop: &Stop) -> std::io::Result<()> {
        signal_hook::flag::register(SIGUSR1, self.is_pending.clone())?;
        stop.nudge_on(SIGUSR1)
    }

    /// Triggers a snapshot if the signal has arrived since the last call.
    pub fn pass_on(&self, recorder: &Recorder) {
        if self.is_pending.swap(false, Ordering::AcqRel) {
            recorder.snapshot();
        }
    }
}

fn duration(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
}

/// Deserialises a number of seconds, or a string such as `30s`.
fn seconds<'de, D: Deserializer<'de>>(from: D) -> Result<Option<f64>, D::Error> {
    match Value::deserialize(from)? {
        Value::Null => Ok(None),
        value => time::seconds(&params::text_of(&value)).map(Some).map_err(D::Error::custom),
    }
}
