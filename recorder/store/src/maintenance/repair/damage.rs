//! [`Damage`]: one finding of a repair, as the user and the quarantine's list of losses get it.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::index::{Entry, FileKind};
use crate::samples::BlockHeader;

/// Damage at a byte offset of a file, and the data that it has cost.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    pub file: PathBuf,
    pub offset: u64,
    /// A description for the user.
    pub what: String,
    /// The affected topics and tables. Empty if they are unknown.
    pub names: Vec<String>,
    pub samples: u64,
    pub rows: u64,
    /// Values lost from rows that remain.
    pub values: u64,
    /// The loss is larger than the counts.
    #[serde(default)]
    pub uncounted: bool,
    /// The first and the last time of the loss, in ns since the Unix epoch, if known.
    pub first: Option<i64>,
    pub last: Option<i64>,
}

impl Damage {
    /// Damage that has cost no data. The other methods add losses to it.
    pub(super) fn new(file: &Path, offset: u64, what: impl Into<String>) -> Self {
        Self { file: file.to_owned(), offset, what: what.into(), ..Self::default() }
    }

    /// A single flipped bit, which its checksum has located.
    pub(super) fn flipped_bit(file: &Path, offset: u64) -> Self {
        Self::new(file, offset, "a flipped bit; it is corrected")
    }

    pub(super) fn uncounted(self) -> Self {
        Self { uncounted: true, ..self }
    }

    pub(super) fn between(self, first: i64, last: i64) -> Self {
        Self { first: Some(first), last: Some(last), ..self }
    }

    pub(super) fn losing_file(mut self, entry: &Entry) -> Self {
        match entry.kind {
            FileKind::Tables => self.rows = entry.rows,
            FileKind::Samples => self.samples = entry.rows,
        }
        self.between(entry.min, entry.max)
    }

    pub(super) fn losing_block(mut self, topic: Option<String>, header: &BlockHeader) -> Self {
        self.names.extend(topic);
        self.samples = header.count.into();
        self.between(header.min_time, header.max_time)
    }

    /// Extends the time range of the loss.
    pub(super) fn include_time(&mut self, time: i64) {
        self.first = Some(self.first.map_or(time, |first| first.min(time)));
        self.last = Some(self.last.map_or(time, |last| last.max(time)));
    }

    /// Whether no data was lost.
    pub fn is_lossless(&self) -> bool {
        self.samples == 0 && self.rows == 0 && self.values == 0 && !self.uncounted
    }
}
