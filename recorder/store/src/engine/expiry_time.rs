//! The time from which retention counts ages.
//!
//! A single recorder takes it from a [`SteadyClock`]. A replica takes it from the log, so that it
//! applies a retention policy only at times at which that policy held. See
//! `docs/decisions/0039-replicas-follow-the-log.md`.
//!
//! `expiry.json` stores that clock, the [`Stretch`] since the system's clock last jumped, and a
//! replica's *floors*: for each table and topic, the time before which it may have removed data
//! that other replicas still have.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidewire_text::duration::saturating_nanos;

use super::shared::Shared;
use crate::base::{
    CLUSTER_IDENTITY, ClockReading, ClockStep, DAY, EXPIRY, SteadyClock, Stretch, json, now_ns,
};
use crate::catalog::Rule;
use crate::files::replace;
use crate::index::Floors;

const HOUR: i64 = DAY / 24;
const MINUTE: i64 = HOUR / 60;

/// The *patience* is the time for which a jump of the clock is doubted. Within these bounds it is
/// the shortest retention, since new data cannot expire meanwhile.
const MIN_PATIENCE_NS: i64 = HOUR;
const MAX_PATIENCE_NS: i64 = DAY;

/// This is well below the jump that the clock believes at once, so that a restart after a crash
/// does not look like a jump.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);

/// A recorder that gets no data spares its flash. After a crash, retention then waits a little.
const IDLE_SAVE_INTERVAL: Duration = Duration::from_secs(3600);

/// An entry of the log that lets the replicas expire data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiryOrder {
    /// The time is in ns since the Unix epoch.
    pub time: i64,
    /// The leader's rules. They are not in the log, so a replica may have outdated ones.
    pub rules: Vec<Rule>,
}

#[derive(Debug)]
pub struct ExpiryTime {
    state: Mutex<ExpiryState>,
    /// When `expiry.json` was last written. The lock is held during a write, and taken before
    /// `state`.
    last_save: Mutex<Option<Save>>,
}

#[derive(Clone, Copy, Debug)]
struct Save {
    at: Instant,
    /// The last journal seq that was on disk then.
    seq: u64,
}

#[derive(Debug)]
struct ExpiryState {
    stored: ExpiryFile,
    /// When the steady clock was last advanced.
    advanced_at: Instant,
    /// The steady clock is behind the system's, and that has been logged.
    is_delayed: bool,
    /// The file lacks a jump of the clock, or the last attempt to write it has failed.
    is_unsaved: bool,
    /// The store is a replica, so only an [`ExpiryOrder`] lets data expire by age.
    follows_log: bool,
    /// The latest order that was applied since the store was opened.
    order: Option<ExpiryOrder>,
}

/// The content of `expiry.json`.
#[derive(Debug, Serialize, Deserialize)]
struct ExpiryFile {
    clock: SteadyClock,
    /// Earlier releases have saved none.
    #[serde(default)]
    stretch: Option<Stretch>,
    /// Only a replica has floors.
    #[serde(default)]
    floors: Floors,
}

impl ExpiryState {
    /// Passes a reading of the system's clock to the stretch. `elapsed` is `None` at the start.
    fn observe(&mut self, time: i64, seq: u64, elapsed: Option<i64>) -> Option<ClockStep> {
        let reading = ClockReading { time, seq, elapsed, counted: self.stored.clock.counted() };
        let was_behind = self.stored.stretch.is_some_and(|stretch| stretch.is_behind());
        let stretch = self.stored.stretch.get_or_insert_with(|| Stretch::begin(reading, seq));
        let step = stretch.advance(reading);
        self.is_unsaved |= step.is_some() || stretch.is_behind() != was_behind;
        step
    }
}

impl ExpiryTime {
    /// Reads `expiry.json`. A damaged file counts as a missing one, and the scrub reports it.
    pub fn read(dir: &Path) -> Self {
        let bytes = std::fs::read(dir.join(EXPIRY)).unwrap_or_default();
        let stored = json::decode(&bytes);
        let state = ExpiryState {
            stored: stored.unwrap_or_else(|_| ExpiryFile {
                clock: SteadyClock::at(now_ns()),
                stretch: None,
                floors: Floors::default(),
            }),
            advanced_at: Instant::now(),
            is_delayed: false,
            is_unsaved: false,
            // The maintenance thread starts before the cluster does.
            follows_log: dir.join(CLUSTER_IDENTITY).exists(),
            order: None,
        };
        Self { state: Mutex::new(state), last_save: Mutex::default() }
    }

    pub fn follow_log(&self) {
        self.state.lock().follows_log = true;
    }

    pub fn floors(&self) -> Floors {
        self.state.lock().stored.floors.clone()
    }

    pub fn apply(&self, order: ExpiryOrder) {
        self.state.lock().order = Some(order);
    }
}

impl Shared {
    /// Compares the system's clock with that of the last run. Call it before anything is written.
    pub(super) fn observe_clock_at_start(&self) {
        if self.simulated_clock.is_none() {
            self.observe_clock(&mut self.expiry.state.lock(), now_ns(), None);
        }
    }

    /// IMPORTANT: the step is noted under the lock of `state`, so that no thread gets the new time
    /// for retention without it.
    fn observe_clock(&self, state: &mut ExpiryState, time: i64, elapsed: Option<i64>) {
        let seq = self.acknowledged.load(Ordering::Acquire);
        if let Some(step) = state.observe(time, seq, elapsed) {
            tracing::info!(
                "the clock was behind until now: the time that it has skipped is no age"
            );
            self.late_rows.lock().add_clock_step(step);
        }
    }

    /// The shortest retention by age. `None` if nothing expires by age.
    pub fn shortest_age(&self) -> Option<Duration> {
        let state = self.state.lock();
        let databases = state.tables.catalog.databases.values();
        let policies = databases.flat_map(|database| database.policies.values());
        let limited = policies.filter(|policy| policy.duration > 0);
        let ages = limited.map(|policy| Duration::from_nanos(policy.duration as u64));
        ages.chain(state.tables.keep.rules.iter().map(|rule| rule.age)).min()
    }

    /// The system's time, without the jumps ahead that have not lasted yet.
    pub fn steady_now(&self) -> i64 {
        if self.simulated_clock.is_some() {
            return self.now();
        }
        let shortest = self.shortest_age();
        let patience = shortest.map_or(MAX_PATIENCE_NS, saturating_nanos);
        let patience = patience.clamp(MIN_PATIENCE_NS, MAX_PATIENCE_NS);

        let mut state = self.expiry.state.lock();
        let before = std::mem::replace(&mut state.advanced_at, Instant::now());
        let elapsed = saturating_nanos(state.advanced_at - before);
        let system_time = now_ns();
        let time = state.stored.clock.advance(elapsed, system_time, patience);
        self.observe_clock(&mut state, system_time, Some(elapsed));

        let is_delayed = time < system_time && shortest.is_some();
        if is_delayed && !state.is_delayed {
            tracing::warn!(
                "the clock has jumped ahead by {} minutes, or the recorder was stopped that long: retention believes it after {} hours",
                (system_time - time) / MINUTE,
                patience / HOUR
            );
        }
        state.is_delayed = is_delayed;
        time
    }

    /// The time from which ages are counted. It is `i64::MIN` while nothing may expire.
    ///
    /// IMPORTANT: read it before the ages. A later time may be one at which a retention policy had
    /// become longer.
    pub fn expiry_time(&self) -> i64 {
        let state = self.expiry.state.lock();
        if !state.follows_log {
            drop(state);
            return self.steady_now();
        }
        let order = state.order.clone();
        drop(state);

        let retention = self.retention();
        match order {
            // A replica whose rules differ from the leader's might remove what the others keep.
            Some(order) if order.rules == retention.rules => order.time,
            _ => i64::MIN,
        }
    }

    /// Saves the clock now and then, and at once if it has jumped or the store is closing. Without
    /// a retention by age, only a clock that is behind has to be remembered.
    pub fn save_steady_clock(&self, is_closing: bool) {
        let state = self.expiry.state.lock();
        let is_unsaved = state.is_unsaved;
        let is_behind = state.stored.stretch.is_some_and(|stretch| stretch.is_behind());
        drop(state);

        let is_needed = is_behind || self.shortest_age().is_some();
        if is_unsaved || (is_needed && (is_closing || self.is_clock_save_due())) {
            self.save_expiry();
        }
    }

    fn is_clock_save_due(&self) -> bool {
        let Some(save) = *self.expiry.last_save.lock() else { return true };
        let is_idle = save.seq == self.acknowledged.load(Ordering::Acquire);
        save.at.elapsed() >= if is_idle { IDLE_SAVE_INTERVAL } else { SAVE_INTERVAL }
    }

    /// Notes that this replica may lack data before these times. Call it before removing the data.
    pub fn raise_floors(&self, floors: &Floors) {
        let mut state = self.expiry.state.lock();
        if state.follows_log && state.stored.floors.raise_to(floors) {
            drop(state);
            self.save_expiry();
        }
    }

    /// Writes `expiry.json`. A failure is only logged, since retention has to work on a full disk.
    fn save_expiry(&self) {
        let mut last_save = self.expiry.last_save.lock();
        let seq = self.acknowledged.load(Ordering::Acquire);
        *last_save = Some(Save { at: Instant::now(), seq });
        let mut state = self.expiry.state.lock();
        state.is_unsaved = false;
        let bytes = json::encode(&state.stored);
        drop(state);

        let path = self.dir.join(EXPIRY);
        let written = replace(&*self.options.files, &path, &bytes);
        self.expiry.state.lock().is_unsaved |= written.is_err();
        if let Err(error) = written {
            tracing::warn!(%error, "{} cannot be written and will be retried", path.display());
        }
    }
}
