//! Sorted runs: the in-memory form of a table's rows.
//!
//! A [`Run`] stores its rows by column. The rows of each series are consecutive, and a [`Span`]
//! says where they are. Series and columns are named by the numbers that their table gives them.

mod combine;
mod copy;
mod sort;
pub(crate) mod sparse;

use std::ops::{Range, RangeInclusive};

use self::copy::CopyPlan;
use crate::cells::Cells;

pub use combine::{combine, combine_fields, combine_in_parts, combine_in_slices};
pub(crate) use sort::{SortedRuns, UnsortedRows};

pub(crate) const ALL_TIMES: RangeInclusive<i64> = i64::MIN..=i64::MAX;

/// Rows sorted by series and time, without duplicates. Those of an event table may share both, and
/// are then in order of arrival.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Run {
    /// The rows of each series, ascending by series.
    pub spans: Vec<Span>,
    /// Nanoseconds since 1970, ascending within a series.
    pub times: Vec<i64>,
    /// Columns by number, ascending. A missing column is all NULL.
    pub columns: Vec<(u32, Cells)>,
}

/// The rows of one series in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    pub series: u32,
    pub start: u32,
    /// The row after its last one.
    pub end: u32,
}

impl Span {
    pub fn rows(&self) -> Range<usize> {
        self.start as usize..self.end as usize
    }
}

impl Run {
    pub fn len(&self) -> usize {
        self.times.len()
    }

    pub fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    /// The rows of a series in a range of time.
    pub fn rows(&self, series: u32, times: &RangeInclusive<i64>) -> Range<usize> {
        match self.spans.binary_search_by_key(&series, |span| span.series) {
            Ok(index) => within(&self.times, self.spans[index].rows(), times),
            Err(_) => 0..0,
        }
    }

    pub fn column(&self, number: u32) -> Option<&Cells> {
        let index = self.columns.binary_search_by_key(&number, |(number, _)| *number).ok()?;
        Some(&self.columns[index].1)
    }

    /// The earliest and the latest time, if there are rows.
    pub fn times(&self) -> Option<(i64, i64)> {
        let first = self.spans.iter().map(|span| self.times[span.start as usize]).min()?;
        let last = self.spans.iter().map(|span| self.times[span.end as usize - 1]).max()?;
        Some((first, last))
    }

    /// A copy without the rows of some series (ascending) in a time range.
    pub fn without(&self, series: &[u32], times: &RangeInclusive<i64>) -> Self {
        // This run is the only input of the plan.
        const INPUT: u32 = 0;
        let mut plan = CopyPlan::default();
        let mut spans = Vec::new();
        for span in &self.spans {
            let is_selected = series.binary_search(&span.series).is_ok();
            let removed = if is_selected { within(&self.times, span.rows(), times) } else { 0..0 };

            let start = plan.row_count();
            if removed.is_empty() {
                plan.copy_rows(INPUT, span.start..span.end);
            } else {
                plan.copy_rows(INPUT, span.start..removed.start as u32);
                plan.copy_rows(INPUT, removed.end as u32..span.end);
            }
            if plan.row_count() > start {
                spans.push(Span { series: span.series, start, end: plan.row_count() });
            }
        }
        plan.apply(&[self], spans, &[])
    }

    /// A copy of some rows, without the columns that are all NULL in them. The `selected` spans
    /// must ascend, and each must lie within a span of this run.
    pub fn select(&self, selected: &[Span]) -> Self {
        let mut spans = Vec::with_capacity(selected.len());
        let mut end = 0;
        for span in selected {
            let start = end;
            end += span.end - span.start;
            push_span(&mut spans, Span { series: span.series, start, end });
        }

        let rows: Vec<u32> = selected.iter().flat_map(|span| span.start..span.end).collect();
        let times = rows.iter().map(|row| self.times[*row as usize]).collect();
        let mut columns = Vec::new();
        for (number, cells) in &self.columns {
            let cells = cells.gather(&rows);
            let has_values = cells.valid.as_ref().is_none_or(|valid| valid.contains(&true));
            if has_values {
                columns.push((*number, cells));
            }
        }
        Self { spans, times, columns }
    }

    /// How many cells of some rows are not NULL.
    pub(crate) fn value_count(&self, rows: Range<usize>) -> usize {
        self.columns.iter().map(|(_, cells)| cells.value_count(rows.clone())).sum()
    }

    /// Sorts the rows by series number, if the run was built with its series in another order.
    pub(crate) fn ordered(self) -> Self {
        let is_ordered = self.spans.is_sorted_by(|a, b| a.series < b.series);
        if is_ordered { self } else { combine(&[&self], &ALL_TIMES) }
    }

    /// The size of the rows in memory.
    pub fn bytes(&self) -> usize {
        let cells: usize = self.columns.iter().map(|(_, cells)| cells.bytes()).sum();
        cells + size_of::<i64>() * self.times.len() + size_of::<Span>() * self.spans.len()
    }
}

/// The spans of rows that are grouped by series, given the series of each.
fn spans(series_of_rows: impl Iterator<Item = u32>) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    for (row, series) in (0..).zip(series_of_rows) {
        push_span(&mut spans, Span { series, start: row, end: row + 1 });
    }
    spans
}

/// Appends the span of the next rows, or extends the last span if that has the same series.
#[inline]
pub(crate) fn push_span(spans: &mut Vec<Span>, next: Span) {
    match spans.last_mut() {
        Some(last) if last.series == next.series => last.end = next.end,
        _ => spans.push(next),
    }
}

/// The earliest and the latest time of several such pairs.
pub(crate) fn enclosing_times(ranges: impl Iterator<Item = (i64, i64)>) -> Option<(i64, i64)> {
    ranges.reduce(|(min, max), (first, last)| (min.min(first), max.max(last)))
}

/// Narrows `rows` to those whose times are in `wanted`. `times` must ascend within `rows`.
pub fn within(times: &[i64], rows: Range<usize>, wanted: &RangeInclusive<i64>) -> Range<usize> {
    let times = &times[rows.clone()];
    let are_all_wanted = times.first().is_none_or(|first| wanted.contains(first))
        && times.last().is_none_or(|last| wanted.contains(last));
    if are_all_wanted {
        return rows;
    }

    let start = rows.start + times.partition_point(|time| time < wanted.start());
    let end = rows.start + times.partition_point(|time| time <= wanted.end());
    start..end.max(start)
}
