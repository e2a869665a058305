//! Rollups (downsampling): aggregates for each window of time, which outlive the rows.
//!
//! A rollup is an ordinary table in a retention policy of its own. `rollups.json` records its
//! progress. The [`Marks`] in the index record, for each table, which windows are dirty and where
//! rows have expired (`docs/decisions/0021-rollup-marks.md`).
//!
//! The query crate computes the aggregates. This module tells it which windows are out of date
//! (`changed`) and which may stand in for rows (`coverage`), and it keeps rows from expiring before
//! they are rolled up (`expiry`).

mod changed;
pub(crate) mod coverage;
pub(crate) mod expiry;

pub use crate::index::marks::{AllMarks, Marks, Rolled};
pub use crate::index::ranges::Ranges;
pub use crate::index::rollup::{ROWS, Rollup, Windows};
pub use coverage::Coverage;
pub use expiry::Expiring;

/// The state of the store from which rows of rollups were computed. They are not written if a
/// deletion has followed it.
#[derive(Clone, Copy, Debug)]
pub struct Basis {
    /// How many deletions had begun.
    pub(crate) deletions: u64,
    /// The last entry of a cluster's log that had been applied.
    pub(crate) entry: u64,
}

/// What an attempt to build one rollup of one table has achieved.
#[derive(Clone, Debug, Default)]
pub struct Built {
    /// The length of its windows in ns.
    pub every: i64,
    /// [`Rolled::version`] before the attempt.
    pub version: u64,
    /// Windows that had to be built.
    pub due: Ranges,
    /// The windows that equal their rows now.
    pub done: Ranges,
    /// The windows of `done` that cannot represent their rows.
    pub inexact: Ranges,
}
