//! The rows' part of the engine state.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_table::part::Cache;
use tidewire_table::{Registry, Run, Table, TableName};

use super::file::Parts;
use super::memtable::Memory;
use super::remote::Borrowed;
use super::snapshot::Tables;
use crate::StoreOptions;
use crate::base::worker::WorkerStatus;
use crate::catalog::retention::Keep;
use crate::catalog::tables::Catalog;
use crate::index::marks::AllMarks;
use crate::index::rollup::Rollup;
use crate::index::volumes::Volumes;

/// What the store's lock protects of the tables.
#[derive(Clone, Debug, Default)]
pub struct TableState {
    pub catalog: Arc<Catalog>,
    /// Rows that come in.
    pub active: Arc<Memory>,
    /// Rows that are being written to files.
    pub frozen: Option<Arc<Memory>>,
    pub keep: Arc<Keep>,
    pub parts: Arc<Parts>,
    pub volumes: Arc<Volumes>,
    /// Others are about to bring files of the rows in memory.
    pub waits: bool,
    /// Files of volumes that are not here.
    pub borrowed: Arc<Borrowed>,
    pub rollups: Arc<[Rollup]>,
    pub marks: Arc<AllMarks>,
}

impl TableState {
    /// The smallest seq whose rows are in no file.
    pub fn first_unsealed(&self) -> Option<u64> {
        let memories = self.frozen.iter().chain([&self.active]);
        memories.filter_map(|memory| memory.first_seq).min()
    }

    /// Bytes in memory that are in no file.
    pub fn bytes(&self) -> usize {
        self.active.bytes + self.frozen.as_ref().map_or(0, |memory| memory.bytes)
    }

    /// Rows in files and in memory, and those that others keep.
    pub fn rows(&self) -> u64 {
        let files: u64 = self.parts.files.iter().map(|file| file.entry.rows).sum();
        let away: u64 = self.volumes.away().map(|(_, away)| away.rows).sum();
        files + away + self.active.rows + self.frozen.as_ref().map_or(0, |memory| memory.rows)
    }

    /// Whether somebody else may have rows of a table.
    pub fn may_be_away(&self, table: &TableName) -> bool {
        let mut away = self.volumes.away().filter(|(_, content)| content.rows > 0);
        let lender = self.borrowed.lender();
        away.any(|(volume, _)| lender.as_ref().is_none_or(|it| it.may_have(volume.id, table)))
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

    pub fn snapshot(&self, registry: &Arc<Registry>, cache: &Arc<Cache>) -> Tables {
        let memories = self.frozen.iter().chain([&self.active]);
        let memories = memories.filter(|memory| memory.first_seq.is_some()).cloned().collect();
        Tables {
            registry: registry.clone(),
            catalog: self.catalog.clone(),
            parts: self.parts.clone(),
            volumes: self.volumes.clone(),
            borrowed: self.borrowed.clone(),
            cache: cache.clone(),
            memories,
            rollups: self.rollups.clone(),
            marks: self.marks.clone(),
            whole: self.catalog.clone(),
        }
    }

    /// Bytes in memory from which on a file is worth it, and those that writers wait for.
    pub fn limits(&self, options: &StoreOptions) -> (usize, usize) {
        let most = options.max_unsealed_bytes;
        // Who makes the files has up to `most` in memory, and they take a moment to come.
        if self.waits { (most + most / 2, 2 * most) } else { (most / 2, most) }
    }

    pub(crate) fn takes(&self, after: Option<u64>, through: u64) -> bool {
        let first = self.active.first_seq.filter(|first| *first <= through);
        let has_all = |first| after.is_none_or(|after| first > after);
        // No file has anything of two volumes.
        let divided = |first| self.volumes.seqs().any(|end| (first..through).contains(&end));
        let fits = first.is_some_and(|first| has_all(first) && !divided(first));
        fits && self.frozen.is_none() && !self.active.is_own
    }

    /// Whether the active memtable is large or old enough to be flushed.
    pub(crate) fn is_flush_due(&self, options: &StoreOptions, journalled: u64) -> bool {
        let memory = &self.active;
        // Where others make files of the same rows, theirs come first.
        let longer = if self.waits { 2 } else { 1 };
        let old = |since: Option<Instant>, age: Duration| {
            since.is_some_and(|since| since.elapsed() >= age * longer)
        };
        memory.bytes >= self.limits(options).0
            || old(memory.since, options.block_age * PATIENCE)
            || (memory.bytes >= LITTLE && old(memory.last, options.block_age))
            || journalled - memory.journalled >= JOURNAL * u64::from(longer)
    }
}

/// Rows wait for others so many times longer than samples do.
const PATIENCE: u32 = 60;

/// Fewer bytes than this are no reason to write a file just because nothing else comes.
const LITTLE: usize = 1 << 20;

/// Journal bytes that may be held back for a few rows.
const JOURNAL: u64 = 256 << 20;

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
