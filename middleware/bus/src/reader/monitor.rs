//! The periodic checks of a reader: deadlines, liveliness, held samples and the cache.

use std::sync::atomic::Ordering;

use tidewire_shm::{ShmReader, monotonic_ns};
use tidewire_transport::now_ns;

use super::core::{ReaderCore, TakeState};
use crate::deadline::DeadlineMissed;

/// How many shared-memory samples the periodic checks may copy into the queue.
pub(super) const MAX_PARKED_SAMPLES: usize = 1024;

impl ReaderCore {
    pub fn deadline_missed(&self) -> DeadlineMissed {
        self.incoming.deadlines().map_or_else(Default::default, |d| d.lock().missed())
    }

    /// Checks statuses, deadlines and the cache. Returns whether to wake waiters.
    pub fn monitor(&self, now: i64) -> bool {
        self.refresh_matches();
        if let Some(cache) = self.cache.get() {
            cache.monitor(self, now);
        }
        // If a take holds the lock, try again next time.
        let lost = self.state.try_lock().map(|state| self.lost_of(&state));
        let has_lost = lost.is_some_and(|lost| self.statuses.notice_lost(lost));
        let has_deadline = self.monitor_deadlines(now);
        has_deadline || has_lost || self.monitor_held(now)
    }

    /// Returns whether a held sample has just become due.
    fn monitor_held(&self, now: i64) -> bool {
        let due = self.incoming.shared_filters.is_newly_due(now);
        // With shared memory, its listener thread calls the listener.
        if due && self.participant.shm.is_none() {
            self.call_listener();
        }
        due
    }

    fn monitor_deadlines(&self, now: i64) -> bool {
        let Some(deadlines) = self.incoming.deadlines() else { return false };
        if !deadlines.lock().may_have_unseen(now) {
            return false;
        }
        // Samples in shared memory may have arrived in time. A concurrent take records them itself.
        let Some(mut state) = self.state.try_lock() else { return false };
        self.park_some(&mut state);
        deadlines.lock().check(now)
    }

    /// Checks the writers' liveliness. Returns whether it changed.
    pub fn monitor_liveliness(&self) -> bool {
        if !self.has_lease {
            return false;
        }
        let mut tracker = self.incoming.tracker().lock();
        let changed = tracker.check(monotonic_ns());
        if !tracker.has_ends() {
            return changed;
        }
        drop(tracker);
        // An instance ends after its last sample. Do not block a concurrent take.
        let Some(mut state) = self.state.try_lock() else { return changed };
        if !self.park_some(&mut state) {
            return changed;
        }
        let ends = self.incoming.tracker().lock().take_ends();
        for (writer, key) in &ends {
            self.incoming.end(*writer, *key, now_ns());
            self.behind.store(true, Ordering::Relaxed);
        }
        changed || !ends.is_empty()
    }

    /// Moves shared-memory samples into the queue, and returns whether none are left. Beyond the
    /// limit, writers block as they do without a deadline.
    fn park_some(&self, state: &mut TakeState) -> bool {
        while self.incoming.waiting() < MAX_PARKED_SAMPLES {
            let Ok(Some((sample, time, filter_guard))) = self.take_shm(state) else { return true };
            self.park(&sample, time, filter_guard);
            self.behind.store(true, Ordering::Relaxed);
        }
        false
    }

    /// Whether any sample is queued, even if it will be filtered out.
    pub fn waits(&self) -> bool {
        self.incoming.waits()
            || self.state.lock().shm.as_ref().is_some_and(ShmReader::waits)
            || self.incoming.shared_filters.is_due(now_ns())
    }
}
