//! The counters that a running recorder publishes.
//!
//! A sample is first *received* from the bus, then *recorded* when the store takes it, and at last
//! *acknowledged* when it is on disk. The names of the fields are also those of the JSON output.

use serde::Serialize;

use crate::latency::Latency;

/// Counts of one topic since the recorder started.
#[derive(Clone, Debug, Default, Serialize)]
pub struct TopicStats {
    pub topic: String,
    /// The topic's DDS type name.
    pub type_name: String,
    /// Whether the type is known. Otherwise samples are recorded as opaque bytes.
    pub known_type: bool,
    /// Writers present now.
    pub writers: usize,
    /// Samples taken from the bus, disposes included.
    pub received: u64,
    /// History that writers sent again to a restarted recorder: on disk already, and counted
    /// nowhere else.
    pub repeated: u64,
    /// Samples handed to the store.
    pub recorded: u64,
    /// Disposes and unregisters among those received: recorded and replayed, but no rows for SQL.
    pub disposes: u64,
    /// Samples that are on disk.
    pub acknowledged: u64,
    /// Samples that a filter dropped, not counted as received. With writers of different QoS, one
    /// may count twice.
    pub filtered: u64,
    /// Samples that were written but never arrived, from the gaps in the writers' sequence numbers.
    pub lost: u64,
    /// Samples rejected permanently, such as one beyond the size limit, or one that cannot be
    /// converted to a row.
    pub rejected: u64,
    /// Samples whose key could not be read; they are recorded under their writer's name.
    pub malformed: u64,
    /// Payload bytes handed to the store.
    pub bytes: u64,
    /// Age of the newest sample when the store took it, reception to append, in ns.
    pub lag_ns: i64,
    /// The time from the source timestamp of a sample to its reception.
    pub latency: Latency,
}

/// The counters of a recorder.
#[derive(Clone, Debug, Default, Serialize)]
pub struct CaptureStats {
    /// One entry per topic, in order of appearance.
    pub topics: Vec<TopicStats>,
    /// Why the store currently rejects writes, such as a full disk. Samples wait meanwhile.
    pub refusing: Option<String>,
    /// What the recorder could not do, such as a topic with two types.
    pub problems: Vec<String>,
    /// Bytes the recording takes on disk.
    pub bytes_on_disk: u64,
    /// Present if the recorder is a durability service.
    pub durable: Option<DurableStats>,
    /// Present if the recorder takes snapshots.
    pub snapshot: Option<SnapshotStats>,
}

/// The counters of the snapshot buffer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct SnapshotStats {
    /// Snapshots that take no more samples.
    pub snapshots: u64,
    /// The samples of the last such snapshot.
    pub samples: u64,
    /// The samples of the current snapshot that are still to be written.
    pub writing: u64,
    /// The time span of the last closed snapshot, in seconds.
    pub seconds: f64,
    /// Samples in memory, without the state of durable topics.
    pub held: u64,
    /// The memory that the held samples take.
    pub bytes: u64,
}

/// The counters of the durability service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct DurableStats {
    /// Samples of TRANSIENT and PERSISTENT topics that are kept now.
    pub kept: u64,
    /// Late joiners that were served.
    pub answered: u64,
    /// Samples that were sent to late joiners.
    pub served: u64,
}

impl CaptureStats {
    pub fn topic(&self, name: &str) -> Option<&TopicStats> {
        self.topics.iter().find(|stats| stats.topic == name)
    }

    /// Samples handed to the store, of all topics.
    pub fn recorded(&self) -> u64 {
        self.topics.iter().map(|stats| stats.recorded).sum()
    }

    /// Samples on disk, of all topics.
    pub fn acknowledged(&self) -> u64 {
        self.topics.iter().map(|stats| stats.acknowledged).sum()
    }
}
