//! The operator that follows each series through time, and adds up its totals in spans.
//!
//! A span is a part of one series' time within one bucket, in which the statement's groups and conditions do not change. What they
//! depend on is the span's context. The rest of the statement then filters, joins and groups spans as it would rows.
//!
//! `merge` interleaves the rows of the range with those around it, `hold` fills each signal forward, `walk` passes the readings to a
//! `track` for each total, and `ledger` divides what these find among the spans.

mod expand;
mod hold;
mod interleaving;
mod ledger;
mod merge;
mod operator;
mod track;
mod walk;

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;

pub(super) use expand::Expand;
pub(crate) use operator::OperatorPlanner;
pub(super) use operator::plan;

use super::measure::Measure;
use crate::source::Diagnostics;

/// The columns of a sweep's inputs: those that identify the series, the time, the arrival, and the value and link of each signal.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    pub series: usize,
    pub signals: usize,
}

impl Layout {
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
        self.series + 2 + 2 * signal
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

/// The total itself, for how long its value was known, and its last reading. All are NULL if nothing is known.
pub(super) fn total_names(index: usize) -> [String; 3] {
    ["amount", "duration", "last reading"].map(|part| format!("{part} {index}"))
}

/// The first input has the rows of the range, and a second one all other readings.
///
/// The expressions refer to held values. They are the contexts, then the value of each total, and then constant times: the start and
/// end of the range, until when the last value holds, and the origin of each grid.
#[derive(Debug)]
pub(super) struct Sweep {
    pub layout: Layout,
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
    pub reports_open_ends: bool,
    pub diagnostics: Arc<Diagnostics>,
}

#[derive(Debug)]
pub(super) struct SweptTotal {
    pub measure: Measure,
    /// A reading of any of these is a reading of its value.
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
