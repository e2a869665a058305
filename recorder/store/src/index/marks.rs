//! Rollup marks: the state of each rollup of each table, by time range. They are in the index, so that they change together with
//! the files.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use tidewire_table::{POLICY, TableName};

use super::ranges::Ranges;
use super::rollup::{PREFIX, Rollup};

/// Ranges in each set. More are merged, which only makes the set larger.
const MAX_RANGES: usize = 64;

/// One rollup of one table or topic. Rows that are newer than [`Rollup::through`] make windows dirty, too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Marks {
    /// The rollup may differ from the rows, and has to be built again.
    #[serde(skip_serializing_if = "Ranges::is_empty")]
    pub dirty: Ranges,
    /// The rows have what a rollup cannot represent, such as NaN. They are read as long as they exist.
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

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rolled {
    /// Its key in the index.
    pub(crate) number: u32,
    /// A table that has the name of a topic has no rollups.
    pub is_topic: bool,
    /// Grows whenever windows are marked dirty.
    pub version: u64,
    /// By the length of their windows in ns.
    pub rollups: BTreeMap<i64, Marks>,
}

/// By table. A topic counts as a table of the default database.
pub type AllMarks = BTreeMap<TableName, Rolled>;

impl Marks {
    /// The marks of an empty rollup.
    pub(crate) fn unbuilt(lost: Ranges) -> Self {
        Self { dirty: Ranges::all(), lost, ..Self::default() }
    }

    /// The marks of an existing rollup that had none. Its table is complete from `complete_from` on.
    pub(crate) fn adopted(rollup: &Rollup, complete_from: i64) -> Self {
        let expired = Ranges::from(i64::MIN..complete_from.max(rollup.fixed));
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
        add(&mut self.lost, &self.expired.within(times));
    }
}

pub(crate) fn add(to: &mut Ranges, more: &Ranges) {
    *to = to.union(more).coarsened(MAX_RANGES);
}

impl Rolled {
    /// The times at which rows may have expired.
    pub fn gone(&self) -> Ranges {
        self.rollups
            .values()
            .flat_map(|marks| marks.gone().iter().collect::<Vec<Range<i64>>>())
            .collect()
    }
}

/// The first [`Rolled::number`] above all that are in use.
pub(crate) fn unused_number(marks: &AllMarks) -> u32 {
    marks.values().map(|rolled| rolled.number + 1).max().unwrap_or(0)
}

pub(crate) fn rollup_table(source: &TableName, every: i64) -> TableName {
    Rollup::new("", every).table(source)
}

/// The source of a rollup table, judged by its name.
pub(crate) fn named_source(table: &TableName) -> Option<TableName> {
    let policy = table.policy.strip_prefix(PREFIX)?.split_once('_').map_or(POLICY, |(_, it)| it);
    Some(TableName::of(&*table.database, policy, &*table.name))
}

/// The source of a rollup table, and its window length.
pub(crate) fn source_of(marks: &AllMarks, table: &TableName) -> Option<(TableName, i64)> {
    let source = named_source(table)?;
    let mut lengths = marks.get(&source)?.rollups.keys().copied();
    lengths.find(|every| rollup_table(&source, *every) == *table).map(|every| (source, every))
}
