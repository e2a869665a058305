//! What a feed remembers of the entries that it has appended, so that it accepts none of them again
//! after its log has trimmed them.
//!
//! There are two ways to recognise a repeat. An entry that another site resends has a known
//! *number*, which its origin site has given it. A sample that is read again from the bus or from a
//! recording gets a new number, but lies within the *progress* of its writer.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use tidewire_idl::{Guid, InstanceState, SampleInfo};

use super::ranges::Ranges;

/// At least this many writers are remembered. Beyond twice as many, the half that has been silent
/// longest is forgotten.
const MIN_WRITERS: usize = 4096;

/// The highest sequence number and the latest source time of a writer's samples. It is a pair in
/// the checkpoint's file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WriterProgress(u64, i64);

impl WriterProgress {
    const BEFORE_FIRST_SAMPLE: Self = Self(0, i64::MIN);

    fn sequence(&self) -> u64 {
        self.0
    }

    fn source_time(&self) -> i64 {
        self.1
    }

    /// Whether a sample was written up to this point.
    pub fn includes(&self, info: &SampleInfo) -> bool {
        info.sequence <= self.sequence() && info.source_time <= self.source_time()
    }

    /// A stricter [`Self::includes`], for when the writer may be in the middle of a change. A
    /// dispose can share its time with the value before it, so it must be older to count as past. A
    /// value without a sequence number never counts.
    pub fn is_past(&self, info: &SampleInfo) -> bool {
        match info.state {
            InstanceState::Alive => info.sequence != 0 && self.includes(info),
            _ => info.sequence <= self.sequence() && info.source_time < self.source_time(),
        }
    }

    fn advance(&mut self, info: &SampleInfo) {
        let sequence = self.sequence().max(info.sequence);
        let source_time = self.source_time().max(info.source_time);
        *self = Self(sequence, source_time);
    }
}

/// The map is saved as a list, since the keys of a JSON object must be strings.
type SavedWriters = Vec<([u8; 16], WriterProgress)>;

/// The progress of each writer, by its GUID.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "SavedWriters", into = "SavedWriters")]
pub struct ProgressByWriter(HashMap<[u8; 16], WriterProgress>);

impl ProgressByWriter {
    pub fn get(&self, writer: &Guid) -> Option<WriterProgress> {
        self.0.get(&writer.0).copied()
    }

    /// Moves the progress of a sample's writer up to that sample.
    pub fn advance(&mut self, info: &SampleInfo) {
        let progress = self.0.entry(info.writer.0).or_insert(WriterProgress::BEFORE_FIRST_SAMPLE);
        progress.advance(info);

        if self.0.len() > 2 * MIN_WRITERS {
            let mut oldest_first = SavedWriters::from(std::mem::take(self));
            oldest_first.sort_by_key(|(_, progress)| progress.source_time());
            *self = oldest_first.split_off(MIN_WRITERS).into();
        }
    }
}

impl From<SavedWriters> for ProgressByWriter {
    fn from(saved: SavedWriters) -> Self {
        Self(saved.into_iter().collect())
    }
}

impl From<ProgressByWriter> for SavedWriters {
    fn from(writers: ProgressByWriter) -> Self {
        writers.0.into_iter().collect()
    }
}

/// A summary of all entries that a feed has ever appended.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Checkpoint {
    /// A saved checkpoint covers the entries before this index. Recovery reads the later ones from
    /// the log.
    pub until: u64,
    /// The numbers that have come from another site, or are known never to come.
    pub numbers: Ranges,
    /// The number that this site gives next, or the one after the last that it has received.
    pub next: u64,
    pub writers: ProgressByWriter,
}
