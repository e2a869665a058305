//! The main loop of a continuous query.
//!
//! It waits for the recording and its tables, and then polls until it is stopped. The poller
//! decides which windows are due. This file hands their rows to the caller and to the bus, and
//! keeps the counters that show how the query is doing.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, Writer, now_ns};
use tidewire_cluster::SHARDS;
use tidewire_qos::Qos;
use tidewire_query::{ContinuousQuery, Engine, EngineOptions, QueryError};
use tidewire_store::StoreError;
use tidewire_text::duration::saturating_nanos;
use tidewire_tiers::TIERS;
use tidewire_types::line;

use crate::poller::{POLL_INTERVAL, WindowPoller};
use crate::publish::publish;
use crate::{Row, StandingError};

/// The shortest time between two warnings about rows that came too late.
const WARN_INTERVAL: Duration = Duration::from_secs(60);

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
    /// The time from which windows are computed, in ns since the Unix epoch. With `None` the query
    /// resumes after the rows that the recording has of `output`, or else starts at its beginning.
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
    /// The last error that kept the query from becoming `ready`.
    pub waits: Mutex<String>,
}

impl Default for Stats {
    fn default() -> Self {
        Self {
            ready: AtomicBool::default(),
            rows: AtomicU64::default(),
            again: AtomicU64::default(),
            refused: AtomicU64::default(),
            until: AtomicI64::new(i64::MIN),
            waits: Mutex::default(),
        }
    }
}

impl Stats {
    fn set_wait_reason(&self, error: &QueryError) {
        *self.waits.lock().unwrap_or_else(PoisonError::into_inner) = error.to_string();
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

/// Works like [`run`], and counts in `too_late` the input rows that arrive after the allowed
/// lateness.
///
/// # Errors
/// It fails in the same cases as [`run`].
pub fn run_counting(
    options: &Options,
    participant: Option<&Participant>,
    stop: &AtomicBool,
    stats: &Stats,
    too_late: &AtomicU64,
    mut emit: impl FnMut(&Row),
) -> Result<(), StandingError> {
    let mut output = match (participant, &options.output) {
        (Some(participant), Some(topic)) => Some(OutputTopic::new(participant, topic)?),
        _ => None,
    };
    let Some(engine) = wait_for_recording(options, stop, stats) else { return Ok(()) };
    let Some(query) = wait_for_tables(&engine, &options.sql, stop, stats)? else { return Ok(()) };
    stats.ready.store(true, Relaxed);

    let mut poller = WindowPoller::new(options, engine, query);
    let mut late_rows = LateRowCounter { total: too_late, last_warning: None };
    let mut is_in_outage = false;
    while !stop.load(Relaxed) {
        let mut rows = match poller.poll() {
            Ok(rows) => {
                is_in_outage = false;
                rows
            }
            Err(StandingError::Query(error)) if is_unavailable(&error) => {
                if !is_in_outage {
                    tracing::warn!("the continuous query waits: {error}");
                }
                is_in_outage = true;
                Vec::new()
            }
            Err(error) => return Err(error),
        };
        if let Some(until) = poller.complete_until() {
            stats.until.store(until, Relaxed);
        }

        let writer = output.as_mut().map(OutputTopic::current_writer).transpose()?;
        rows.sort_by_key(|row| row.time);
        for row in &rows {
            emit(row);
            count_and_publish(row, writer, stats);
        }

        sleep_unless_stopped(poller.pause(), stop);
        if poller.is_late_count_due() {
            late_rows.update(&mut poller)?;
        }
    }
    late_rows.update(&mut poller)
}

/// The topic on which the rows are published.
struct OutputTopic {
    participant: Participant,
    writer: Writer<line::Row>,
}

impl OutputTopic {
    fn new(participant: &Participant, topic: &str) -> Result<Self, StandingError> {
        let mut participant = participant.clone();
        // From the first call on, the participant no longer asks the user for a restart.
        participant.follow_network();
        let writer = participant.writer(topic, &Qos::event())?;
        Ok(Self { participant, writer })
    }

    /// The writer, which is replaced for a network that comes later.
    fn current_writer(&mut self) -> Result<&Writer<line::Row>, StandingError> {
        if self.participant.follow_network() {
            self.writer = self.participant.writer(self.writer.topic(), self.writer.qos())?;
        }
        Ok(&self.writer)
    }
}

/// Whether a replica group of the recording's cluster cannot be reached, which may pass.
fn is_unavailable(error: &QueryError) -> bool {
    matches!(error, QueryError::Store { source: StoreError::GroupUnavailable { .. }, .. })
}

/// Opens the recording once it exists. Returns `None` if `stop` is set first.
fn wait_for_recording(options: &Options, stop: &AtomicBool, stats: &Stats) -> Option<Engine> {
    while !stop.load(Relaxed) {
        match Engine::open_with(&options.dir, EngineOptions::new(TIERS, SHARDS)) {
            Ok(engine) => return Some(engine),
            Err(error) => stats.set_wait_reason(&error),
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    None
}

/// Plans the query once its tables exist. Returns `None` if `stop` is set first.
fn wait_for_tables(
    engine: &Engine,
    sql: &str,
    stop: &AtomicBool,
    stats: &Stats,
) -> Result<Option<ContinuousQuery>, QueryError> {
    loop {
        match engine.continuous(sql) {
            Ok(query) => return Ok(Some(query)),
            Err(error @ QueryError::UnknownTable { .. }) => stats.set_wait_reason(&error),
            Err(error) if is_unavailable(&error) => stats.set_wait_reason(&error),
            Err(error) => return Err(error),
        }
        std::thread::sleep(POLL_INTERVAL);
        if stop.load(Relaxed) {
            return Ok(None);
        }
    }
}

fn count_and_publish(row: &Row, writer: Option<&Writer<line::Row>>, stats: &Stats) {
    stats.rows.fetch_add(1, Relaxed);
    stats.again.fetch_add(u64::from(row.again), Relaxed);
    if let Some(writer) = writer
        && let Err(error) = publish(writer, row)
    {
        stats.refused.fetch_add(1, Relaxed);
        tracing::warn!(%error, "a row was not published");
    }
}

fn sleep_unless_stopped(pause: Duration, stop: &AtomicBool) {
    let deadline = Instant::now() + pause;
    while !stop.load(Relaxed) && Instant::now() < deadline {
        std::thread::sleep(POLL_INTERVAL.min(pause));
    }
}

/// Adds up the input rows that came after the allowed lateness, and warns of them now and then.
struct LateRowCounter<'a> {
    total: &'a AtomicU64,
    last_warning: Option<Instant>,
}

impl LateRowCounter<'_> {
    fn update(&mut self, poller: &mut WindowPoller) -> Result<(), StandingError> {
        let new_rows = match poller.take_late_rows() {
            Ok(rows) => rows,
            Err(error) if is_unavailable(&error) => 0,
            Err(error) => return Err(error.into()),
        };
        let rows = self.total.fetch_add(new_rows, Relaxed) + new_rows;

        if new_rows > 0 && self.last_warning.is_none_or(|time| time.elapsed() >= WARN_INTERVAL) {
            self.last_warning = Some(Instant::now());
            tracing::warn!(
                table = poller.table(),
                rows,
                "rows came too late, and are not in the results: raise --late"
            );
        }
        Ok(())
    }
}

/// The time that lies `since` in the past, in ns since the Unix epoch.
pub fn ago(since: Duration) -> i64 {
    now_ns().saturating_sub(saturating_nanos(since))
}
