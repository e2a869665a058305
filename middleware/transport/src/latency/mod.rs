//! Latency measurement in this process, by stage.
//!
//! Nothing is measured until a program calls [`watch`]. Readers created after that time each
//! sample.
//!
//! ```
//! use tidewire_transport::latency::{self, Stage, Stopwatch};
//!
//! latency::watch();
//! let stopwatch = Stopwatch::new(Stage::Work, "vibration").expect("it is watched");
//! stopwatch.note(250_000, 3);
//! let measured = latency::take();
//! assert_eq!((&*measured[0].topic, measured[0].times.count()), ("vibration", 3));
//! assert!(latency::take().is_empty());
//! ```

mod histogram;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

pub use self::histogram::{Histogram, Latency};
use crate::Latch;

/// A stage of a sample's path. Each begins where the previous one ends; `Work` and `Disk` both
/// follow `Bus`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    /// The time from when a source was due until it ran.
    Wake,
    /// The time from when a sample was written until a reader took it.
    Bus,
    /// The time from when a reader took a sample until a detector had scored it.
    Work,
    /// The time from when a reader took a sample until a recorder had it on disk.
    Disk,
}

impl Stage {
    /// The stage's name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Wake => "wake",
            Self::Bus => "bus",
            Self::Work => "work",
            Self::Disk => "disk",
        }
    }
}

/// How long one stage took for the samples of one topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measured {
    /// The stage.
    pub stage: Stage,
    /// The topic, or an empty string if the measurement holds for all topics of a node.
    pub topic: String,
    /// The durations, in ns.
    pub times: Histogram,
}

/// Times one stage of one topic.
#[derive(Clone, Debug, Default)]
pub struct Stopwatch(Arc<Latch<Histogram>>);

/// The process's stopwatches by stage and topic, or `None` until [`watch`] is called.
static STOPWATCHES: Mutex<Option<BTreeMap<(Stage, String), Stopwatch>>> = Mutex::new(None);

impl Stopwatch {
    /// The stopwatch of this stage and topic; `None` unless [`watch`] was called.
    pub fn new(stage: Stage, topic: &str) -> Option<Self> {
        let mut stopwatches = STOPWATCHES.lock();
        let stopwatch = stopwatches.as_mut()?.entry((stage, topic.to_owned())).or_default();
        Some(stopwatch.clone())
    }

    /// Records that `samples` samples took `ns`.
    pub fn note(&self, ns: i64, samples: u64) {
        self.0.lock().record_times(ns, samples);
    }

    /// Takes the recorded durations, if there are any, and starts afresh.
    fn take(&self) -> Option<Histogram> {
        if self.0.lock().count() == 0 {
            return None;
        }
        // Allocate outside the lock, which is on the data path.
        let empty = Histogram::default();
        Some(std::mem::replace(&mut *self.0.lock(), empty))
    }
}

/// Enables measurement in this process.
pub fn watch() {
    STOPWATCHES.lock().get_or_insert_default();
}

/// What was measured since the last call.
pub fn take() -> Vec<Measured> {
    let mut measured = Vec::new();
    if let Some(stopwatches) = STOPWATCHES.lock().as_mut() {
        stopwatches.retain(|(stage, topic), stopwatch| {
            // A stopwatch that only this map holds is removed. That is checked before the durations
            // are taken, so that none can be added in between and get lost.
            let is_used = Arc::strong_count(&stopwatch.0) > 1;
            if let Some(times) = stopwatch.take() {
                measured.push(Measured { stage: *stage, topic: topic.clone(), times });
            }
            is_used
        });
    }
    measured
}
