//! Counts the rows that arrive after their windows have been queried for the last time.
//!
//! A continuous query never sees such rows. So the rows of each time range are counted when it
//! closes, and the whole closed range is counted again now and then. Any increase came too late.

use std::ops::Range;
use std::time::{Duration, Instant};

use tidewire_query::QueryError;

/// Without a start time, late rows are counted back to this long before the first window.
const HORIZON_NS: i64 = 7 * 86_400_000_000_000;
/// The shortest pause between two counts of the whole range.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two counts, relative to the duration of one.
const PAUSE_FACTOR: u32 = 20;

/// Counts the input rows in a half-open time range.
pub type CountRows<'a> = dyn Fn(i64, i64) -> Result<u64, QueryError> + 'a;

/// The time range that is closed. Every further row in it is too late.
#[derive(Debug)]
pub struct ClosedRange {
    /// The start time of the query, if the user gave one.
    since: Option<i64>,
    /// This is `None` until the first window closes.
    range: Option<Range<i64>>,
    /// The input rows in the range, as last counted.
    rows: u64,
    next_count: Instant,
}

impl ClosedRange {
    pub fn new(since: Option<i64>) -> Self {
        Self { since, range: None, rows: 0, next_count: Instant::now() }
    }

    /// Closes the times before `end`. Call it before their last query, so that no row is missed by
    /// both.
    pub fn extend(&mut self, end: i64, count: &CountRows<'_>) -> Result<(), QueryError> {
        let first_start = self.since.unwrap_or(end.saturating_sub(HORIZON_NS));
        let closed = self.range.clone().unwrap_or(first_start..first_start);
        if end > closed.end {
            self.rows += count(closed.end, end)?;
            self.range = Some(closed.start..end);
        }
        Ok(())
    }

    /// Whether it is time for [`Self::take_late`].
    pub fn is_due(&self) -> bool {
        Instant::now() >= self.next_count
    }

    /// The rows that have arrived since the last call. Rows that expire or are deleted meanwhile
    /// hide as many.
    pub fn take_late(&mut self, count: &CountRows<'_>) -> Result<u64, QueryError> {
        let Some(range) = &self.range else { return Ok(0) };
        let begun = Instant::now();
        let rows = count(range.start, range.end)?;
        self.next_count = Instant::now() + MIN_INTERVAL.max(begun.elapsed() * PAUSE_FACTOR);

        let late_rows = rows.saturating_sub(self.rows);
        self.rows = rows;
        Ok(late_rows)
    }
}
