//! Reads series from their first or last row inwards, and only as far as a consumer needs.
//!
//! This serves queries such as "the last value of each machine". The search reads a short *window*
//! of time at one end, drops the series of which the consumer has enough, and goes on with ever
//! longer windows for the others.

use std::ops::RangeInclusive;

use datafusion::common::Result;

use crate::source::{BatchScan, BatchSink, Partition};

/// The first window has about this many rows of a series for each one that is needed, so that most
/// series need no second one.
const FIRST_WINDOW_ROWS: u64 = 16;

/// Each window reaches this many times as far from the end as the one before. A sparse series thus
/// takes few reads, and little is read in vain.
const WINDOW_GROWTH: i128 = 4;

/// An end of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SeriesEnd {
    First,
    Last,
}

impl SeriesEnd {
    /// The end at which an order by time begins.
    pub fn at_start_of_order(is_descending: bool) -> Self {
        if is_descending { Self::Last } else { Self::First }
    }
}

/// A consumer that needs only some rows at one end of each series.
pub(super) trait EndSink: BatchSink {
    /// Whether the rows so far include all that it needs of a series.
    fn has_enough(&self, series: u32) -> bool;
}

/// The time ranges in which a partition is searched, from one of its ends.
pub(super) struct EndSearch<'a> {
    scan: &'a dyn BatchScan,
    partition: &'a Partition,
    /// The first and last time that is known to have rows.
    first: i128,
    last: i128,
    /// The length of the first window in nanoseconds.
    first_window: i128,
}

impl<'a> EndSearch<'a> {
    /// Plans a search for `rows` rows of each series. `None` if the series are so short that it
    /// would read all rows anyway.
    pub fn new(scan: &'a dyn BatchScan, partition: &'a Partition, rows: u64) -> Option<Self> {
        let blocks = scan.estimate();
        let first = i128::from(blocks.iter().map(|(first, ..)| *first).min()?);
        let last = i128::from(blocks.iter().map(|(_, last, _)| *last).max()?);
        let all_rows: u64 = blocks.iter().map(|(.., rows)| rows).sum();
        let window_rows =
            rows.saturating_mul(FIRST_WINDOW_ROWS).saturating_mul(scan.series().len() as u64);
        if window_rows >= all_rows {
            return None;
        }

        // The estimate takes the rows to be spread evenly over time and series.
        let share = window_rows as f64 / all_rows as f64;
        Some(Self {
            scan,
            partition,
            first: first.max((*partition.times.start()).into()),
            last: last.min((*partition.times.end()).into()),
            first_window: ((last - first) as f64 * share) as i128 + 1,
        })
    }

    /// Reads each series from one end until the sink has enough of it. Rows of equal time are
    /// always read together.
    pub fn read(&self, side: SeriesEnd, columns: &[usize], sink: &mut impl EndSink) -> Result<()> {
        let mut rest = self.partition.clone();
        let mut length = self.first_window;
        while !rest.series.is_empty() && !sink.is_closed() {
            let Some((window, remaining)) = self.split(&rest.times, side, length) else {
                return self.scan.read(&rest, columns, sink);
            };
            rest.times = window;
            self.scan.read(&rest, columns, sink)?;
            rest.times = remaining;
            rest.series.retain(|series| !sink.has_enough(*series));
            length *= WINDOW_GROWTH;
        }
        Ok(())
    }

    /// The part of `times` that is within `length` of an end, and the other part. `None` if the
    /// other part has no rows.
    fn split(
        &self,
        times: &RangeInclusive<i64>,
        side: SeriesEnd,
        length: i128,
    ) -> Option<(RangeInclusive<i64>, RangeInclusive<i64>)> {
        if length > self.last - self.first {
            return None;
        }
        let (start, end) = times.clone().into_inner();
        Some(match side {
            SeriesEnd::First => {
                let border = (self.first + length) as i64;
                (start..=border - 1, border..=end)
            }
            SeriesEnd::Last => {
                let border = (self.last - length) as i64;
                (border + 1..=end, start..=border)
            }
        })
    }
}

/// Counts the rows that a consumer has found of each series in a partition, by series number.
pub(super) struct SeriesCounts(Vec<u64>);

impl SeriesCounts {
    pub fn new(partition: &Partition) -> Self {
        let highest = partition.series.iter().max();
        Self(vec![0; highest.map_or(0, |series| *series as usize + 1)])
    }

    /// A damaged file may have series that the partition does not list. They are not counted.
    pub fn add(&mut self, series: u32, count: u64) {
        if let Some(total) = self.0.get_mut(series as usize) {
            *total += count;
        }
    }

    pub fn get(&self, series: u32) -> u64 {
        self.0[series as usize]
    }
}
