//! Finds the blocks that can have one of the first rows of a sort.
//!
//! For `ORDER BY x LIMIT k`, the count, minimum and maximum of each stored block prove a
//! [`Threshold`] that at least `k` rows reach. The scan then skips the blocks that lie wholly
//! beyond it. The sort itself stays in the plan. [`RemoteTopK`] is the form in which other
//! recorders get the request.

use std::cmp::Ordering;

use datafusion::arrow::compute::SortOptions;

use super::limits::Cancellation;
use crate::source::shards::protocol::RemoteTopK;
use crate::source::{BatchScan, BlockSummary, Number, Partition};

/// A sort with a limit, by its first key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TopK {
    /// The index of the key among the columns that are read.
    pub column: usize,
    pub is_time: bool,
    pub options: SortOptions,
    /// The limit.
    pub rows: u64,
}

/// A value that at least [`TopK::rows`] rows reach. Rows that sort after it cannot matter.
pub(super) struct Threshold {
    sort: TopK,
    value: Number,
}

impl From<TopK> for RemoteTopK {
    fn from(TopK { column, is_time, options, rows }: TopK) -> Self {
        Self {
            column,
            is_time,
            descending: options.descending,
            nulls_first: options.nulls_first,
            rows,
        }
    }
}

impl From<RemoteTopK> for TopK {
    fn from(RemoteTopK { column, is_time, descending, nulls_first, rows }: RemoteTopK) -> Self {
        Self { column, is_time, options: SortOptions { descending, nulls_first }, rows }
    }
}

impl TopK {
    /// Finds the threshold of a partition. `None` if the blocks with statistics have too few
    /// values.
    pub(super) fn threshold(
        self,
        scan: &dyn BatchScan,
        partition: &Partition,
        columns: &[usize],
    ) -> Option<Threshold> {
        // Each entry is a value, and a number of rows that are known to sort no later. One row of a
        // block has its best value, and all others reach at least its worst.
        let mut reached = Vec::new();
        scan.summaries(partition, &columns[self.column..=self.column], &mut |block| {
            if let Some(column) = block.columns[0].filter(|column| column.count > 0)
                && let Some((best, worst)) = column.range.map(|range| self.best_first(range))
            {
                reached.extend([(best, 1), (worst, column.count - 1)]);
            }
            !Cancellation::is_requested()
        });

        reached.sort_unstable_by(|(one, _), (other, _)| self.compare(*one, *other));
        let mut rows = 0;
        for (value, count) in reached {
            rows += count;
            if rows >= self.rows {
                return Some(Threshold { sort: self, value });
            }
        }
        None
    }

    fn best_first(&self, (min, max): (Number, Number)) -> (Number, Number) {
        if self.options.descending { (max, min) } else { (min, max) }
    }

    fn compare(&self, one: Number, other: Number) -> Ordering {
        let order = one.partial_cmp(&other).unwrap_or(Ordering::Equal);
        if self.options.descending { order.reverse() } else { order }
    }
}

impl Threshold {
    /// Narrows a partition's times, if the sort is by time.
    pub(super) fn narrow(&self, partition: &mut Partition) {
        if self.sort.is_time
            && let Number::Integer(time) = self.value
        {
            let (first, last) = partition.times.clone().into_inner();
            let time = time as i64;
            partition.times = if self.sort.options.descending { time..=last } else { first..=time };
        }
    }

    /// Whether the statistics prove that all rows of a block sort after the threshold.
    pub(super) fn excludes(&self, block: &BlockSummary) -> bool {
        let Some(column) = block.columns[self.sort.column] else { return false };
        let has_nulls = column.count < block.rows;
        if self.sort.options.nulls_first && has_nulls {
            return false;
        }
        let best = column.range.map(|range| self.sort.best_first(range).0);
        column.count == 0 || best.is_some_and(|best| self.sort.compare(best, self.value).is_gt())
    }
}
