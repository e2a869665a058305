//! The sweep: the operator that follows each series through time, and adds up its totals
//! (`integral`, `increase`, …) in spans.
//!
//! - A *signal* is a value that changes within a series, usually a field. It holds from one
//!   *reading* to the next. A reading's *arrival* breaks ties in time, and its *link* says what a
//!   rollup has left out after it.
//! - A *context* is an expression on signals and tags that the statement groups or filters by.
//! - A *span* is a part of one series' time within one bucket, in which no context changes. The
//!   rest of the statement filters, joins and groups spans as it would rows.
//!
//! `stream` drives the work: `merge` interleaves the rows of the range with those around it, `hold`
//! fills each signal forward, `walk` passes the readings to a `track` for each total, and `ledger`
//! divides what these find among the spans. `interleaving`, `succession` and `turns` check whether
//! the rows fit the planner's idea of a series. This file has what the planner tells them.

mod expand;
mod hold;
mod interleaving;
mod ledger;
mod merge;
mod operator;
mod stream;
mod succession;
mod track;
mod turns;
mod walk;

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;

pub(super) use expand::ExpandReadings;
pub(crate) use operator::OperatorPlanner;
pub(super) use operator::plan;
pub(super) use turns::TurnWatch;

use super::measure::Measure;
use crate::source::Diagnostics;

/// The positions of the columns in a sweep's inputs:
///
/// ```text
/// series 0, series 1, …, time, arrival, value 0, link 0, value 1, link 1, …
/// ```
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadingLayout {
    /// The number of columns that identify a series.
    pub series: usize,
    /// The number of signals, each of which has a value and a link.
    pub signals: usize,
}

impl ReadingLayout {
    pub fn series(self) -> Range<usize> {
        0..self.series
    }

    pub fn time(self) -> usize {
        self.series
    }

    pub fn arrival(self) -> usize {
        self.series + 1
    }

    pub fn value(self, signal: usize) -> usize {
        self.arrival() + 1 + 2 * signal
    }

    pub fn link(self, signal: usize) -> usize {
        self.value(signal) + 1
    }

    pub fn names(self) -> Vec<String> {
        let mut names: Vec<String> = self.series().map(series_name).collect();
        names.extend(["reading time".to_owned(), "reading arrival".to_owned()]);
        for signal in 0..self.signals {
            names.extend([signal_name(signal), format!("link {signal}")]);
        }
        names
    }
}

pub(super) fn series_name(index: usize) -> String {
    format!("series {index}")
}

pub(super) fn signal_name(index: usize) -> String {
    format!("signal {index}")
}

/// A sweep's result has this column, then the contexts, and then the columns of each total.
pub(super) const SPAN_TIME: &str = "span time";

pub(super) fn context_name(index: usize) -> String {
    format!("context {index}")
}

/// The names of a total's columns: the total itself, for how long its value was known, and its last
/// reading. All are NULL if nothing is known.
pub(super) fn total_names(index: usize) -> [String; 3] {
    ["amount", "duration", "last reading"].map(|part| format!("{part} {index}"))
}

/// Describes a sweep. Its first input has the rows of the range, and a second one all other
/// readings.
///
/// The expressions of its plan node refer to held values. They are the contexts, then the value of
/// each total, and then constant times: the start and end of the range, until when the last value
/// holds, and the origin of each grid.
#[derive(Debug)]
pub(super) struct Sweep {
    pub layout: ReadingLayout,
    /// This is set if the sweep's series are machines, each of which may have several stored series.
    pub sources: Option<SourceColumns>,
    /// This is set if the user should hear of series that take turns.
    pub turns: Option<TurnWatch>,
    /// Whether the rows of the range have arrival numbers. Otherwise that column is constant.
    pub has_arrivals: bool,
    /// For each context, the signals that it depends on.
    pub contexts: Vec<Vec<usize>>,
    pub totals: Vec<SweptTotal>,
    pub grids: Vec<Grid>,
    /// Each row begins a span, since the statement uses the time in a way that no grid describes.
    pub cuts_at_rows: bool,
    /// Whether rows at the very start and end belong to the range.
    pub includes_start: bool,
    pub includes_end: bool,
    /// If a field in the context might name the source of each row, this tells the user so.
    pub note_if_interleaved: Option<String>,
    /// Whether to report from when on a future reading would change a total. Continuous queries use
    /// this to evaluate that time again.
    pub reports_open_ends: bool,
    pub diagnostics: Arc<Diagnostics>,
}

/// The columns after those of the layout, which identify the stored series that a row is from.
#[derive(Debug)]
pub(super) struct SourceColumns {
    pub positions: Range<usize>,
    /// How often an earlier source may come back before the sources count as separate machines.
    /// `None` if the table has declared its machines.
    pub max_returns: Option<usize>,
}

#[derive(Debug)]
pub(super) struct SweptTotal {
    pub measure: Measure,
    /// The signals in the total's value. A reading of any of them is a reading of that value.
    pub signals: Vec<usize>,
    /// Whether the summaries in a rollup give its exact result.
    pub trusts_summaries: bool,
}

/// Buckets at whose borders spans end.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Grid {
    pub stride: ScalarValue,
    /// The type of its times, which has their zone.
    pub time_type: DataType,
}
