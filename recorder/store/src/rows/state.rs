//! The rows' part of the engine state.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_table::part::Cache;
use tidewire_table::{Registry, Run, Table, TableName};

use super::file::Parts;
use super::memtable::Memtable;
use super::remote::Borrowed;
use super::snapshot::Tables;
use crate::base::{StoreOptions, WorkerStatus};
use crate::catalog::Retention;
use crate::catalog::tables::Catalog;
use crate::index::{AllMarks, Rollup, Volumes};

/// The current version of the tables: memtables, files and metadata. Cloning it is cheap.
#[derive(Clone, Debug, Default)]
pub struct TableState {
    pub catalog: Arc<Catalog>,
    /// The memtable that takes writes.
    pub active: Arc<Memtable>,
    /// The memtable that is being flushed.
    pub frozen: Option<Arc<Memtable>>,
    pub keep: Arc<Retention>,
    pub parts: Arc<Parts>,
    pub volumes: Arc<Volumes>,
    /// Another replica will ship files for the rows in the memtable.
    pub waits: bool,
    /// Open files of offloaded volumes.
    pub borrowed: Arc<Borrowed>,
    pub rollups: Arc<[Rollup]>,
    pub marks: Arc<AllMarks>,
}

impl TableState {
    /// The smallest seq whose rows are in no file.
    pub fn first_unsealed(&self) -> Option<u64> {
        let memtables = self.frozen.iter().chain([&self.active]);
        memtables.filter_map(|memtable| memtable.first_seq).min()
    }

    /// The size of both memtables.
    pub fn bytes(&self) -> usize {
        self.active.bytes + self.frozen.as_ref().map_or(0, |memtable| memtable.bytes)
    }

    /// Rows in files, memtables and offloaded volumes.
    pub fn rows(&self) -> u64 {
        let files = self.parts.rows();
        let away: u64 = self.volumes.away().map(|(_, away)| away.rows).sum();
        files + away + self.active.rows + self.frozen.as_ref().map_or(0, |memtable| memtable.rows)
    }

    /// Whether an offloaded volume may have rows of a table.
    pub fn may_be_away(&self, table: &TableName) -> bool {
        let mut away = self.volumes.away().filter(|(_, content)| content.rows > 0);
        let source = self.borrowed.source();
        away.any(|(volume, _)| source.as_ref().is_none_or(|it| it.may_have(volume.id, table)))
    }

    pub fn add(&mut self, seq: u64, runs: Vec<(Arc<Table>, Arc<Run>)>) {
        for (table, _) in &runs {
            if !self.catalog.tables.contains(&table.name) {
                let catalog = Arc::make_mut(&mut self.catalog);
                catalog.databases.entry(table.name.database.clone()).or_default();
                catalog.tables.insert(table.name.clone());
            }
        }
        Arc::make_mut(&mut self.active).add(seq, runs);
    }

    /// Has all row files opened again, with another registry. Snapshots keep their handles.
    pub(crate) fn close_files(&mut self, dir: &Path) {
        self.parts = self.parts.unopened().into();
        let borrowed = Borrowed::of(dir);
        borrowed.set_source(self.borrowed.source());
        self.borrowed = borrowed;
    }

    pub fn snapshot(&self, registry: &Arc<Registry>, cache: &Arc<Cache>) -> Tables {
        let memtables = self.frozen.iter().chain([&self.active]);
        let memtables =
            memtables.filter(|memtable| memtable.first_seq.is_some()).cloned().collect();
        Tables {
            registry: registry.clone(),
            catalog: self.catalog.clone(),
            parts: self.parts.clone(),
            volumes: self.volumes.clone(),
            borrowed: self.borrowed.clone(),
            cache: cache.clone(),
            memtables,
            rollups: self.rollups.clone(),
            marks: self.marks.clone(),
            whole: self.catalog.clone(),
            replaced_files: None,
        }
    }

    /// The memtable sizes in bytes at which a flush begins and at which writers wait.
    pub fn limits(&self, options: &StoreOptions) -> (usize, usize) {
        let limit = options.max_unsealed_bytes;
        // The shipping replica buffers up to `limit` bytes, and its files take a moment to arrive.
        if self.waits { (limit + limit / 2, 2 * limit) } else { (limit / 2, limit) }
    }

    pub(crate) fn accepts_shipped(&self, after: Option<u64>, through: u64) -> bool {
        let first = self.active.first_seq.filter(|first| *first <= through);
        let has_all = |first| after.is_none_or(|after| first > after);
        // No file spans two volumes.
        let divided = |first| self.volumes.seqs().any(|end| (first..through).contains(&end));
        let fits = first.is_some_and(|first| has_all(first) && !divided(first));
        fits && self.frozen.is_none() && !self.active.is_own
    }

    /// Whether the active memtable is large or old enough to be flushed.
    pub(crate) fn is_flush_due(&self, options: &StoreOptions, journalled: u64) -> bool {
        let memtable = &self.active;
        // If the leader ships its files, give them time to arrive.
        let longer = if self.waits { 2 } else { 1 };
        let old = |since: Option<Instant>, age: Duration| {
            since.is_some_and(|since| since.elapsed() >= age * longer)
        };
        memtable.bytes >= self.limits(options).0
            || old(memtable.since, options.block_age * MAX_AGE_FACTOR)
            || (memtable.bytes >= MIN_IDLE_FLUSH_BYTES && old(memtable.last, options.block_age))
            || journalled - memtable.journalled >= MAX_PINNED_JOURNAL_BYTES * u64::from(longer)
    }
}

/// The memtable is flushed after this many times `block_age`.
const MAX_AGE_FACTOR: u32 = 60;

/// A smaller memtable is not flushed just because writes have paused.
const MIN_IDLE_FLUSH_BYTES: usize = 1 << 20;

/// The memtable is flushed once it pins this much of the journal.
const MAX_PINNED_JOURNAL_BYTES: u64 = 256 << 20;

/// Coordinates flushes with writers. It is apart from [`TableState`], which readers have too.
#[derive(Debug, Default)]
pub struct FlushControl {
    /// The flush thread.
    pub worker: WorkerStatus,
    /// The number of deletions that hold back writers.
    pauses: usize,
}

impl FlushControl {
    pub fn pause_writes(&mut self) {
        self.pauses += 1;
    }

    pub fn resume_writes(&mut self) {
        self.pauses -= 1;
    }

    pub fn is_paused(&self) -> bool {
        self.pauses > 0
    }
}
