//! Finds the blocks that can have the first or last value of a series.
//!
//! If the statistics of a stored block prove that it has a value, the first value of its series is
//! no later than the block's end, and the last value no earlier than its start. An aggregate of
//! only first and last values can skip the blocks beyond these bounds.

use std::collections::HashMap;

use super::function::EndFunction;
use super::plan::Aggregation;
use crate::source::{BlockSummary, Partition};
use crate::sql::limits::Cancellation;
use crate::sql::shortcuts::ends::SeriesEnd;

/// Tells which blocks an aggregate of first and last values can skip.
pub(super) struct EndBlocks {
    /// The bounds of each series that has a block with a value for all functions.
    bounds: HashMap<u32, EndBounds>,
    needs_first: bool,
    needs_last: bool,
}

struct EndBounds {
    /// Each first value lies at or before this time.
    first_until: i64,
    /// Each last value lies at or after this time.
    last_from: i64,
}

impl EndBlocks {
    /// `None` if the statistics do not tell which rows count.
    pub fn new(plan: &Aggregation, partition: &Partition) -> Option<Self> {
        if plan.filter.is_some() || plan.functions.iter().any(|function| function.filter.is_some())
        {
            return None;
        }
        let ends = || plan.functions.iter().filter_map(|function| function.end.as_ref());
        if ends().any(|end| end.lists_neighbours) {
            return None;
        }

        let mut bounds = HashMap::new();
        plan.input.scan.summaries(partition, &plan.columns, &mut |block| {
            if ends().all(|end| surely_has_value(block, end)) {
                let unbounded = EndBounds { first_until: i64::MAX, last_from: i64::MIN };
                let series = bounds.entry(block.series).or_insert(unbounded);
                series.first_until = series.first_until.min(block.last);
                series.last_from = series.last_from.max(block.first);
            }
            !Cancellation::is_requested()
        });
        let needs = |side| ends().any(|end| end.side == side);
        Some(Self {
            bounds,
            needs_first: needs(SeriesEnd::First),
            needs_last: needs(SeriesEnd::Last),
        })
    }

    pub fn excludes(&self, block: &BlockSummary) -> bool {
        let Some(series) = self.bounds.get(&block.series) else { return false };
        let may_have_first = self.needs_first && block.first <= series.first_until;
        let may_have_last = self.needs_last && block.last >= series.last_from;
        !may_have_first && !may_have_last
    }
}

/// Whether the statistics prove that a block has a row which the function does not skip.
fn surely_has_value(block: &BlockSummary, end: &EndFunction) -> bool {
    if !end.ignores_nulls {
        return true;
    }
    let Some(columns) = &end.columns else { return false };
    // Even if all NULLs are in different rows, a row must be left. A column without statistics may
    // be NULL throughout.
    let nulls = |index: &usize| block.rows - block.columns[*index].map_or(0, |column| column.count);
    columns.iter().map(nulls).sum::<u64>() < block.rows
}
