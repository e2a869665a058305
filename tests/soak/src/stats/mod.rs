//! The statistics that each process reports on its writers and readers, and their audit.

mod audit;
mod track;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use audit::{Audit, Snapshot};
pub use track::Track;

/// One JSON line from a process to the runner.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", tag = "event")]
pub enum Message {
    /// All its endpoints exist.
    Up {
        /// GUIDs of its writers, by topic.
        writers: Vec<String>,
    },
    /// A write timed out. Reported at once, since the process may be killed.
    Refused {
        /// The writer's GUID.
        writer: String,
        /// The sample's number.
        counter: u64,
    },
    /// An invariant was violated.
    Error {
        /// The error message.
        text: String,
    },
    /// Statistics of its writers, which are now paused.
    Written {
        /// By topic.
        all_stats: Vec<Written>,
    },
    /// Statistics of its readers.
    Read {
        /// By topic.
        all_stats: Vec<Read>,
        /// The longest pause of the process since the last `Go`, in ns.
        frozen_ns: u64,
    },
}

/// Statistics of one writer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Written {
    /// Index of the topic.
    pub topic: usize,
    /// GUID.
    pub writer: String,
    /// Number of the last sample.
    pub last: u64,
    /// The longest write, excluding pauses of the process, in ns.
    pub stall_ns: u64,
    /// The last value of each instance.
    pub values: BTreeMap<String, u64>,
}

/// Statistics of one reader.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Read {
    /// Index of the topic.
    pub topic: usize,
    /// Samples taken.
    pub received: u64,
    /// The reader's own count of lost samples.
    pub lost: u64,
    /// Sample numbers that never arrived, over all writers so far.
    pub missing: u64,
    /// Corrupt samples.
    pub corrupt: u64,
    /// By writer GUID.
    pub tracks: BTreeMap<String, Track>,
    /// The last value of each instance.
    pub values: BTreeMap<String, u64>,
}
