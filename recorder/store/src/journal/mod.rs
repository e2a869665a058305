//! The write-ahead journal: segments of checksummed records, one fdatasync per group commit.
//!
//! Each sample and each batch of rows gets a *seq*, a sequence number that is never reused, and
//! becomes a [`record`]. Records wait in the [`queue`] until [`mod@write`] appends them together to
//! a [`segment`], which is one file of the journal.

pub mod queue;
pub mod record;
pub mod segment;
pub mod write;

use std::path::Path;

use crate::base::Problem;
use segment::{Damage, JOURNAL_MAGIC, SegmentHeader, read_header};

impl Problem {
    /// Reports damage in a journal segment, or in the catalog, which has the same format.
    pub(crate) fn journal(file: &Path, damage: &Damage) -> Self {
        let remedy = "what precedes and follows is recovered on the next opening; check the disk";
        Self::new(file, damage.offset, damage.what.clone(), remedy)
    }
}

/// The last seq that was on disk when a segment was created, or `None` if its header is invalid.
pub fn follows(segment: &[u8]) -> Option<u64> {
    match read_header(segment, JOURNAL_MAGIC) {
        SegmentHeader::Good { follows, .. } => Some(follows),
        _ => None,
    }
}
