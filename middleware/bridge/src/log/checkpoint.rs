//! What a feed remembers of entries that its log may have trimmed, so that it takes none of them again.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use tidewire_idl::{Guid, InstanceState, SampleInfo};

use super::ranges::Ranges;

/// At least this many writers are remembered.
const MIN_WRITERS: usize = 4096;

/// The highest sequence number and the latest source time of a writer's samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WriterProgress(u64, i64);

impl WriterProgress {
    /// Whether a sample was written up to this point.
    pub fn includes(&self, info: &SampleInfo) -> bool {
        info.sequence <= self.0 && info.source_time <= self.1
    }

    /// Like [`Self::includes`], where the writer may be in the middle of a change. A dispose can share its time with a value.
    pub fn is_past(&self, info: &SampleInfo) -> bool {
        match info.state {
            InstanceState::Alive => info.sequence != 0 && self.includes(info),
            _ => info.sequence <= self.0 && info.source_time < self.1,
        }
    }
}

type SavedWriters = Vec<([u8; 16], WriterProgress)>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "SavedWriters", into = "SavedWriters")]
pub struct Writers(HashMap<[u8; 16], WriterProgress>);

impl Writers {
    pub fn get(&self, writer: &Guid) -> Option<WriterProgress> {
        self.0.get(&writer.0).copied()
    }

    pub fn note(&mut self, info: &SampleInfo) {
        let progress = self.0.entry(info.writer.0).or_insert(WriterProgress(0, i64::MIN));
        progress.0 = progress.0.max(info.sequence);
        progress.1 = progress.1.max(info.source_time);
        if self.0.len() > 2 * MIN_WRITERS {
            let mut all = SavedWriters::from(std::mem::take(self));
            all.sort_by_key(|(_, progress)| progress.1);
            *self = all.split_off(MIN_WRITERS).into();
        }
    }
}

impl From<SavedWriters> for Writers {
    fn from(all: SavedWriters) -> Self {
        Self(all.into_iter().collect())
    }
}

impl From<Writers> for SavedWriters {
    fn from(writers: Writers) -> Self {
        writers.0.into_iter().collect()
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Checkpoint {
    /// It covers the entries before this index.
    pub until: u64,
    /// The numbers of another site's entries.
    pub numbers: Ranges,
    /// The number after the highest one.
    pub next: u64,
    pub writers: Writers,
}
