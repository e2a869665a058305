//! The interface of the scans that SQL reads.
//!
//! A table turns a [`ScanRequest`] into a [`BatchScan`]. The caller divides the scan into
//! [`Partition`]s, and reads each on one thread into a [`BatchSink`]. The sink gets Arrow batches
//! that are divided into [`SeriesRun`]s, and may take the summary of a stored block in place of its
//! rows.

use std::any::Any;
use std::fmt;
use std::ops::{Range, RangeInclusive};

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, col, lit};

use super::{BlockSummary, Extent, time_literal};

/// What to read of a table.
#[derive(Clone, Debug)]
pub(crate) struct ScanRequest {
    /// Indices into the table's scan schema.
    pub projection: Vec<usize>,
    /// The scan applies each filter as far as the table's `push_down` says.
    pub filters: Vec<Expr>,
    /// Rows after which each partition may stop.
    pub limit: Option<usize>,
    pub max_partitions: usize,
}

impl ScanRequest {
    /// Adds filters that limit the request to a first and a last time.
    pub fn within(mut self, (first, last): (i64, i64)) -> Self {
        self.filters.push(col("time").gt_eq(lit(time_literal(first))));
        self.filters.push(col("time").lt_eq(lit(time_literal(last))));
        self
    }
}

/// A planned read of Arrow batches.
pub(crate) trait BatchScan: Any + Send + Sync {
    /// The scan's name in `EXPLAIN`.
    fn name(&self) -> &'static str;

    /// Writes the filters that it applies, for `EXPLAIN`, each after a space.
    fn explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result;

    /// The numbers of the series that its filters allow, in storage order. The series of a topic
    /// are its collection points.
    fn series(&self) -> &[u32];

    /// The values of a tag column, one for each of these series.
    fn tag(&self, column: usize, series: &[u32]) -> ArrayRef;

    /// The first and last time that its filters allow.
    fn times(&self) -> (i64, i64);

    /// Exact statistics of its rows, ignoring the limit. `None` if it filters.
    fn extent(&self) -> Option<Extent>;

    /// First time, last time and approximate row count of each block or file that it reads.
    fn estimate(&self) -> Vec<(i64, i64, u64)>;

    /// Whether it can read a partition with [`Partition::is_ordered`].
    fn can_order(&self) -> bool;

    /// Whether it leaves out most rows for a sink with [`BatchSink::wanted_ends`].
    fn finds_instance_ends(&self) -> bool {
        false
    }

    /// Visits those blocks of a partition that have a summary. It decodes next to nothing and
    /// reports no damage, but may read files. It may stop once `visit` returns `false`.
    fn summaries(
        &self,
        partition: &Partition,
        columns: &[usize],
        visit: &mut dyn FnMut(&BlockSummary) -> bool,
    );

    /// Reads some columns of the table's schema. It blocks until all batches are sent or the sink
    /// is closed.
    fn read(
        &self,
        partition: &Partition,
        columns: &[usize],
        sink: &mut dyn BatchSink,
    ) -> Result<()>;
}

/// The share of a scan that one thread reads.
#[derive(Clone, Debug)]
pub(crate) struct Partition {
    pub series: Vec<u32>,
    /// This range lies within [`BatchScan::times`].
    pub times: RangeInclusive<i64>,
    /// The rows must come series by series, each in time order.
    pub is_ordered: bool,
}

impl Partition {
    /// A partition with all rows of some series, in any order.
    pub fn of(scan: &dyn BatchScan, series: Vec<u32>) -> Self {
        let (first, last) = scan.times();
        Self { series, times: first..=last, is_ordered: false }
    }

    /// Splits series into equal shares: at least one, and at most `max`.
    pub fn shares(scan: &dyn BatchScan, series: &[u32], max: usize) -> Vec<Self> {
        let count = max.clamp(1, series.len().max(1));
        let start = |share| series.len() * share / count;
        (0..count)
            .map(|share| Self::of(scan, series[start(share)..start(share + 1)].to_vec()))
            .collect()
    }
}

/// Receives the rows of one partition, on the thread that reads them.
pub(crate) trait BatchSink {
    /// The largest number of rows in a batch.
    fn batch_rows(&self) -> usize;

    /// The columns of [`ColumnRole::Key`](super::ColumnRole::Key) that must be constant within each
    /// run.
    fn run_keys(&self) -> &[usize] {
        &[]
    }

    /// `Some` if only the first or last rows by time of each series and instance matter, among
    /// those that have no NULL in the columns that are read. An instance is a value of all
    /// [`ColumnRole::Key`](super::ColumnRole::Key) columns. The scan may send other rows too.
    fn wanted_ends(&self) -> Option<WantedEnds> {
        None
    }

    /// Takes a batch, which consists of these runs. `keys` has the values of [`Self::run_keys`].
    /// Returns `false` if it wants no more.
    fn send(&mut self, batch: RecordBatch, runs: &[SeriesRun], keys: &[ArrayRef]) -> Result<bool>;

    fn is_closed(&self) -> bool;

    /// Whether [`Self::offer`] is worth calling.
    fn takes_summaries(&self) -> bool;

    /// Offers the summary of a block. Returns `true` if its rows are then not needed.
    fn offer(&mut self, block: &BlockSummary) -> Result<bool>;
}

/// The ends of each series and instance that a [`BatchSink`] needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WantedEnds {
    pub first: bool,
    pub last: bool,
    /// How many rows it needs at such an end. It also gets those with the same time as one of them.
    pub rows: u64,
}

/// Consecutive rows of a batch that belong to one series and ascend by time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SeriesRun {
    pub series: u32,
    /// The run's row in the `keys` of [`BatchSink::send`], if the sink has asked for any.
    pub key: u32,
    /// The row after the run's last one. A run begins where the previous one ends.
    pub end: usize,
}

impl SeriesRun {
    /// Each run of a batch, with its rows.
    pub fn with_rows(runs: &[Self]) -> impl Iterator<Item = (&Self, Range<usize>)> {
        let mut start = 0;
        runs.iter().map(move |run| {
            let rows = start..run.end;
            start = run.end;
            (run, rows)
        })
    }

    /// Ends the current run of a batch at row `end`, unless it is empty.
    pub fn close(runs: &mut Vec<Self>, series: u32, end: usize) {
        if end > runs.last().map_or(0, |run| run.end) {
            runs.push(Self { series, key: runs.len() as u32, end });
        }
    }
}
