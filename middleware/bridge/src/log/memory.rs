//! A log in memory: a backlog that some consumer still lacks, and before it the history for late joiners.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;
use tidewire_bus::now_ns;
use tidewire_memory::Charge;

use super::entry::{Entry, Stored};
use super::history::History;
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
    next: AtomicU64,
    /// The size of the backlog, as [`Stored::weight`] counts it.
    backlog_bytes: AtomicUsize,
    entries: Mutex<Entries>,
    budget: Arc<HistoryBudget>,
    /// Held while the log is trimmed, so that two threads do not count the same loss.
    pub trimming: Mutex<()>,
}

#[derive(Default)]
struct Entries {
    history: History,
    /// Its indexes have no gaps, and end at `next`.
    backlog: VecDeque<Stored>,
    /// For the backlog. The history has a limit that the user sets.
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

    pub fn next(&self) -> u64 {
        self.next.load(Ordering::Acquire)
    }

    pub fn indexes(&self) -> Range<u64> {
        let entries = self.entries.lock();
        let backlog = self.backlog_of(&entries);
        entries.history.first_index().unwrap_or(backlog.start)..backlog.end
    }

    pub fn backlog(&self) -> Range<u64> {
        self.backlog_of(&self.entries.lock())
    }

    fn backlog_of(&self, entries: &Entries) -> Range<u64> {
        self.next() - entries.backlog.len() as u64..self.next()
    }

    pub fn backlog_bytes(&self) -> usize {
        self.backlog_bytes.load(Ordering::Relaxed)
    }

    pub fn size(&self) -> u64 {
        (self.entries.lock().history.bytes() + self.backlog_bytes()) as u64
    }

    pub fn append(&self, new: impl ExactSizeIterator<Item = Entry>) {
        let at = now_ns();
        let mut entries = self.entries.lock();
        let first = self.next();
        let count = new.len() as u64;
        let mut bytes = 0;
        for (index, entry) in (first..).zip(new) {
            let stored = Stored { index, at, entry };
            bytes += stored.weight();
            entries.backlog.push_back(stored);
        }
        self.backlog_bytes.fetch_add(bytes, Ordering::Relaxed);
        entries.charge.set(self.backlog_bytes());
        self.next.store(first + count, Ordering::Release);
    }

    /// About `bytes` of the entries from `index` on and before `until`. Advances `index` over them, and over those that are gone.
    pub fn read(&self, index: &mut u64, until: u64, bytes: usize) -> Vec<Stored> {
        let entries = self.entries.lock();
        let backlog = self.backlog_of(&entries);
        let until = until.min(backlog.end).max(*index);
        let offset =
            |index: u64| (index.clamp(backlog.start, backlog.end) - backlog.start) as usize;
        let older = entries.history.range(*index..until);
        let newer = entries.backlog.range(offset(*index)..offset(until));
        let mut read = Vec::new();
        let mut size = 0;
        for stored in older.chain(newer) {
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

    /// The index from which on the backlog fits into `bytes`. However large the last entry is, it stays.
    pub fn start_within(&self, bytes: usize) -> u64 {
        let entries = self.entries.lock();
        let mut left = self.backlog_bytes();
        for stored in &entries.backlog {
            if left <= bytes || stored.index + 1 == self.next() {
                return stored.index;
            }
            left -= stored.weight();
        }
        self.next()
    }

    /// Moves the backlog before an index into the history, but stops rather than lose an entry from the index `protected` on.
    /// Returns how many entries the log has lost.
    pub fn trim_before(
        &self,
        until: u64,
        protected: u64,
        topic: &Topic,
        alive: &WriterList,
    ) -> u64 {
        let mut entries = self.entries.lock();
        let Entries { history, backlog, charge } = &mut *entries;
        let count_before = history.len() + backlog.len();
        let history_bytes_before = history.bytes();
        let of_other_feeds = self.budget.used.load(Ordering::Relaxed) - history_bytes_before;
        let budget = self.budget.limit.saturating_sub(of_other_feeds);
        let may_go = |stored: &Stored, history: &History| {
            let fits = history.bytes() + stored.weight() <= budget;
            stored.index < protected || fits && history.can_absorb(stored, topic, protected)
        };
        let mut trimmed_bytes = 0;
        while let Some(stored) = backlog.pop_front_if(|it| it.index < until && may_go(it, history))
        {
            trimmed_bytes += stored.weight();
            history.add(stored, topic);
        }
        self.backlog_bytes.fetch_sub(trimmed_bytes, Ordering::Relaxed);
        charge.set(self.backlog_bytes());
        let backlog_start = backlog.front().map_or(self.next(), |next| next.index);
        if backlog_start <= protected {
            history.prune(topic, alive);
            while history.bytes() > budget && history.evict_oldest() {}
        }
        self.budget.used.fetch_add(history.bytes(), Ordering::Relaxed);
        self.budget.used.fetch_sub(history_bytes_before, Ordering::Relaxed);
        (count_before - history.len() - backlog.len()) as u64
    }
}
