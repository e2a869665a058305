//! The polling loop of a continuous query.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use serde_json::Value;
use tidewire_bus::{Participant, Writer, now_ns};
use tidewire_qos::Qos;
use tidewire_query::{ContinuousQuery, Engine, OpenEnds, QueryError};
use tidewire_store::StoreError;
use tidewire_text::duration::saturating_nanos;
use tidewire_text::quote_identifier;
use tidewire_types::line::{self, Cell, Scalar, write_tags};

use crate::StandingError;
use crate::emitted::{EmittedRows, Row};
use crate::late::ClosedRange;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

const WARN_INTERVAL: Duration = Duration::from_secs(60);
/// After this long without new rows, the last windows count as complete.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The longest session, and how far back joins look in other tables.
const HOUR: i64 = 3_600_000_000_000;

const SECOND: i64 = 1_000_000_000;

/// Approximate input rows per query while catching up.
const CATCH_UP_ROWS: u64 = 2_000_000;

/// The time range per query grows while results have fewer rows than the first, and shrinks when
/// they have more than the second.
const MIN_RESULT_ROWS: usize = 10_000;
const MAX_RESULT_ROWS: usize = 100_000;

/// A continuous query and its input and output.
#[derive(Clone, Debug)]
pub struct Options {
    pub sql: String,
    /// Folder of the recording. Another process writes it, and may begin later.
    pub dir: PathBuf,
    /// Topic for the result rows, each as a line: a recorder stores them in a table of that name.
    pub output: Option<String>,
    /// Allowed lateness: how late a row may arrive and still change the result.
    pub late: Duration,
    /// The recording begins in the middle: windows that began before it are left out.
    pub begins: bool,
    /// Only windows from this time on, ns since the Unix epoch. `None`: resume after the rows that
    /// the recording has of `output`, else from its beginning.
    pub since: Option<i64>,
}

/// Counters that can be read while the query runs.
#[derive(Debug)]
pub struct Stats {
    /// The recording has the queried tables.
    pub ready: AtomicBool,
    /// Rows emitted.
    pub rows: AtomicU64,
    /// Rows emitted again with other values, because of late data.
    pub again: AtomicU64,
    /// Rows that the bus refused.
    pub refused: AtomicU64,
    /// Windows before this time are complete, ns since the Unix epoch.
    pub until: AtomicI64,
    /// What it waits for.
    pub waits: Mutex<String>,
}

impl Default for Stats {
    fn default() -> Self {
        let (rows, again, refused) = Default::default();
        Self {
            ready: AtomicBool::default(),
            rows,
            again,
            refused,
            until: AtomicI64::new(i64::MIN),
            waits: Mutex::default(),
        }
    }
}

/// Runs the query until `stop` is set. Calls `emit` for each new or updated row.
///
/// # Errors
/// The statement is invalid, or cannot run continuously. If the recording or a table does not exist
/// yet, or a group of its cluster is unavailable, it waits.
pub fn run(
    options: &Options,
    participant: Option<&Participant>,
    stop: &AtomicBool,
    stats: &Stats,
    emit: impl FnMut(&Row),
) -> Result<(), StandingError> {
    run_counting(options, participant, stop, stats, &AtomicU64::default(), emit)
}

/// As [`run`], and counts in `too_late` the input rows that arrive after the allowed lateness.
///
/// # Errors
/// As [`run`].
pub fn run_counting(
    options: &Options,
    participant: Option<&Participant>,
    stop: &AtomicBool,
    stats: &Stats,
    too_late: &AtomicU64,
    mut emit: impl FnMut(&Row),
) -> Result<(), StandingError> {
    let writer = match (participant, &options.output) {
        (Some(participant), Some(topic)) => {
            Some(participant.writer::<line::Row>(topic, &Qos::event())?)
        }
        _ => None,
    };
    let Some((engine, standing)) = open(options, stop, stats)? else { return Ok(()) };
    stats.ready.store(true, Relaxed);
    let mut runner = Runner::new(options, engine, standing)?;
    let mut is_waiting = false;
    while !stop.load(Relaxed) {
        let was_waiting = std::mem::take(&mut is_waiting);
        let mut new = match runner.poll() {
            Err(StandingError::Query(error)) if is_unavailable(&error) => {
                if !was_waiting {
                    tracing::warn!("the continuous query waits: {error}");
                }
                is_waiting = true;
                Vec::new()
            }
            new => new?,
        };
        if let Some(until) = runner.done {
            stats.until.store(until, Relaxed);
        }
        new.sort_by_key(|row| row.time);
        for row in &new {
            emit(row);
            stats.rows.fetch_add(1, Relaxed);
            stats.again.fetch_add(u64::from(row.again), Relaxed);
            if let Some(writer) = &writer
                && let Err(error) = publish(writer, row)
            {
                stats.refused.fetch_add(1, Relaxed);
                tracing::warn!(%error, "a row was not published");
            }
        }
        let until = Instant::now() + runner.pause;
        while !stop.load(Relaxed) && Instant::now() < until {
            std::thread::sleep(POLL_INTERVAL.min(runner.pause));
        }
        if runner.closed.is_due() {
            runner.count_late(too_late)?;
        }
    }
    runner.count_late(too_late)
}

fn is_unavailable(error: &QueryError) -> bool {
    matches!(error, QueryError::Store { source: StoreError::GroupUnavailable { .. }, .. })
}

/// Waits for the recording and the queried tables.
fn open(
    options: &Options,
    stop: &AtomicBool,
    stats: &Stats,
) -> Result<Option<(Engine, ContinuousQuery)>, StandingError> {
    let mut engine = None;
    while !stop.load(Relaxed) {
        let opened = match engine.take() {
            Some(engine) => Ok(engine),
            None => Engine::open(&options.dir),
        };
        match opened {
            Ok(opened) => match opened.continuous(&options.sql) {
                Ok(standing) => return Ok(Some((opened, standing))),
                Err(error)
                    if matches!(error, QueryError::UnknownTable { .. })
                        || is_unavailable(&error) =>
                {
                    *stats.waits.lock().unwrap_or_else(PoisonError::into_inner) = error.to_string();
                    engine = Some(opened);
                }
                Err(error) => return Err(error.into()),
            },
            Err(error) => {
                *stats.waits.lock().unwrap_or_else(PoisonError::into_inner) = error.to_string()
            }
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(None)
}

struct Runner {
    engine: Engine,
    standing: ContinuousQuery,
    emitted: EmittedRows,
    closed: ClosedRange,
    /// The start of some window, which tells where the others begin.
    window_start: i64,
    /// When late rows were last logged.
    warned: Option<Instant>,
    late: i64,
    /// Result rows are stored, so those of one time must differ in their keys.
    is_kept: bool,
    /// Windows that began before the first row are left out.
    begins: bool,
    /// The next query begins no earlier than this.
    from: Option<i64>,
    /// Totals are not corrected before this time.
    floor: i64,
    /// The readings that had no successor at the last query. `None` before the first one.
    open_ends: Option<OpenEnds>,
    /// Windows before this time are complete.
    done: Option<i64>,
    /// The time range that one query reads.
    step: i64,
    /// The newest timestamp in the data, and when it was first seen.
    newest: Option<(i64, Instant)>,
    /// How long to wait before the next query.
    pause: Duration,
}

impl Runner {
    fn new(
        options: &Options,
        engine: Engine,
        standing: ContinuousQuery,
    ) -> Result<Self, StandingError> {
        let late = saturating_nanos(options.late);
        let late = if standing.pause.is_some() { late.max(HOUR) } else { late };
        let mut own = Self {
            engine,
            standing,
            emitted: EmittedRows::default(),
            closed: ClosedRange::new(options.since),
            window_start: 0,
            warned: None,
            late,
            is_kept: options.output.is_some(),
            begins: options.begins,
            from: options.since,
            floor: options.since.unwrap_or(i64::MIN),
            open_ends: None,
            done: None,
            step: HOUR,
            newest: None,
            pause: POLL_INTERVAL,
        };
        if let (None, Some(output), false) = (own.from, &options.output, options.begins) {
            // Resume a little before the last stored row: data may have come late.
            let last =
                own.query_time(&format!("SELECT max(time) FROM {}", quote_identifier(output)));
            let before = own.late.saturating_add(own.standing.size);
            own.from = last.unwrap_or_default().map(|last| last.saturating_sub(before));
        }
        Ok(own)
    }

    /// Runs a statement that returns one timestamp.
    fn query_time(&self, sql: &str) -> Result<Option<i64>, QueryError> {
        let sql = format!("SELECT CAST(t AS BIGINT) AS t FROM ({sql}) AS own(t)");
        Ok(self.engine.sql_blocking(&sql)?.value(0, "t").and_then(|time| time.as_i64()))
    }

    fn count_late(&mut self, total: &AtomicU64) -> Result<(), StandingError> {
        let count = |start, end| count_rows(&self.engine, &self.standing, start, end);
        let late = match self.closed.take_late(&count) {
            Err(error) if is_unavailable(&error) => 0,
            late => late?,
        };
        let rows = total.fetch_add(late, Relaxed) + late;
        if late > 0 && self.warned.is_none_or(|at| at.elapsed() >= WARN_INTERVAL) {
            self.warned = Some(Instant::now());
            let table = &self.standing.table;
            tracing::warn!(
                table,
                rows,
                "rows came too late, and are not in the results: raise --late"
            );
        }
        Ok(())
    }

    /// The start of the first window that begins at or after a time.
    fn next_window(&self, time: i64) -> i64 {
        let ahead = self.window_start.saturating_sub(time).checked_rem_euclid(self.standing.size);
        time.saturating_add(ahead.unwrap_or(0))
    }

    /// Queries the windows that are complete now.
    fn poll(&mut self) -> Result<Vec<Row>, StandingError> {
        let begun = Instant::now();
        let new = self.query_windows();
        // Slow queries are run less often.
        self.pause =
            if self.pause.is_zero() { self.pause } else { POLL_INTERVAL.max(4 * begun.elapsed()) };
        new
    }

    /// What a counter has grown by since a reading is known only with the next one, however long that takes. Returns the time to go
    /// back to, if such a reading has changed windows before `first`.
    fn reopen(&mut self, open_ends: OpenEnds, first: i64) -> Option<i64> {
        if self.begins && self.open_ends.is_none() {
            self.floor = first;
        }
        let changed = match &self.open_ends {
            Some(earlier) => open_ends.earliest_closed_since(earlier),
            // After a restart, any of the readings may be new.
            None => open_ends.reach(),
        };
        let start = changed.map(|time| time.saturating_sub(self.standing.size).max(self.floor));
        let start = start.filter(|start| *start < first);
        // The queries from there on will find the open ends again.
        self.open_ends = Some(if start.is_some() { OpenEnds::default() } else { open_ends });
        start
    }

    fn query_windows(&mut self) -> Result<Vec<Row>, StandingError> {
        self.pause = POLL_INTERVAL;
        let table = quote_identifier(&self.standing.table);
        // A sample whose clock is far ahead must not end all windows before it.
        let soon = literal(now_ns().saturating_add(self.late.min(HOUR)));
        let after = self.newest.map_or(i64::MIN, |(newest, _)| newest);
        let after = if after == i64::MIN {
            String::new()
        } else {
            format!("time > {} AND ", literal(after))
        };
        if let Some(newest) =
            self.query_time(&format!("SELECT max(time) FROM {table} WHERE {after}time < {soon}"))?
        {
            self.newest = Some((newest, Instant::now()));
        }
        let Some((newest, since)) = self.newest else { return Ok(Vec::new()) };
        let window = self.standing.size.saturating_add(self.standing.pause.unwrap_or(0));
        let is_idle = since.elapsed() >= IDLE_TIMEOUT;
        let end = newest.saturating_add(if is_idle { window } else { 0 }).saturating_add(1);
        let before = self.late.saturating_add(window);
        // Lateness counts from the newest row, also if idle windows were closed beyond it.
        let oldest_open = |done: i64| done.min(newest.saturating_add(1)).saturating_sub(before);
        let first = match (self.done, self.from) {
            (Some(done), from) => oldest_open(done).max(from.unwrap_or(i64::MIN)),
            (None, Some(from)) => from,
            (None, None) => {
                let first =
                    self.query_time(&format!("SELECT min(time) FROM {table}"))?.unwrap_or(newest);
                // Rows that are late may still come before the first one.
                if self.begins { first } else { first.saturating_sub(before) }
            }
        };
        // A long recording is read piece by piece.
        let mut until = end.min(first.saturating_add(before).saturating_add(self.step));
        while until < end && self.step > SECOND {
            if count_rows(&self.engine, &self.standing, first, until)? <= CATCH_UP_ROWS {
                break;
            }
            self.step /= 4;
            until = end.min(first.saturating_add(before).saturating_add(self.step));
        }
        let closed = self.next_window(oldest_open(until).max(first));
        let count = |start, end| count_rows(&self.engine, &self.standing, start, end);
        self.closed.extend(closed, &count)?;
        let (mut found, open_ends) =
            self.engine.run_continuous_with_open_ends(&self.standing, first, until, HOUR)?;
        let oldest_open_end =
            open_ends.earliest().map_or(first, |time| time.saturating_sub(window));
        if let Some(start) = self.reopen(open_ends, first) {
            self.from = Some(start);
            self.done = None;
            self.pause = Duration::ZERO;
            return Ok(Vec::new());
        }
        found.retain(|row| {
            row.time >= first && row.time.saturating_add(self.standing.size) <= until
        });
        self.window_start = found.first().map_or(self.window_start, |row| row.time);
        self.step = match found.len() {
            ..MIN_RESULT_ROWS => self.step.saturating_mul(2),
            MIN_RESULT_ROWS..MAX_RESULT_ROWS => self.step,
            _ => (self.step / 2).max(1),
        };
        (self.from, self.done) = (Some(first), Some(until));
        if until < end {
            self.pause = Duration::ZERO;
            if found.is_empty() {
                // There may be years without a row.
                let next =
                    format!("SELECT min(time) FROM {table} WHERE time >= {}", literal(until));
                let next = self.query_time(&next)?.unwrap_or(until).saturating_sub(window);
                self.done = Some(next.clamp(until, end));
            }
        }
        let new = self.emitted.take(&self.standing, found);
        self.emitted.forget(first.min(oldest_open_end));
        self.emitted.limit_before(first);
        let mut seen = HashSet::new();
        let is_new = |row: &Row| seen.insert((row.time, format!("{:?}", row.keys)));
        if self.is_kept && !new.iter().all(is_new) {
            return Err(StandingError::Same);
        }
        Ok(new)
    }
}

/// The input rows in a half-open time range.
fn count_rows(
    engine: &Engine,
    query: &ContinuousQuery,
    start: i64,
    end: i64,
) -> Result<u64, QueryError> {
    let (table, start, end) = (quote_identifier(&query.table), literal(start), literal(end));
    let sql = format!("SELECT count(*) AS n FROM {table} WHERE time >= {start} AND time < {end}");
    Ok(engine.sql_blocking(&sql)?.value(0, "n").and_then(|rows| rows.as_u64()).unwrap_or(0))
}

/// Formats a SQL timestamp literal.
fn literal(ns: i64) -> String {
    format!("to_timestamp_nanos({ns})")
}

/// Publishes a row as a line, with its keys as tags.
fn publish(writer: &Writer<line::Row>, row: &Row) -> Result<(), String> {
    let text = |value: &Value| match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone()).filter(|text| !text.is_empty()),
        other => Some(other.to_string()),
    };
    let tags = row.keys.iter().filter_map(|(name, value)| Some((name.as_str(), text(value)?)));
    let mut tags: Vec<(&str, String)> = tags.collect();
    tags.sort_unstable();
    let point = tags.iter().find(|(name, _)| *name == "point");
    let point = point.map(|(_, point)| point.clone()).unwrap_or_default();
    let others = tags.iter().filter(|(name, _)| *name != "point");
    let tags = write_tags(others.map(|(name, value)| (*name, value.as_str())));
    let tags = tags.map_err(|error| error.to_string())?;
    let fields = row.values.iter().filter_map(|(name, value)| {
        let value = match value {
            Value::Null => return None,
            Value::Bool(flag) => Scalar::Flag(*flag),
            Value::Number(number) => match (number.as_i64(), number.as_u64()) {
                (Some(number), _) => Scalar::Integer(number),
                (None, Some(number)) => Scalar::UnsignedInteger(number),
                (None, None) => Scalar::Number(number.as_f64().unwrap_or(f64::NAN)),
            },
            other => Scalar::Text(text(other)?),
        };
        Some(Cell { name: name.clone(), value })
    });
    let mut fields: Vec<Cell> = fields.collect();
    if fields.is_empty() {
        // A row of a table needs at least one field.
        fields.push(Cell { name: "rows".into(), value: Scalar::Integer(1) });
    }
    let line = line::Row { point, tags, fields };
    writer.write_at(&line, row.time).map_err(|error| error.to_string())
}

/// The time that lies `since` in the past, in ns since the Unix epoch.
pub fn ago(since: Duration) -> i64 {
    now_ns().saturating_sub(saturating_nanos(since))
}
