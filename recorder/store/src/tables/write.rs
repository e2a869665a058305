//! Rows in: one record in the journal, and the same rows in memory.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_table::part::Cache;
use tidewire_table::{Batch, Registry, Run, Table, TableName, wire};

use super::snapshot::Catalog;
use super::{Keep, Memory, Parts, Tables};
use crate::StoreError;
use crate::journal::record::{MAX_BODY, PREFIX, batch_crc, rows_head, rows_len};
use crate::rollups::{AllMarks, Rollup};
use crate::store::state::{Shared, State};
use crate::volumes::{Borrowed, Volumes};

/// How long a writer waits for room before it is told to come again.
const PATIENCE: Duration = Duration::from_secs(10);

/// Who has rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Whose {
    /// This store, which may refuse them.
    Own,
    /// This store, which has to take them.
    Kept,
    /// All that have agreed on them.
    All,
}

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
}

impl Shared {
    pub fn tables(&self) -> Tables {
        self.state.lock().tables.snapshot(&self.registry, &self.cache)
    }

    /// Takes rows in and returns their seq.
    pub fn write(&self, batch: Batch) -> Result<u64, StoreError> {
        match encode(batch)? {
            Some((batch, runs)) => self.enter(&batch, runs, Whose::Own),
            None => Ok(self.state.lock().next_seq - 1),
        }
    }

    /// The same for a batch that others have agreed on, or have already.
    pub fn write_of(&self, whose: Whose, batch: Batch) -> Result<u64, StoreError> {
        match encode(batch)? {
            Some((batch, runs)) => self.enter(&batch, runs, whose),
            None => Ok(self.state.lock().next_seq - 1),
        }
    }

    /// The same, as bytes.
    pub fn write_bytes(&self, batch: &[u8]) -> Result<u64, StoreError> {
        let runs = wire::get(batch, &self.registry).map_err(no_batch)?;
        self.enter(batch, runs, Whose::All)
    }

    fn enter(
        &self,
        batch: &[u8],
        runs: Vec<(Arc<Table>, Run)>,
        whose: Whose,
    ) -> Result<u64, StoreError> {
        let rows = runs.iter().map(|(_, run)| run.len()).sum();
        let crc = batch_crc(batch);
        let mut runs: Vec<_> =
            runs.into_iter().map(|(table, run)| (table, Arc::new(run))).collect();
        let mut state = self.room_for_rows(rows_len(batch.len()), whose != Whose::Own)?;
        if runs.iter().any(|(table, _)| table.is_dropped()) {
            // Somebody has dropped a table since the batch was begun: these rows make a new one.
            let again = wire::get(batch, &self.registry).map_err(no_batch)?;
            runs = again.into_iter().map(|(table, run)| (table, Arc::new(run))).collect();
        }
        let seq = state.take_seq();
        let head = rows_head(seq, batch.len(), rows, &crc);
        let wake = state.journal(seq, self.options.commit_bytes, |out| {
            out.extend_from_slice(&head);
            out.extend_from_slice(batch);
        });
        if state.tables.active.first_seq.is_none() {
            let journalled = state.journalled;
            Arc::make_mut(&mut state.tables.active).journalled = journalled;
        }
        state.followers.rows(seq, &runs);
        state.tables.add(seq, runs);
        if whose != Whose::All {
            Arc::make_mut(&mut state.tables.active).is_own = true;
        }
        let full = state.tables.active.bytes >= state.tables.limits(&self.options).0;
        if full && state.tables.frozen.is_none() {
            self.flush.notify_one();
        }
        if wake {
            self.commit.notify_one();
        }
        Ok(seq)
    }

    /// As for samples, but nobody waits for ever: who sends rows can send them again.
    fn room_for_rows(
        &self,
        bytes: usize,
        agreed: bool,
    ) -> Result<parking_lot::MutexGuard<'_, State>, StoreError> {
        let until = Instant::now() + PATIENCE;
        loop {
            let mut state = self.room(bytes, agreed)?;
            let full = state.tables.bytes() > state.tables.limits(&self.options).1;
            if state.paused == 0 && !full {
                return Ok(state);
            }
            if let Some(refusal) = state.part_refusal.as_ref().filter(|_| full) {
                return Err(refusal.error(self.options.min_free_bytes));
            }
            self.flush.notify_one();
            if self.progress.wait_until(&mut state, until).timed_out() {
                return Err(StoreError::Busy { dir: self.dir.clone() });
            }
        }
    }

    /// Returns once everything up to a seq is on disk.
    pub fn wait(&self, seq: u64) -> Result<(), StoreError> {
        self.sync_to(seq).map(drop)
    }
}

/// The rows of a batch, and as bytes. `None` if there are none.
pub fn encode(batch: Batch) -> Result<Option<Encoded>, StoreError> {
    let runs = batch.into_runs();
    if runs.iter().all(|(_, run)| run.is_empty()) {
        return Ok(None);
    }
    let mut bytes = Vec::new();
    wire::put(&mut bytes, &runs);
    let len = rows_len(bytes.len());
    if len - PREFIX > MAX_BODY {
        return Err(StoreError::TooLarge { bytes: len, max: MAX_BODY });
    }
    Ok(Some((bytes, runs)))
}

type Encoded = (Vec<u8>, Vec<(Arc<Table>, Run)>);

/// The bytes of a batch alone, for others than the journal.
pub fn bytes(batch: Batch) -> Result<Option<Vec<u8>>, StoreError> {
    Ok(encode(batch)?.map(|(bytes, _)| bytes))
}

fn no_batch(what: &'static str) -> StoreError {
    StoreError::Option { option: "batch", what: what.into() }
}
