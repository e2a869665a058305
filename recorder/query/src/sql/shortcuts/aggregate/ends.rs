//! Finds the blocks that can have the first or last value of a series.

use std::collections::HashMap;

use super::function::End;
use super::plan::Aggregation;
use crate::source::{BlockSummary, Partition};
use crate::sql::limits::Cancellation;
use crate::sql::shortcuts::ends::Side;

/// By series: a time at or before which each first value lies, and one at or after which each last value lies.
pub(super) struct EndBlocks {
    times: HashMap<u32, (i64, i64)>,
    needs_first: bool,
    needs_last: bool,
}

impl EndBlocks {
    /// `None` if the statistics do not tell which rows count.
    pub fn new(plan: &Aggregation, partition: &Partition) -> Option<Self> {
        if plan.filter.is_some() || plan.functions.iter().any(|it| it.filter.is_some()) {
            return None;
        }
        let ends = || plan.functions.iter().filter_map(|function| function.end.as_ref());
        if ends().any(|end| end.lists_neighbours) {
            return None;
        }
        let mut times = HashMap::new();
        plan.input.scan.summaries(partition, &plan.columns, &mut |block| {
            let has_value = |end: &End| {
                let nulls = |at: &usize| block.rows - block.columns[*at].map_or(0, |it| it.count);
                let has_row =
                    |columns: &Vec<usize>| columns.iter().map(nulls).sum::<u64>() < block.rows;
                !end.ignores_nulls || end.columns.as_ref().is_some_and(has_row)
            };
            if ends().all(has_value) {
                let (first, last) = times.entry(block.series).or_insert((block.last, block.first));
                (*first, *last) = (block.last.min(*first), block.first.max(*last));
            }
            !Cancellation::is_requested()
        });
        let needs = |side| ends().any(|end| end.side == side);
        Some(Self { times, needs_first: needs(Side::First), needs_last: needs(Side::Last) })
    }

    pub fn excludes(&self, block: &BlockSummary) -> bool {
        self.times.get(&block.series).is_some_and(|(first, last)| {
            !(self.needs_first && block.first <= *first || self.needs_last && block.last >= *last)
        })
    }
}
