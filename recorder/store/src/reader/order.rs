//! Orders samples by source time or by reception time.
//!
//! The index has only source times. For reception order, the beginning of each block is read once.

use std::collections::HashMap;
use std::sync::Arc;

use serde::Deserialize;
use tidewire_idl::{Guid, SampleInfo};

use super::scan::{Chunk, Range, file_chunks, files_in, periods, shard_chunks, tail_chunks};
use super::snapshot::Snapshot;
use crate::samples::SampleSource;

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
    ties: (i64, Guid, u64),
}

impl Order {
    /// The ordering time of a sample.
    pub fn time(self, info: &SampleInfo) -> i64 {
        match self {
            Self::Source => info.source_time,
            Self::Reception => info.reception_time,
        }
    }

    /// Samples of one time come in the order of their file if they were imported, and else by source time, writer and number.
    pub fn position(self, info: &SampleInfo) -> Position {
        // A sample without a sequence number ends the instance of a sample with the same time, so it sorts last.
        let mut ties = (info.source_time, info.writer, info.sequence.wrapping_sub(1));
        if info.writer.is_imported() {
            ties.0 = i64::MIN;
            ties.1.0[12..].fill(0);
        }
        Position { time: self.time(info), ties }
    }
}

pub type Span = (i64, i64);

/// The reception times of each readable file and topic of a snapshot.
#[derive(Debug, Default)]
pub struct Receptions {
    files: HashMap<[i64; 4], Span>,
    pub topics: HashMap<String, Span>,
}

impl Receptions {
    pub fn of(snapshot: &Arc<Snapshot>) -> Self {
        let (mut all, range) = (Self::default(), Range::new(None, None));
        let series: Vec<u32> = (0..snapshot.series.len() as u32).collect();
        for stored in files_in(snapshot, &series, range).into_iter().flatten() {
            let Ok(file) = stored.open() else { continue };
            let span = all.add(&file_chunks(snapshot, &file, &series, range));
            all.files.extend(span.map(|span| (key(&stored), span)));
        }
        all.add(&tail_chunks(snapshot, &series, range, None));
        for shard in periods(snapshot, &series, range).values().flatten() {
            all.add(&shard_chunks(snapshot, shard, &series, range).unwrap_or_default());
        }
        all
    }

    /// A file that cannot be read may have samples of any time.
    pub fn of_file(&self, file: &SampleSource) -> Span {
        self.files.get(&key(file)).copied().unwrap_or((i64::MIN, i64::MAX))
    }

    fn add(&mut self, chunks: &[Chunk]) -> Option<Span> {
        let spans = chunks.iter().filter_map(|chunk| {
            let span = chunk.receptions().ok()?;
            let own = self.topics.entry(chunk.topic().name.clone()).or_insert(span);
            *own = hull(*own, span);
            Some(span)
        });
        spans.reduce(hull)
    }
}

pub fn hull(a: Span, b: Span) -> Span {
    (a.0.min(b.0), a.1.max(b.1))
}

/// File numbers alone are not unique across replicas.
fn key(file: &SampleSource) -> [i64; 4] {
    let entry = file.entry();
    [entry.number as i64, entry.bytes as i64, entry.min, entry.max]
}
