//! The current state of all tables, as the engine and each reader keep it, and the rules for when
//! rows are flushed.
//!
//! A *seq* is the sequence number of a write in the journal. In a cluster, one replica may flush
//! and *ship* its files to the others. An offloaded *volume* is a portion of old data that is
//! stored elsewhere.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_memory::Share;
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

/// The memtable is flushed after this many times `block_age`.
const MAX_AGE_FACTOR: u32 = 60;

/// A smaller memtable is not flushed just because writes have paused.
const MIN_IDLE_FLUSH_BYTES: usize = 1 << 20;

/// The memtable is flushed once the journal has grown by this much since its first rows, which keep
/// all later segments from being removed. A reader has to hold them in memory.
const MAX_PINNED_JOURNAL: Share = Share::one_in(16).at_most(256 << 20);

/// The current version of the tables: memtables, files and metadata. Cloning it is cheap.
#[derive(Clone, Debug, Default)]
pub struct TableState {
    pub catalog: Arc<Catalog>,
    /// The memtable that takes writes.
    pub active: Arc<Memtable>,
    /// The memtable that is being flushed.
    pub frozen: Option<Arc<Memtable>>,
    pub keep: Arc<Retention>,
    /// The local row files.
    pub parts: Arc<Parts>,
    pub volumes: Arc<Volumes>,
    /// Whether another replica will ship files for the rows in the memtable.
    pub waits: bool,
    /// Open files of offloaded volumes.
    pub borrowed: Arc<Borrowed>,
    pub rollups: Arc<[Rollup]>,
    /// The marks say for which times each rollup is up to date.
    pub marks: Arc<AllMarks>,
}

impl TableState {
    /// The memtables, the older one first.
    fn memtables(&self) -> impl Iterator<Item = &Arc<Memtable>> {
        self.frozen.iter().chain([&self.active])
    }

    /// The smallest seq whose rows are in no file.
    pub fn first_unsealed(&self) -> Option<u64> {
        self.memtables().filter_map(|memtable| memtable.first_seq).min()
    }

    /// The size of both memtables.
    pub fn bytes(&self) -> usize {
        self.memtables().map(|memtable| memtable.bytes).sum()
    }

    /// Rows in files, memtables and offloaded volumes.
    pub fn rows(&self) -> u64 {
        let offloaded: u64 = self.volumes.away().map(|(_, content)| content.rows).sum();
        let in_memory: u64 = self.memtables().map(|memtable| memtable.rows).sum();
        self.parts.rows() + offloaded + in_memory
    }

    /// Whether an offloaded volume may have rows of a table.
    pub fn may_be_away(&self, table: &TableName) -> bool {
        let mut away = self.volumes.away().filter(|(_, content)| content.rows > 0);
        let source = self.borrowed.source();
        away.any(|(volume, _)| {
            source.as_ref().is_none_or(|source| source.may_have(volume.id, table))
        })
    }

    /// Adds the rows of one write, and creates the tables and databases that are new.
    pub fn add(&mut self, seq: u64, runs: Vec<(Arc<Table>, Arc<Run>)>) {
        for (table, _) in &runs {
            if !self.catalog.tables.contains(&table.name) {
                Arc::make_mut(&mut self.catalog).add_table(table.name.clone());
            }
        }
        Arc::make_mut(&mut self.active).add(seq, runs);
    }

    /// Replaces the handles of all row files with unopened ones, for use with another registry.
    /// Snapshots keep their handles.
    pub(crate) fn close_files(&mut self, dir: &Path) {
        self.parts = self.parts.unopened().into();
        let borrowed = Borrowed::of(dir, self.borrowed.tier);
        borrowed.set_source(self.borrowed.source());
        self.borrowed = borrowed;
    }

    pub fn snapshot(&self, registry: &Arc<Registry>, cache: &Arc<Cache>) -> Tables {
        let memtables =
            self.memtables().filter(|memtable| memtable.first_seq.is_some()).cloned().collect();
        Tables {
            registry: registry.clone(),
            catalog: self.catalog.clone(),
            parts: self.parts.clone(),
            volumes: self.volumes.clone(),
            borrowed: self.borrowed.clone(),
            generation: self.borrowed.generation(),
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

    /// Whether shipped files with the rows of the seqs after `after`, up to `through`, can replace
    /// the oldest rows of the memtable.
    pub(crate) fn accepts_shipped(&self, after: Option<u64>, through: u64) -> bool {
        let Some(first) = self.active.first_seq else { return false };
        let has_oldest_rows = first <= through && after.is_none_or(|after| first > after);
        // No file may span two volumes.
        let spans_volumes = self.volumes.seqs().any(|end| (first..through).contains(&end));
        let is_flushing = self.frozen.is_some();
        let has_unreplicated_rows = self.active.is_own;
        has_oldest_rows && !spans_volumes && !is_flushing && !has_unreplicated_rows
    }

    /// Whether the active memtable is large or old enough to be flushed. `journalled` is the number
    /// of bytes that the journal has taken since the store was opened.
    pub(crate) fn is_flush_due(&self, options: &StoreOptions, journalled: u64) -> bool {
        let memtable = &self.active;
        let (flush_bytes, _) = self.limits(options);
        if memtable.bytes >= flush_bytes {
            return true;
        }

        // If the leader ships its files, give them time to arrive.
        let leeway = if self.waits { 2 } else { 1 };
        if has_elapsed(memtable.since, options.block_age * MAX_AGE_FACTOR, leeway) {
            return true;
        }
        if memtable.bytes >= MIN_IDLE_FLUSH_BYTES
            && has_elapsed(memtable.last, options.block_age, leeway)
        {
            return true;
        }

        let pinned_bytes = journalled - memtable.journalled;
        pinned_bytes >= MAX_PINNED_JOURNAL.bytes() as u64 * u64::from(leeway)
    }
}

/// Whether `factor` times `age` has passed since an event, if that has happened at all.
fn has_elapsed(since: Option<Instant>, age: Duration, factor: u32) -> bool {
    since.is_some_and(|since| since.elapsed() >= age * factor)
}

/// Coordinates flushes with writers. It is apart from [`TableState`], which readers have too.
#[derive(Debug, Default)]
pub struct FlushControl {
    /// The status of the flush thread.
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
