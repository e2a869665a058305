//! Orders samples by source time or by reception time.
//!
//! The index has only source times. For reception order, the beginning of each block is read once.

use std::collections::HashMap;
use std::sync::Arc;

use serde::Deserialize;
use tidewire_idl::{Guid, SampleInfo};

use super::chunk::Chunk;
use super::range::{TimeRange, TimeSpan};
use super::scan::{file_chunks, files_in, periods, tail_chunks, v1_env_chunks};
use super::snapshot::Snapshot;
use crate::samples::SampleSource;

/// The GUID of an imported writer begins with this many bytes that identify its file.
const GUID_PREFIX_BYTES: usize = 12;

/// The time by which samples are ordered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Order {
    /// When they were written, by the clock of the writer.
    #[default]
    Source,
    /// When they were recorded, as rosbag2 plays them.
    Reception,
}

/// The sort key of a sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The time that orders, in ns since the Unix epoch.
    pub time: i64,
    // The other fields break ties, in this order.
    source_time: i64,
    writer: Guid,
    sequence: u64,
}

impl Order {
    /// The ordering time of a sample.
    pub fn time(self, info: &SampleInfo) -> i64 {
        match self {
            Self::Source => info.source_time,
            Self::Reception => info.reception_time,
        }
    }

    /// Samples of one time come in the order of their file if they were imported, and else by
    /// source time, writer and number.
    pub fn position(self, info: &SampleInfo) -> Position {
        let mut position = Position {
            time: self.time(info),
            source_time: info.source_time,
            writer: info.writer,
            // A sample without a sequence number ends the instance of a sample with the same time.
            // Its 0 wraps around, so it sorts last.
            sequence: info.sequence.wrapping_sub(1),
        };
        if info.writer.is_imported() {
            // Imported samples are numbered across all channels of their file, so only the file and
            // that number may count.
            position.source_time = i64::MIN;
            position.writer.0[GUID_PREFIX_BYTES..].fill(0);
        }
        position
    }
}

/// The range of reception times of each readable file and topic of a snapshot.
#[derive(Debug, Default)]
pub struct Receptions {
    files: HashMap<FileIdentity, TimeSpan>,
    topics: HashMap<String, TimeSpan>,
}

impl Receptions {
    /// Reads the reception times of all blocks. It skips unreadable ones, which the merge reports.
    pub fn of(snapshot: &Arc<Snapshot>) -> Self {
        let mut receptions = Self::default();
        let range = TimeRange::ALL;
        let series: Vec<u32> = (0..snapshot.series.len() as u32).collect();

        for stored in files_in(snapshot, &series, range).into_iter().flatten() {
            let Ok(file) = stored.open() else { continue };
            if let Some(span) = receptions.add(&file_chunks(snapshot, &file, &series, range)) {
                receptions.files.insert(FileIdentity::of(&stored), span);
            }
        }
        receptions.add(&tail_chunks(snapshot, &series, range, None));
        for v1_env in periods(snapshot, &series, range).values().flatten() {
            receptions.add(&v1_env_chunks(snapshot, v1_env, &series, range).unwrap_or_default());
        }
        receptions
    }

    /// Whether any sample has a reception time other than 0.
    pub fn were_recorded(&self) -> bool {
        self.topics.values().any(|span| *span != TimeSpan::at(0))
    }

    pub fn of_topic(&self, name: &str) -> Option<TimeSpan> {
        self.topics.get(name).copied()
    }

    /// A file that cannot be read may have samples of any time.
    pub fn of_file(&self, file: &SampleSource) -> TimeSpan {
        self.files.get(&FileIdentity::of(file)).copied().unwrap_or(TimeSpan::ALL)
    }

    /// Adds chunks to the spans of their topics. Returns the span of those that are readable.
    fn add(&mut self, chunks: &[Chunk]) -> Option<TimeSpan> {
        let mut total: Option<TimeSpan> = None;
        for chunk in chunks {
            let Ok(span) = chunk.receptions() else { continue };
            let topic_span = self.topics.entry(chunk.topic().name.clone()).or_insert(span);
            *topic_span = topic_span.hull(span);
            total = Some(total.map_or(span, |total| total.hull(span)));
        }
        total
    }
}

/// Tells sample files apart. File numbers alone are not unique across replicas.
#[derive(Debug, PartialEq, Eq, Hash)]
struct FileIdentity {
    number: u64,
    bytes: u64,
    min: i64,
    max: i64,
}

impl FileIdentity {
    fn of(file: &SampleSource) -> Self {
        let entry = file.entry();
        Self { number: entry.number, bytes: entry.bytes, min: entry.min, max: entry.max }
    }
}
