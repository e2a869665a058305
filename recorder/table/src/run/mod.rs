//! Sorted runs: the in-memory form of a table's rows.

mod combine;
mod sort;
pub(crate) mod sparse;

use std::ops::{Range, RangeInclusive};

use crate::cells::Cells;

pub use combine::{combine, combine_fields, combine_in_parts, combine_in_slices};
pub(crate) use sort::{SortedRuns, UnsortedRows};

/// Rows sorted by series and time, without duplicates. Those of an event table may share both, and are then in order of arrival.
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
            Ok(at) => within(&self.times, self.spans[at].rows(), times),
            Err(_) => 0..0,
        }
    }

    pub fn column(&self, number: u32) -> Option<&Cells> {
        let at = self.columns.binary_search_by_key(&number, |(number, _)| *number).ok()?;
        Some(&self.columns[at].1)
    }

    pub fn times(&self) -> Option<(i64, i64)> {
        let first = self.spans.iter().map(|span| self.times[span.start as usize]).min()?;
        let last = self.spans.iter().map(|span| self.times[span.end as usize - 1]).max()?;
        Some((first, last))
    }

    /// A copy without the rows of some series (ascending) in a time range.
    pub fn without(&self, series: &[u32], times: &RangeInclusive<i64>) -> Self {
        let (mut spans, mut takes, mut len) = (Vec::new(), Vec::new(), 0);
        for span in &self.spans {
            let removed = match series.binary_search(&span.series) {
                Ok(_) => within(&self.times, span.rows(), times),
                Err(_) => 0..0,
            };
            let start = len;
            let kept = match removed.is_empty() {
                true => [span.start..span.end, 0..0],
                false => [span.start..removed.start as u32, removed.end as u32..span.end],
            };
            for rows in kept.into_iter().filter(|rows| !rows.is_empty()) {
                len += rows.len() as u32;
                takes.push(combine::Take::Rows(0, rows.start, rows.end));
            }
            if len > start {
                spans.push(Span { series: span.series, start, end: len });
            }
        }
        let input = combine::Input { times: &self.times, columns: &self.columns };
        let (times, columns) = combine::assemble(&[input], &takes, &[], len as usize, &[]);
        Self { spans, times, columns }
    }

    /// A copy of some rows. Each span is a part of one of its own, and they ascend.
    pub fn select(&self, parts: &[Span]) -> Self {
        let (mut spans, mut len) = (Vec::<Span>::with_capacity(parts.len()), 0);
        for part in parts {
            let start = len;
            len += part.end - part.start;
            match spans.last_mut().filter(|last| last.series == part.series) {
                Some(last) => last.end = len,
                None => spans.push(Span { series: part.series, start, end: len }),
            }
        }
        let order: Vec<u32> = parts.iter().flat_map(|part| part.start..part.end).collect();
        let times = order.iter().map(|row| self.times[*row as usize]).collect();
        let columns = self.columns.iter().map(|(number, cells)| (*number, cells.gather(&order)));
        let has_values = |cells: &Cells| cells.valid.as_ref().is_none_or(|it| it.contains(&true));
        let columns = columns.filter(|(_, cells)| has_values(cells)).collect();
        Self { spans, times, columns }
    }

    /// How many cells of some rows are not NULL.
    pub(crate) fn value_count(&self, rows: Range<usize>) -> usize {
        self.columns.iter().map(|(_, cells)| cells.value_count(rows.clone())).sum()
    }

    /// Sorts the spans by series, if necessary.
    pub(crate) fn ordered(self) -> Self {
        match self.spans.is_sorted_by(|a, b| a.series < b.series) {
            true => self,
            false => combine(&[&self], &(i64::MIN..=i64::MAX)),
        }
    }

    pub fn bytes(&self) -> usize {
        let cells: usize = self.columns.iter().map(|(_, cells)| cells.bytes()).sum();
        cells + 8 * self.times.len() + size_of::<Span>() * self.spans.len()
    }
}

/// The spans of rows that are grouped by series, given the series of each.
fn spans(series_of_rows: impl Iterator<Item = u32>) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    for (row, series) in (0..).zip(series_of_rows) {
        match spans.last_mut() {
            Some(span) if span.series == series => span.end = row + 1,
            _ => spans.push(Span { series, start: row, end: row + 1 }),
        }
    }
    spans
}

/// The part of `rows` whose times are in a range.
pub fn within(all: &[i64], rows: Range<usize>, times: &RangeInclusive<i64>) -> Range<usize> {
    let own = &all[rows.clone()];
    if own.first().is_none_or(|first| times.contains(first))
        && own.last().is_none_or(|last| times.contains(last))
    {
        return rows;
    }
    let start = rows.start + own.partition_point(|time| time < times.start());
    let end = rows.start + own.partition_point(|time| time <= times.end());
    start..end.max(start)
}
