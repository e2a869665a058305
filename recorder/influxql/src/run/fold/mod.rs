//! Accumulators for aggregates and selectors: they consume slices of rows, and keep a state for each window.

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
use crate::run::read::Rows;
use crate::source::{Column, Summary};
use crate::value::{FieldType, Value};

/// One value and its time.
#[derive(Clone, Debug)]
pub(crate) struct Point {
    pub time: i64,
    pub value: Value,
    /// The other columns of a selected row.
    pub beside: Box<[Value]>,
}

impl Point {
    pub fn new(time: i64, value: Value) -> Self {
        Self { time, value, beside: Box::default() }
    }
}

/// Rows of one series that are in one window.
pub(crate) struct Part<'a> {
    /// The column to aggregate.
    pub column: Column<'a>,
    pub rows: &'a Rows<'a>,
    pub range: Range<usize>,
    /// The columns to keep with a selected row.
    pub beside: &'a [usize],
}

impl Part<'_> {
    /// Whether a row has a value.
    fn has(&self, row: usize) -> bool {
        self.column.has(row)
    }

    /// The rows that have a value.
    fn present(&self) -> impl Iterator<Item = usize> {
        self.range.clone().filter(move |row| self.has(*row))
    }

    fn count(&self) -> usize {
        self.column.count(self.range.clone())
    }

    pub fn any(&self) -> bool {
        self.present().next().is_some()
    }

    fn pick(&self, row: usize) -> Point {
        Point {
            time: self.rows.times[row],
            value: self.column.get(row),
            beside: self.beside.iter().map(|read| self.rows.value(*read, row)).collect(),
        }
    }
}

/// A function with a state for each window. Windows are numbered in order of discovery.
pub(crate) trait Accumulator {
    /// Consumes rows. Those of a series come in time order.
    fn take(&mut self, window: usize, part: &Part<'_>);

    /// Consumes the summary of a series. Only if [`Aggregate::is_summed`] or [`Aggregate::is_sketched`].
    fn summary(&mut self, _window: usize, _summary: &Summary) {}

    /// Whether a summary would change a window's selection, so that the row itself is needed.
    fn improves(&self, _window: usize, _summary: &Summary) -> bool {
        true
    }

    /// Its memory, measured in rows.
    fn held(&self) -> usize {
        0
    }

    /// The values of a window, if it has any. `start` is for those without a time of their own.
    fn points(&mut self, window: usize, start: i64, out: &mut Vec<Point>);
}

impl Aggregate {
    /// Whether summaries of series are all it needs.
    pub fn is_summed(&self) -> bool {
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
    pub fn is_sketched(&self) -> bool {
        matches!(self, Self::Median | Self::Percentile(_))
    }

    /// Whether it selects a row by its time.
    pub fn is_end(&self) -> bool {
        matches!(self, Self::First | Self::Last)
    }

    /// Creates the accumulator for values of a type.
    pub fn start(&self, kind: FieldType) -> Box<dyn Accumulator> {
        match self {
            Self::Count | Self::Mean | Self::Sum => Box::new(sum::Total::new(self.clone(), kind)),
            Self::Sketch => Box::new(sketched::Sketched::default()),
            Self::Spread => Box::new(spread::Spread::default()),
            Self::Stddev => Box::new(spread::Deviation::default()),
            Self::First | Self::Last | Self::Max | Self::Min => {
                Box::new(selector::Selector::new(self.clone()))
            }
            Self::CountDistinct | Self::Distinct | Self::Mode => {
                Box::new(distinct::Tally::new(self.clone()))
            }
            Self::Median | Self::Percentile(_) => match kind {
                FieldType::Integer => Box::new(percentile::Sorted::<i64>::new(self.clone())),
                FieldType::Unsigned => Box::new(percentile::Sorted::<u64>::new(self.clone())),
                _ => Box::new(percentile::Sorted::<f64>::new(self.clone())),
            },
            Self::TopN { greatest, count, by } => match kind {
                FieldType::Integer => Box::new(top_n::TopN::<i64>::new(*greatest, *count, by)),
                FieldType::Unsigned => Box::new(top_n::TopN::<u64>::new(*greatest, *count, by)),
                _ => Box::new(top_n::TopN::<f64>::new(*greatest, *count, by)),
            },
        }
    }
}

/// All rows unchanged, in time order.
pub(crate) fn all() -> Box<dyn Accumulator> {
    Box::new(collect::Collect::default())
}

/// The state of a window, created on first use.
fn state<T: Default + Clone>(states: &mut Vec<T>, window: usize) -> &mut T {
    if states.len() <= window {
        states.resize(window + 1, T::default());
    }
    &mut states[window]
}
