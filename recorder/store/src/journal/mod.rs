//! The write-ahead journal: segments of checksummed records, one fdatasync per group commit.

pub mod queue;
pub mod record;
pub mod segment;
pub mod write;

use std::path::Path;

use crate::base::problem::Problem;
use segment::Damage;

impl Problem {
    pub(crate) fn journal(file: &Path, damage: &Damage) -> Self {
        let remedy = "what precedes and follows is recovered on the next opening; check the disk";
        Self::new(file, damage.offset, damage.what.clone(), remedy)
    }
}
