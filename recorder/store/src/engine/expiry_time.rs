//! The time from which retention counts ages.
//!
//! A single recorder takes it from a [`SteadyClock`]. A replica takes it from the log, so that it
//! applies a retention policy only at times at which that policy held. See
//! `docs/decisions/0039-replicas-follow-the-log.md`.
//!
//! `expiry.json` stores that clock, and a replica's *floors*: for each table and topic, the time
//! before which it may have removed data that other replicas still have.

use std::path::Path;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidewire_text::duration::saturating_nanos;

use super::shared::Shared;
use crate::base::{CLUSTER_IDENTITY, DAY, EXPIRY, SteadyClock, json, now_ns};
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
    saved_at: Mutex<Option<Instant>>,
}

#[derive(Debug)]
struct ExpiryState {
    stored: ExpiryFile,
    /// When the steady clock was last advanced.
    advanced_at: Instant,
    /// The steady clock is behind the system's, and that has been logged.
    is_delayed: bool,
    /// The last attempt to write the file has failed.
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
    /// Only a replica has floors.
    #[serde(default)]
    floors: Floors,
}

impl ExpiryTime {
    /// Reads `expiry.json`. A damaged file counts as a missing one, and the scrub reports it.
    pub fn read(dir: &Path) -> Self {
        let bytes = std::fs::read(dir.join(EXPIRY)).unwrap_or_default();
        let stored = json::decode(&bytes);
        let state = ExpiryState {
            stored: stored.unwrap_or_else(|_| ExpiryFile {
                clock: SteadyClock::at(now_ns()),
                floors: Floors::default(),
            }),
            advanced_at: Instant::now(),
            is_delayed: false,
            is_unsaved: false,
            // The maintenance thread starts before the cluster does.
            follows_log: dir.join(CLUSTER_IDENTITY).exists(),
            order: None,
        };
        Self { state: Mutex::new(state), saved_at: Mutex::default() }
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

    /// Saves the clock now and then, or at once if the store is closing. Without a retention by age
    /// it is not needed.
    pub fn save_steady_clock(&self, is_closing: bool) {
        let saved_at = *self.expiry.saved_at.lock();
        let is_due =
            is_closing || saved_at.is_none_or(|saved_at| saved_at.elapsed() >= SAVE_INTERVAL);
        let is_unsaved = self.expiry.state.lock().is_unsaved;
        if is_due && (is_unsaved || self.shortest_age().is_some()) {
            // Reading the clock advances it.
            self.steady_now();
            self.save_expiry();
        }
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
        let mut saved_at = self.expiry.saved_at.lock();
        *saved_at = Some(Instant::now());
        let bytes = json::encode(&self.expiry.state.lock().stored);
        let path = self.dir.join(EXPIRY);
        let written = replace(&*self.options.files, &path, &bytes);
        self.expiry.state.lock().is_unsaved = written.is_err();
        if let Err(error) = written {
            tracing::warn!(%error, "{} cannot be written and will be retried", path.display());
        }
    }
}
