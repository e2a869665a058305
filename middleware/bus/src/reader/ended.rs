//! Remembers when instances *ended*, that is, were disposed or unregistered.
//!
//! A reader's policy filters keep state for each instance. This tells them when they may drop that
//! of an ended one, so that their memory does not grow for ever. Times are in nanoseconds.

use std::collections::{HashMap, VecDeque};

use tidewire_idl::KeyHash;

/// How long an ended instance keeps its last source time, and its owner after that has left.
/// Samples that are late by less are still detected.
pub(super) const RETENTION_NS: i64 = 60_000_000_000;

/// Ended instances that have not been written again, oldest first.
#[derive(Default)]
pub(super) struct EndedInstances {
    /// When each instance last ended.
    since: HashMap<KeyHash, i64>,
    /// Every end with its time. An entry that disagrees with `since` is stale.
    order: VecDeque<(i64, KeyHash)>,
}

impl EndedInstances {
    pub fn end(&mut self, key: KeyHash, now: i64) {
        self.since.insert(key, now);
        self.order.push_back((now, key));
    }

    pub fn revive(&mut self, key: &KeyHash) {
        if !self.since.is_empty() {
            self.since.remove(key);
        }
    }

    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.order.len()
    }

    /// Adds the ends that `past` has seen in a durability service's history.
    pub fn merge_history(&mut self, past: Self) {
        for (key, since) in past.since {
            self.end(key, since);
        }
    }

    /// Pops an instance that ended more than `retention` ago.
    pub fn pop_expired(&mut self, now: i64, retention: i64) -> Option<KeyHash> {
        while self.order.front().is_some_and(|(since, _)| now.saturating_sub(*since) > retention) {
            let (since, key) = self.order.pop_front()?;
            // The entry is stale if the instance was written again, or has ended again since.
            if self.since.get(&key) == Some(&since) {
                self.since.remove(&key);
                return Some(key);
            }
        }
        None
    }
}
