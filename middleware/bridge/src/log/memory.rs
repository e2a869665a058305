//! The log of one feed in a bridge that has no disk.
//!
//! Entries are appended to the *backlog*, where they stay while some consumer lacks them. Trimming
//! moves them on to the *history*, which keeps only what late joiners of a TRANSIENT_LOCAL topic
//! get. So all indexes of the history lie before those of the backlog.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;
use tidewire_bus::now_ns;
use tidewire_memory::Charge;

use super::entry::{LogEntry, StoredEntry};
use super::history::FeedHistory;
use super::topic::{Topic, WriterList};

/// The limit on the history of all feeds together.
pub struct HistoryBudget {
    limit: usize,
    used: AtomicUsize,
}

impl HistoryBudget {
    pub fn of_mib(mib: u64) -> Arc<Self> {
        let limit = usize::try_from(mib.saturating_mul(1 << 20)).unwrap_or(usize::MAX);
        Arc::new(Self { limit, used: AtomicUsize::new(0) })
    }
}

pub struct MemoryLog {
    /// The index of the next entry. Like `backlog_bytes`, it changes only while `entries` is
    /// locked, and can be read without the lock.
    next: AtomicU64,
    /// The size of the backlog, as [`StoredEntry::weight`] counts it.
    backlog_bytes: AtomicUsize,
    entries: Mutex<MemoryEntries>,
    budget: Arc<HistoryBudget>,
    /// Held while the log is trimmed, so that two threads do not count the same loss.
    pub trimming: Mutex<()>,
}

#[derive(Default)]
struct MemoryEntries {
    history: FeedHistory,
    /// The indexes in here have no gaps, and end at the log's `next`.
    backlog: VecDeque<StoredEntry>,
    /// Counts the backlog against the process's memory budget. The history has a limit of its own,
    /// which the user sets.
    charge: Charge,
}

impl MemoryLog {
    pub fn new(budget: Arc<HistoryBudget>) -> Self {
        Self {
            next: 0.into(),
            backlog_bytes: 0.into(),
            entries: Mutex::default(),
            budget,
            trimming: Mutex::default(),
        }
    }

    pub fn next_index(&self) -> u64 {
        self.next.load(Ordering::Acquire)
    }

    /// The range of indexes that the history and the backlog span together.
    pub fn indexes(&self) -> Range<u64> {
        let entries = self.entries.lock();
        let backlog = self.backlog_of(&entries);
        entries.history.first_index().unwrap_or(backlog.start)..backlog.end
    }

    pub fn backlog(&self) -> Range<u64> {
        self.backlog_of(&self.entries.lock())
    }

    fn backlog_of(&self, entries: &MemoryEntries) -> Range<u64> {
        let end = self.next_index();
        let start = end - entries.backlog.len() as u64;
        start..end
    }

    pub fn backlog_bytes(&self) -> usize {
        self.backlog_bytes.load(Ordering::Relaxed)
    }

    pub fn size(&self) -> u64 {
        (self.entries.lock().history.bytes() + self.backlog_bytes()) as u64
    }

    pub fn append(&self, new_entries: impl ExactSizeIterator<Item = LogEntry>) {
        let appended_at = now_ns();
        let mut entries = self.entries.lock();
        let first = self.next_index();
        let count = new_entries.len() as u64;

        let mut bytes = 0;
        for (index, entry) in (first..).zip(new_entries) {
            let stored = StoredEntry { index, appended_at, entry };
            bytes += stored.weight();
            entries.backlog.push_back(stored);
        }

        self.backlog_bytes.fetch_add(bytes, Ordering::Relaxed);
        entries.charge.set(self.backlog_bytes());
        self.next.store(first + count, Ordering::Release);
    }

    /// About `bytes` of the entries from `index` on and before `until`. Advances `index` over them,
    /// and over those that are gone.
    pub fn read(&self, index: &mut u64, until: u64, bytes: usize) -> Vec<StoredEntry> {
        let entries = self.entries.lock();
        let backlog = self.backlog_of(&entries);
        let until = until.min(backlog.end).max(*index);
        let offset =
            |index: u64| (index.clamp(backlog.start, backlog.end) - backlog.start) as usize;
        let from_history = entries.history.range(*index..until);
        let from_backlog = entries.backlog.range(offset(*index)..offset(until));

        let mut read = Vec::new();
        let mut size = 0;
        for stored in from_history.chain(from_backlog) {
            if size >= bytes {
                *index = stored.index;
                return read;
            }
            size += stored.entry.size();
            read.push(stored.clone());
        }
        *index = until;
        read
    }

    /// The first index of the longest end of the backlog that fits into `bytes`. That always
    /// includes the last entry, however large it is.
    pub fn start_within(&self, bytes: usize) -> u64 {
        let entries = self.entries.lock();
        let mut remaining_bytes = self.backlog_bytes();
        for stored in &entries.backlog {
            if remaining_bytes <= bytes || stored.index + 1 == self.next_index() {
                return stored.index;
            }
            remaining_bytes -= stored.weight();
        }
        self.next_index()
    }

    /// Moves the backlog before an index into the history, but stops rather than lose an entry from
    /// the index `protected` on. Returns how many entries the log has lost.
    pub fn trim_before(
        &self,
        until: u64,
        protected: u64,
        topic: &Topic,
        alive: &WriterList,
    ) -> u64 {
        let mut entries = self.entries.lock();
        let MemoryEntries { history, backlog, charge } = &mut *entries;
        let count_before = history.len() + backlog.len();
        let history_bytes_before = history.bytes();
        let used_by_other_feeds = self.budget.used.load(Ordering::Relaxed) - history_bytes_before;
        let budget = self.budget.limit.saturating_sub(used_by_other_feeds);

        // A protected entry leaves the backlog only if its consumer will find it in the history.
        let may_move = |stored: &StoredEntry, history: &FeedHistory| {
            let fits = history.bytes() + stored.weight() <= budget;
            stored.index < protected || (fits && history.can_absorb(stored, topic, protected))
        };
        let mut trimmed_bytes = 0;
        while let Some(stored) =
            backlog.pop_front_if(|oldest| oldest.index < until && may_move(oldest, history))
        {
            trimmed_bytes += stored.weight();
            history.add(stored, topic);
        }
        self.backlog_bytes.fetch_sub(trimmed_bytes, Ordering::Relaxed);
        charge.set(self.backlog_bytes());

        // The history may shrink only while it holds no protected entry.
        let backlog_start = backlog.front().map_or(self.next_index(), |next| next.index);
        if backlog_start <= protected {
            history.prune(topic, alive);
            while history.bytes() > budget && history.evict_oldest() {}
        }

        // Adding comes first, so that the shared count is never below what the feeds really use.
        self.budget.used.fetch_add(history.bytes(), Ordering::Relaxed);
        self.budget.used.fetch_sub(history_bytes_before, Ordering::Relaxed);
        (count_before - history.len() - backlog.len()) as u64
    }
}
