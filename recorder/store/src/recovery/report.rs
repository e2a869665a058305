//! The report that the steps of crash recovery fill in for the user.

use crate::base::Problem;

/// What a store has found and done while it was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// Journal records that were replayed because no file had them yet.
    pub replayed: u64,
    /// Journal records that were in files already.
    pub skipped: u64,
    /// Bytes of torn writes that were truncated. No commit had acknowledged them.
    pub torn_bytes: u64,
    /// The damage that was found. A crash causes none, so check the disk.
    pub problems: Vec<Problem>,
}
