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
    WriterStats {
        /// One entry for each topic.
        all_stats: Vec<WriterStats>,
    },
    /// Statistics of its readers.
    ReaderStats {
        /// One entry for each topic.
        all_stats: Vec<ReaderStats>,
        /// The longest pause of the process since the last audit, in ns.
        frozen_ns: u64,
    },
}

/// A write that timed out. Readers may lack its sample.
pub struct RefusedWrite {
    /// The writer's GUID.
    pub writer: String,
    /// Whether the writer is on shared memory.
    pub shm: bool,
    /// The sample's number.
    pub counter: u64,
}

/// Statistics of one writer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct WriterStats {
    /// Index of the topic.
    pub topic: usize,
    /// The writer's GUID.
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
pub struct ReaderStats {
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
    /// The sample numbers received, by the GUID of their writer.
    pub tracks: BTreeMap<String, Track>,
    /// The last value of each instance.
    pub values: BTreeMap<String, u64>,
}
