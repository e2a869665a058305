//! Counts the rows that arrive after their windows have been queried for the last time.

use std::time::{Duration, Instant};

use tidewire_query::QueryError;

/// Without a start time, late rows are counted back to this long before the first window.
const HORIZON_NS: i64 = 7 * 86_400_000_000_000;
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two counts, relative to the duration of one.
const PAUSE_FACTOR: u32 = 20;

/// Counts the input rows in a half-open time range.
pub type Count<'a> = dyn Fn(i64, i64) -> Result<u64, QueryError> + 'a;

/// The time range that is closed. Every further row in it is too late.
#[derive(Debug)]
pub struct ClosedRange {
    since: Option<i64>,
    range: Option<(i64, i64)>,
    rows: u64,
    next_count: Instant,
}

impl ClosedRange {
    pub fn new(since: Option<i64>) -> Self {
        Self { since, range: None, rows: 0, next_count: Instant::now() }
    }

    /// Closes the times before `end`. Call it before their last query, so that no row is missed by both.
    pub fn extend(&mut self, end: i64, count: &Count<'_>) -> Result<(), QueryError> {
        let start = self.since.unwrap_or(end.saturating_sub(HORIZON_NS));
        let (start, known) = self.range.unwrap_or((start, start));
        if end > known {
            self.rows += count(known, end)?;
            self.range = Some((start, end));
        }
        Ok(())
    }

    pub fn is_due(&self) -> bool {
        Instant::now() >= self.next_count
    }

    /// The rows that have arrived since the last call. Rows that expire or are deleted meanwhile hide as many.
    pub fn take_late(&mut self, count: &Count<'_>) -> Result<u64, QueryError> {
        let (Some((start, end)), begun) = (self.range, Instant::now()) else { return Ok(0) };
        let rows = count(start, end)?;
        self.next_count = Instant::now() + MIN_INTERVAL.max(begun.elapsed() * PAUSE_FACTOR);
        Ok(rows.saturating_sub(std::mem::replace(&mut self.rows, rows)))
    }
}
