//! Accumulators, which compute the aggregates and selectors of a query.
//!
//! A scan passes the rows of a group's series to an [`Accumulator`], one series after the other.
//! Each series returns to the same time windows, so the accumulator keeps a state for every window
//! until the scan ends. In place of rows, a table may offer their statistics: a [`Summary`].

mod collect;
mod distinct;
mod number;
mod percentile;
mod selector;
mod sketched;
mod spread;
mod sum;
mod top_n;

use std::ops::Range;

use crate::plan::node::Aggregate;
use crate::run::bind::BoundChunk;
use crate::source::{Column, Summary};
use crate::value::{FieldType, Value};

/// One value and its time.
#[derive(Clone, Debug)]
pub(crate) struct Point {
    pub time: i64,
    pub value: Value,
    /// The other columns of a row that a selector has picked: the `w` of `SELECT max(v), w`.
    pub auxiliary: Box<[Value]>,
}

impl Point {
    pub fn new(time: i64, value: Value) -> Self {
        Self { time, value, auxiliary: Box::default() }
    }
}

/// Rows of one series that are in one window.
pub(crate) struct WindowRows<'a> {
    /// The column to aggregate. Rows that fail the query's filter are null in it.
    pub column: Column<'a>,
    pub chunk: &'a BoundChunk<'a>,
    /// The rows of the chunk that are in the window.
    pub range: Range<usize>,
    /// The columns to keep with a selected row.
    pub auxiliary_reads: &'a [usize],
}

impl WindowRows<'_> {
    /// Whether a row has a value.
    fn has(&self, row: usize) -> bool {
        self.column.has(row)
    }

    /// The rows that have a value.
    fn present(&self) -> impl Iterator<Item = usize> {
        self.range.clone().filter(move |row| self.has(*row))
    }

    /// How many rows have a value.
    fn count(&self) -> usize {
        self.column.count(self.range.clone())
    }

    pub fn has_value(&self) -> bool {
        self.present().next().is_some()
    }

    fn to_point(&self, row: usize) -> Point {
        Point {
            time: self.chunk.times[row],
            value: self.column.get(row),
            auxiliary: self
                .auxiliary_reads
                .iter()
                .map(|read| self.chunk.value(*read, row))
                .collect(),
        }
    }
}

/// A function with a state for each window. Windows are numbered in order of discovery.
pub(crate) trait Accumulator {
    /// Consumes rows. Those of a series come in time order.
    fn add_rows(&mut self, window: usize, rows: &WindowRows<'_>);

    /// Consumes a summary in place of its rows. The scan does so only if the aggregate [can use
    /// summaries](Aggregate::can_use_summaries) or [sketches](Aggregate::can_use_sketches).
    fn add_summary(&mut self, _window: usize, _summary: &Summary) {}

    /// Whether a summary would change a window's selection, so that the row itself is needed.
    fn is_improved_by(&self, _window: usize, _summary: &Summary) -> bool {
        true
    }

    /// The memory that grows with the input, measured in rows. The query's row limit applies to it.
    fn held_rows(&self) -> usize {
        0
    }

    /// Appends the values of a window to `out`, if it has any. A value that is no row of its own
    /// gets the time `start`. This is called once for each window, after all input.
    fn finish_window(&mut self, window: usize, start: i64, out: &mut Vec<Point>);
}

impl Aggregate {
    /// Whether summaries of series are all it needs.
    pub fn can_use_summaries(&self) -> bool {
        matches!(
            self,
            Self::Count
                | Self::First
                | Self::Last
                | Self::Max
                | Self::Mean
                | Self::Min
                | Self::Spread
                | Self::Sum
        )
    }

    /// Whether it can use a sketch where rows have expired.
    pub fn can_use_sketches(&self) -> bool {
        matches!(self, Self::Median | Self::Percentile(_))
    }

    /// Whether it selects a row by its time.
    pub fn is_first_or_last(&self) -> bool {
        matches!(self, Self::First | Self::Last)
    }

    /// Creates the accumulator for values of a type.
    pub fn accumulator(&self, value_type: FieldType) -> Box<dyn Accumulator> {
        match self {
            Self::Count | Self::Mean | Self::Sum => {
                Box::new(sum::SumAccumulator::new(self.clone(), value_type))
            }
            Self::Sketch => Box::new(sketched::SketchAccumulator::default()),
            Self::Spread => Box::new(spread::SpreadAccumulator::default()),
            Self::Stddev => Box::new(spread::StddevAccumulator::default()),
            Self::First | Self::Last | Self::Max | Self::Min => {
                Box::new(selector::SelectorAccumulator::new(self.clone()))
            }
            Self::CountDistinct | Self::Distinct | Self::Mode => {
                Box::new(distinct::DistinctAccumulator::new(self.clone()))
            }
            Self::Median | Self::Percentile(_) => match value_type {
                FieldType::Integer => {
                    Box::new(percentile::PercentileAccumulator::<i64>::new(self.clone()))
                }
                FieldType::Unsigned => {
                    Box::new(percentile::PercentileAccumulator::<u64>::new(self.clone()))
                }
                _ => Box::new(percentile::PercentileAccumulator::<f64>::new(self.clone())),
            },
            Self::TopN { greatest, count, partition_by } => match value_type {
                FieldType::Integer => {
                    Box::new(top_n::TopNAccumulator::<i64>::new(*greatest, *count, partition_by))
                }
                FieldType::Unsigned => {
                    Box::new(top_n::TopNAccumulator::<u64>::new(*greatest, *count, partition_by))
                }
                _ => Box::new(top_n::TopNAccumulator::<f64>::new(*greatest, *count, partition_by)),
            },
        }
    }
}

/// Creates an accumulator that returns all rows unchanged, in time order.
pub(crate) fn row_collector() -> Box<dyn Accumulator> {
    Box::new(collect::RowCollector::default())
}

/// The state of a window, created on first use.
fn window_state<T: Default + Clone>(states: &mut Vec<T>, window: usize) -> &mut T {
    if states.len() <= window {
        states.resize(window + 1, T::default());
    }
    &mut states[window]
}
