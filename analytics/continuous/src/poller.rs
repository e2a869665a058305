//! Decides which time range a continuous query reads next, and queries it.
//!
//! A window is *complete* once the data has passed its end, and its rows are then emitted. It stays
//! *open* for the allowed lateness, during which each poll queries it again. After that it is
//! *closed*, and further input rows are only counted as too late.
//!
//! Counters are the exception. What a counter has grown by since a reading is known only with the
//! next one, however long that takes. A reading without a successor is an *open end*, and when the
//! successor comes, the poller goes back to it.
//!
//! Times are event times in ns since the Unix epoch, unless they are an `Instant`.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use tidewire_bus::now_ns;
use tidewire_query::{ContinuousQuery, Engine, OpenEnds, QueryError};
use tidewire_text::duration::saturating_nanos;
use tidewire_text::quote_identifier;

use crate::late::ClosedRange;
use crate::{EmittedRows, Options, Row, StandingError};

pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Slow queries are run less often: the pause is at least this many times as long as the poll.
const PAUSE_FACTOR: u32 = 4;
/// After this long without new rows, the last windows count as complete.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

const SECOND_NS: i64 = 1_000_000_000;
const HOUR_NS: i64 = 3600 * SECOND_NS;
/// Session windows stay open at least this long, so that a session of this length is read whole.
const MAX_SESSION_NS: i64 = HOUR_NS;
/// How far back joins look in other tables.
const JOIN_LOOKBACK_NS: i64 = HOUR_NS;

/// Approximate input rows per query while catching up.
const CATCH_UP_ROWS: u64 = 2_000_000;
/// The time range per query grows and shrinks to keep the size of results between these.
const MIN_RESULT_ROWS: usize = 10_000;
const MAX_RESULT_ROWS: usize = 100_000;

/// The row of the input table with the highest time.
#[derive(Clone, Copy)]
struct NewestRow {
    time: i64,
    first_seen: Instant,
}

/// A continuous query, and how far it has got in its recording.
pub(crate) struct WindowPoller {
    engine: Engine,
    query: ContinuousQuery,
    emitted: EmittedRows,
    closed: ClosedRange,
    /// The start of some window, which tells where the others begin.
    window_start: i64,
    lateness_ns: i64,
    /// Result rows are stored, so those of one time must differ in their keys.
    needs_distinct_keys: bool,
    /// Windows that began before the first row are left out.
    skips_partial_windows: bool,
    /// The next query begins no earlier than this.
    earliest_start: Option<i64>,
    /// Open ends never take the poller back before this time.
    earliest_correction: i64,
    /// The open ends at the last query, or `None` before the first one.
    open_ends: Option<OpenEnds>,
    complete_until: Option<i64>,
    /// How far one query reads beyond the open windows.
    step_ns: i64,
    newest: Option<NewestRow>,
    pause: Duration,
}

impl WindowPoller {
    pub fn new(options: &Options, engine: Engine, query: ContinuousQuery) -> Self {
        let mut lateness_ns = saturating_nanos(options.late);
        let has_sessions = query.pause.is_some();
        if has_sessions {
            lateness_ns = lateness_ns.max(MAX_SESSION_NS);
        }

        let mut poller = Self {
            engine,
            query,
            emitted: EmittedRows::default(),
            closed: ClosedRange::new(options.since),
            window_start: 0,
            lateness_ns,
            needs_distinct_keys: options.output.is_some(),
            skips_partial_windows: options.begins,
            earliest_start: options.since,
            earliest_correction: options.since.unwrap_or(i64::MIN),
            open_ends: None,
            complete_until: None,
            step_ns: HOUR_NS,
            newest: None,
            pause: POLL_INTERVAL,
        };
        if options.since.is_none()
            && !options.begins
            && let Some(output) = &options.output
        {
            poller.earliest_start = poller.resume_time(output);
        }
        poller
    }

    /// Where to continue after the results that an earlier run has stored in the table `output`.
    fn resume_time(&self, output: &str) -> Option<i64> {
        let sql = format!("SELECT max(time) FROM {}", quote_identifier(output));
        // Before the first run, the table does not exist.
        let Ok(Some(last_stored)) = self.query_time(&sql) else { return None };
        // Data for the last stored windows may have come late.
        Some(last_stored.saturating_sub(self.lateness_ns.saturating_add(self.query.size)))
    }

    /// The name of the input table.
    pub fn table(&self) -> &str {
        &self.query.table
    }

    /// Windows before this time are complete.
    pub fn complete_until(&self) -> Option<i64> {
        self.complete_until
    }

    /// How long to wait before the next poll. It is zero while the poller catches up.
    pub fn pause(&self) -> Duration {
        self.pause
    }

    pub fn is_late_count_due(&self) -> bool {
        self.closed.is_due()
    }

    /// The number of input rows that have arrived in closed windows since the last call.
    pub fn take_late_rows(&mut self) -> Result<u64, QueryError> {
        self.closed.take_late(&|start, end| count_rows(&self.engine, &self.query, start, end))
    }

    /// Queries the open and the newly complete windows, and returns the new and changed rows.
    pub fn poll(&mut self) -> Result<Vec<Row>, StandingError> {
        let begun = Instant::now();
        self.pause = POLL_INTERVAL;
        let changed = self.query_next_range();
        if !self.pause.is_zero() {
            self.pause = POLL_INTERVAL.max(PAUSE_FACTOR * begun.elapsed());
        }
        changed
    }

    fn query_next_range(&mut self) -> Result<Vec<Row>, StandingError> {
        self.update_newest()?;
        let Some(newest) = self.newest else { return Ok(Vec::new()) };
        let data_end = self.data_end(newest);
        let start = self.range_start(newest)?;
        let end = self.range_end(start, data_end)?;

        // Windows are closed before their last query, so that each row is either in the results or
        // counted as too late.
        self.close_windows_before(self.oldest_open(end, newest).max(start))?;
        let (mut results, open_ends) =
            self.engine.run_continuous_with_open_ends(&self.query, start, end, JOIN_LOOKBACK_NS)?;

        let oldest_changeable = match open_ends.earliest() {
            Some(time) => time.saturating_sub(self.window_span()).min(start),
            None => start,
        };
        if let Some(earlier_start) = self.update_open_ends(open_ends, start) {
            self.go_back_to(earlier_start);
            return Ok(Vec::new());
        }

        // A window that the range cuts has only a part of its input.
        results.retain(|row| row.time >= start && row.time.saturating_add(self.query.size) <= end);
        if let Some(row) = results.first() {
            self.window_start = row.time;
        }
        self.adapt_step(results.len());

        self.earliest_start = Some(start);
        self.complete_until = Some(end);
        if end < data_end {
            self.pause = Duration::ZERO;
            if results.is_empty() {
                self.skip_to_next_row(end, data_end)?;
            }
        }

        let changed = self.emitted.take(&self.query, results);
        self.emitted.forget(oldest_changeable);
        self.emitted.limit_before(start);
        if self.needs_distinct_keys && has_duplicate_keys(&changed) {
            return Err(StandingError::Same);
        }
        Ok(changed)
    }

    fn update_newest(&mut self) -> Result<(), QueryError> {
        let table = quote_identifier(&self.query.table);
        // A sample whose clock is far ahead must not end all windows before it.
        let soon = timestamp(now_ns().saturating_add(self.lateness_ns.min(HOUR_NS)));
        let only_newer = match self.newest {
            Some(newest) if newest.time > i64::MIN => {
                format!("time > {} AND ", timestamp(newest.time))
            }
            _ => String::new(),
        };

        let sql = format!("SELECT max(time) FROM {table} WHERE {only_newer}time < {soon}");
        if let Some(time) = self.query_time(&sql)? {
            self.newest = Some(NewestRow { time, first_seen: Instant::now() });
        }
        Ok(())
    }

    /// The length of a window, with the pause that ends a session.
    fn window_span(&self) -> i64 {
        self.query.size.saturating_add(self.query.pause.unwrap_or(0))
    }

    /// How long after its start a window closes.
    fn open_span(&self) -> i64 {
        self.lateness_ns.saturating_add(self.window_span())
    }

    /// The time just after the newest row, or one window later if the table is idle.
    fn data_end(&self, newest: NewestRow) -> i64 {
        let is_idle = newest.first_seen.elapsed() >= IDLE_TIMEOUT;
        let beyond = if is_idle { self.window_span() } else { 0 };
        newest.time.saturating_add(beyond).saturating_add(1)
    }

    /// The time from which windows are still open, once those before `complete_until` are complete.
    fn oldest_open(&self, complete_until: i64, newest: NewestRow) -> i64 {
        // Lateness counts from the newest row, also if idle windows were completed beyond it.
        complete_until.min(newest.time.saturating_add(1)).saturating_sub(self.open_span())
    }

    fn range_start(&self, newest: NewestRow) -> Result<i64, QueryError> {
        if let Some(complete_until) = self.complete_until {
            let oldest_open = self.oldest_open(complete_until, newest);
            return Ok(oldest_open.max(self.earliest_start.unwrap_or(i64::MIN)));
        }
        if let Some(start) = self.earliest_start {
            return Ok(start);
        }

        let sql = format!("SELECT min(time) FROM {}", quote_identifier(&self.query.table));
        let first_row = self.query_time(&sql)?.unwrap_or(newest.time);
        if self.skips_partial_windows {
            return Ok(first_row);
        }
        // Rows that are late may still come before the first one.
        Ok(first_row.saturating_sub(self.open_span()))
    }

    /// A long recording is read piece by piece. This shrinks the step until a piece is small
    /// enough.
    fn range_end(&mut self, start: i64, data_end: i64) -> Result<i64, QueryError> {
        loop {
            let end =
                start.saturating_add(self.open_span()).saturating_add(self.step_ns).min(data_end);
            let can_shrink = end < data_end && self.step_ns > SECOND_NS;
            if !can_shrink || count_rows(&self.engine, &self.query, start, end)? <= CATCH_UP_ROWS {
                return Ok(end);
            }
            self.step_ns /= 4;
        }
    }

    fn adapt_step(&mut self, result_rows: usize) {
        if result_rows < MIN_RESULT_ROWS {
            self.step_ns = self.step_ns.saturating_mul(2);
        } else if result_rows >= MAX_RESULT_ROWS {
            self.step_ns = (self.step_ns / 2).max(1);
        }
    }

    /// Closes the windows that begin before `time`.
    fn close_windows_before(&mut self, time: i64) -> Result<(), QueryError> {
        // A query without windows has the size 0, and so no remainder.
        let to_boundary =
            self.window_start.saturating_sub(time).checked_rem_euclid(self.query.size);
        let boundary = time.saturating_add(to_boundary.unwrap_or(0));
        self.closed
            .extend(boundary, &|start, end| count_rows(&self.engine, &self.query, start, end))
    }

    /// Takes the open ends of a query that began at `start`. Returns the time to go back to, if a
    /// new reading has changed windows before that.
    fn update_open_ends(&mut self, open_ends: OpenEnds, start: i64) -> Option<i64> {
        if self.skips_partial_windows && self.open_ends.is_none() {
            self.earliest_correction = start;
        }
        let changed_since = match &self.open_ends {
            Some(earlier) => open_ends.earliest_closed_since(earlier),
            // After a restart, any of the readings may be new.
            None => open_ends.reach(),
        };
        self.open_ends = Some(open_ends);

        let earlier_start =
            changed_since?.saturating_sub(self.query.size).max(self.earliest_correction);
        (earlier_start < start).then_some(earlier_start)
    }

    fn go_back_to(&mut self, start: i64) {
        // The queries from there on will find the open ends again.
        self.open_ends = Some(OpenEnds::default());
        self.earliest_start = Some(start);
        self.complete_until = None;
        self.pause = Duration::ZERO;
    }

    /// Jumps to the window of the first row at or after `time`. There may be years without a row.
    fn skip_to_next_row(&mut self, time: i64, data_end: i64) -> Result<(), QueryError> {
        let table = quote_identifier(&self.query.table);
        let sql = format!("SELECT min(time) FROM {table} WHERE time >= {}", timestamp(time));
        let next_row = self.query_time(&sql)?.unwrap_or(time);
        self.complete_until =
            Some(next_row.saturating_sub(self.window_span()).clamp(time, data_end));
        Ok(())
    }

    /// Runs a statement that returns one timestamp.
    fn query_time(&self, sql: &str) -> Result<Option<i64>, QueryError> {
        let sql = format!("SELECT CAST(t AS BIGINT) AS t FROM ({sql}) AS own(t)");
        Ok(self.engine.sql_blocking(&sql)?.value(0, "t").and_then(|time| time.as_i64()))
    }
}

/// Whether two rows of one window have the same keys.
fn has_duplicate_keys(rows: &[Row]) -> bool {
    let distinct: HashSet<_> =
        rows.iter().map(|row| (row.time, format!("{:?}", row.keys))).collect();
    distinct.len() < rows.len()
}

/// The input rows in a half-open time range.
fn count_rows(
    engine: &Engine,
    query: &ContinuousQuery,
    start: i64,
    end: i64,
) -> Result<u64, QueryError> {
    let table = quote_identifier(&query.table);
    let start = timestamp(start);
    let end = timestamp(end);
    let sql = format!("SELECT count(*) AS n FROM {table} WHERE time >= {start} AND time < {end}");
    Ok(engine.sql_blocking(&sql)?.value(0, "n").and_then(|rows| rows.as_u64()).unwrap_or(0))
}

/// Formats a time as a SQL expression.
fn timestamp(ns: i64) -> String {
    format!("to_timestamp_nanos({ns})")
}
