//! Expires the policy state of instances that are no longer alive.

use std::collections::{HashMap, VecDeque};

use tidewire_idl::KeyHash;

/// How long an ended instance keeps its last source time, and its owner after that has left.
/// Samples that are late by less are still detected.
pub(super) const RETENTION_NS: i64 = 60_000_000_000;

/// Ended instances that have not been written again, oldest first.
#[derive(Default)]
pub(super) struct Ended {
    since: HashMap<KeyHash, i64>,
    order: VecDeque<(i64, KeyHash)>,
}

impl Ended {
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

    pub fn merge_history(&mut self, past: Self) {
        past.since.into_iter().for_each(|(key, since)| self.end(key, since));
    }

    /// Pops an instance that ended more than `kept` ago.
    pub fn pop_expired(&mut self, now: i64, kept: i64) -> Option<KeyHash> {
        while self.order.front().is_some_and(|(since, _)| now.saturating_sub(*since) > kept) {
            let (since, key) = self.order.pop_front()?;
            // Not if it ended again meanwhile.
            if self.since.get(&key) == Some(&since) {
                self.since.remove(&key);
                return Some(key);
            }
        }
        None
    }
}
