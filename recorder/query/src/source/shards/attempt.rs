//! Decides whether a query that has failed in a sharded cluster is run again.
//!
//! The first attempt may plan with cached descriptions of the replica groups' tables. Later ones
//! ask every group first. The query's session records here what has happened to it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const MAX_ATTEMPTS: usize = 4;

/// One attempt to run a query.
#[derive(Debug, Default)]
pub(crate) struct Attempt {
    /// Attempts are counted from 0.
    number: usize,
    /// Some descriptions were not checked, so any error may be due to them.
    is_optimistic: AtomicBool,
    /// A recorder has failed, or a description or the map has changed.
    is_interrupted: AtomicBool,
    /// A group that it needs is unavailable.
    is_refused: AtomicBool,
}

impl Attempt {
    pub fn first() -> Arc<Self> {
        Self::numbered(0)
    }

    /// An attempt for callers that do not retry. It counts as a second one, and so uses no cached
    /// description.
    pub fn only() -> Arc<Self> {
        Self::numbered(1)
    }

    fn numbered(number: usize) -> Arc<Self> {
        Arc::new(Self { number, ..Self::default() })
    }

    pub(super) fn number(&self) -> usize {
        self.number
    }

    pub(super) fn is_first(&self) -> bool {
        self.number == 0
    }

    pub(super) fn mark_optimistic(&self) {
        self.is_optimistic.store(true, Ordering::Relaxed);
    }

    pub(super) fn mark_interrupted(&self) {
        self.is_interrupted.store(true, Ordering::Relaxed);
    }

    pub(super) fn mark_refused(&self) {
        self.is_refused.store(true, Ordering::Relaxed);
    }

    pub fn was_interrupted(&self) -> bool {
        self.is_interrupted.load(Ordering::Relaxed)
    }

    /// The attempt after this one has failed, if it may succeed.
    pub fn next(&self) -> Option<Arc<Self>> {
        let may_blame_cache =
            self.is_optimistic.load(Ordering::Relaxed) && !self.is_refused.load(Ordering::Relaxed);
        let may_succeed = self.was_interrupted() || may_blame_cache;
        (may_succeed && self.number + 1 < MAX_ATTEMPTS).then(|| Self::numbered(self.number + 1))
    }
}
