//! The write-ahead journal: segments of checksummed records, one fdatasync per group commit.

pub mod queue;
pub mod record;
pub mod segment;
pub mod write;

use std::path::Path;

use crate::base::Problem;
use segment::{Damage, Head, JOURNAL_MAGIC, read_header};

impl Problem {
    pub(crate) fn journal(file: &Path, damage: &Damage) -> Self {
        let remedy = "what precedes and follows is recovered on the next opening; check the disk";
        Self::new(file, damage.offset, damage.what.clone(), remedy)
    }
}

/// The `follows` of a segment's header, if that is valid.
pub fn follows(segment: &[u8]) -> Option<u64> {
    match read_header(segment, JOURNAL_MAGIC) {
        Head::Good { follows, .. } => Some(follows),
        _ => None,
    }
}
