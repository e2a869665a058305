//! The checks that the participant's monitor thread runs on each reader every few milliseconds:
//! matches, the cache, losses, deadlines, liveliness, and samples that TIME_BASED_FILTER holds
//! back.
//!
//! A shared-memory sample counts for these only once it is taken. If the application is not taking,
//! the checks therefore *park* such samples: they copy them into the reader's queue.

use std::sync::atomic::Ordering;

use tidewire_shm::{ShmReader, monotonic_ns};
use tidewire_transport::now_ns;

use super::core::{ReaderCore, TakeState};
use crate::deadline::DeadlineMissed;

/// How many shared-memory samples the periodic checks may copy into the queue.
pub(super) const MAX_PARKED_SAMPLES: usize = 1024;

impl ReaderCore {
    pub fn deadline_missed(&self) -> DeadlineMissed {
        match self.incoming.deadlines() {
            Some(deadlines) => deadlines.lock().missed(),
            None => DeadlineMissed::default(),
        }
    }

    /// Checks statuses, deadlines and the cache. Returns whether to wake waiters.
    pub fn monitor(&self, now: i64) -> bool {
        self.refresh_matches();
        if let Some(cache) = self.cache.get() {
            cache.monitor(self, now);
        }
        let has_lost = self.monitor_losses();
        let has_missed = self.monitor_deadlines(now);
        has_missed || has_lost || self.monitor_held(now)
    }

    /// Whether the checks can find something new merely because time has passed.
    pub fn has_timers(&self) -> bool {
        self.is_monitored
            || self.incoming.shared_filters.holds_last()
            || self.cache.get().is_some_and(|cache| cache.may_purge())
    }

    /// Returns whether samples were lost since the last check.
    fn monitor_losses(&self) -> bool {
        // If a take holds the lock, the next check reports the loss.
        let Some(state) = self.state.try_lock() else { return false };
        let lost = self.lost_while_locked(&state);
        drop(state);
        self.statuses.notice_lost(lost)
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

    /// Returns whether a deadline was newly missed.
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

    /// Checks the writers' liveliness, and ends the instances that have no live writer left.
    /// Returns whether anything changed.
    pub fn monitor_liveliness(&self) -> bool {
        if !self.has_lease {
            return false;
        }
        let mut tracker = self.incoming.liveliness().lock();
        let changed = tracker.check(monotonic_ns());
        if !tracker.has_ends() {
            return changed;
        }
        drop(tracker);

        // An instance ends after its last sample, so shared memory must be emptied first. If that
        // fails, or would block a concurrent take, a later check ends the instance.
        let Some(mut state) = self.state.try_lock() else { return changed };
        let is_emptied = self.park_some(&mut state);
        if !is_emptied {
            return changed;
        }
        let ends = self.incoming.liveliness().lock().take_ends();
        for (writer, key) in &ends {
            self.incoming.push_no_writers(*writer, *key, now_ns());
            self.takes_via_queue.store(true, Ordering::Relaxed);
        }
        changed || !ends.is_empty()
    }

    /// Moves shared-memory samples into the queue, and returns whether none are left. Beyond the
    /// limit, writers block as they do without a deadline.
    fn park_some(&self, state: &mut TakeState) -> bool {
        while self.incoming.queued_count() < MAX_PARKED_SAMPLES {
            let Ok(Some(taken)) = self.take_shm(state) else { return true };
            self.park(&taken.sample, taken.reception_time, taken.filter_guard);
            self.takes_via_queue.store(true, Ordering::Relaxed);
        }
        false
    }

    /// Whether any sample is queued, even if it will be filtered out.
    pub fn has_pending_samples(&self) -> bool {
        self.incoming.has_queued()
            || self.state.lock().shm.as_ref().is_some_and(ShmReader::waits)
            || self.incoming.shared_filters.is_due(now_ns())
    }
}
