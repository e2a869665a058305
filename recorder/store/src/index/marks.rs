//! Rollup marks: the state of each rollup of each table, by time range. They are in the index, so
//! that they change together with the files.
//!
//! A *rollup* is a table of aggregates over windows of one length, computed from the rows of its
//! *source*, a table or a topic. It may outlive those rows. The marks tell a query for which times
//! it can trust the rollup, the rows, or neither.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_table::{POLICY, TableName};

use super::ranges::Ranges;
use super::rollup::{PREFIX, Rollup};

/// Each set of marks has at most this many ranges. More are merged, which only makes the set
/// larger.
const MAX_RANGES: usize = 64;

/// The state of one rollup of one table or topic. Rows that are newer than [`Rollup::through`] make
/// windows dirty, too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Marks {
    /// The rollup may differ from the rows, and has to be built again.
    #[serde(skip_serializing_if = "Ranges::is_empty")]
    pub dirty: Ranges,
    /// The rows have what a rollup cannot represent, such as NaN. They are read as long as they
    /// exist.
    #[serde(skip_serializing_if = "Ranges::is_empty")]
    pub inexact: Ranges,
    /// Rows may have expired, after they were rolled up.
    #[serde(skip_serializing_if = "Ranges::is_empty")]
    pub expired: Ranges,
    /// Rows may have expired that the rollup lacks, or that it has although they were deleted.
    #[serde(skip_serializing_if = "Ranges::is_empty")]
    pub lost: Ranges,
    /// Rows had expired before rollups counted them.
    #[serde(skip_serializing_if = "Ranges::is_empty")]
    pub uncounted: Ranges,
}

/// The marks of all rollups of one table or topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rolled {
    /// The key under which the index stores these marks.
    pub(crate) number: u32,
    /// Whether the source is a topic. A table that has the name of a topic has no rollups.
    pub is_topic: bool,
    /// This number grows whenever windows are marked dirty.
    pub version: u64,
    /// The marks of each rollup, by the length of its windows in ns.
    pub rollups: BTreeMap<i64, Marks>,
}

/// The marks of each source. A topic counts as a table of the default database.
pub type AllMarks = BTreeMap<TableName, Rolled>;

impl Marks {
    /// The marks of an empty rollup.
    pub(crate) fn unbuilt(lost: Ranges) -> Self {
        Self { dirty: Ranges::all(), lost, ..Self::default() }
    }

    /// The marks of an existing rollup that had none. The source has all its rows from
    /// `complete_from` on.
    pub(crate) fn adopted(rollup: &Rollup, complete_from: i64) -> Self {
        let expired = Ranges::from(i64::MIN..complete_from.max(rollup.fixed));
        // Before `rollup.from`, the rollup's own windows may have expired too.
        let lost = expired.within(&(i64::MIN..rollup.from).into());
        Self { uncounted: expired.clone(), expired, ..Self::unbuilt(lost) }
    }

    /// The times at which rows may have expired.
    pub fn gone(&self) -> Ranges {
        self.expired.union(&self.lost)
    }

    /// Records that the rollup's own rows of these times are removed.
    pub(crate) fn forget(&mut self, times: &Ranges) {
        add(&mut self.dirty, times);
        // Where the source has expired, the rollup cannot be built again.
        add(&mut self.lost, &self.expired.within(times));
    }
}

/// Adds times to a set of marks, and keeps it within [`MAX_RANGES`].
pub(crate) fn add(marked: &mut Ranges, times: &Ranges) {
    *marked = marked.union(times).coarsened(MAX_RANGES);
}

impl Rolled {
    /// The times at which rows may have expired.
    pub fn gone(&self) -> Ranges {
        let by_rollup: Vec<Ranges> = self.rollups.values().map(Marks::gone).collect();
        by_rollup.iter().flat_map(Ranges::iter).collect()
    }
}

/// The first [`Rolled::number`] above all that are in use.
pub(crate) fn unused_number(marks: &AllMarks) -> u32 {
    marks.values().map(|rolled| rolled.number + 1).max().unwrap_or(0)
}

/// The table that holds the rollup of `source` with windows of `every` ns.
pub(crate) fn rollup_table(source: &TableName, every: i64) -> TableName {
    Rollup::new("", every).table(source)
}

/// The source of a rollup table, judged by its name.
pub(crate) fn named_source(table: &TableName) -> Option<TableName> {
    // The policy reads `rollup_1m_week`, or `rollup_1m` for a source in the default policy.
    let policy = match table.policy.strip_prefix(PREFIX)?.split_once('_') {
        Some((_length, source_policy)) => source_policy,
        None => POLICY,
    };
    Some(TableName::of(&*table.database, policy, &*table.name))
}

/// The source of a rollup table and its window length, if the rollup has marks.
pub(crate) fn source_of(marks: &AllMarks, table: &TableName) -> Option<(TableName, i64)> {
    let source = named_source(table)?;
    let mut lengths = marks.get(&source)?.rollups.keys().copied();
    let every = lengths.find(|every| rollup_table(&source, *every) == *table)?;
    Some((source, every))
}
