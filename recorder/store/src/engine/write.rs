//! The write path of rows.
//!
//! A batch becomes one journal record, whose number is its *seq*. In the same hold of the lock its
//! rows enter the memtable, where queries see them until they are flushed to a file. So a batch is
//! needed in two forms: encoded for the journal, and as *runs* (columns of one table each).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tidewire_table::{Batch, Run, Table, wire};

use super::shared::Shared;
use super::state::EngineState;
use crate::base::{Manifest, StoreError, WITH_EVENTS, WITH_TYPED_FIELDS};
use crate::journal::record::{batch_crc, rows_head, rows_len};
use crate::rows::batch::encode;
use crate::rows::invalid_batch;

/// How long a writer waits under backpressure before it gets [`StoreError::Busy`].
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Where rows or samples come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteOrigin {
    /// A client of this store, which may refuse them.
    Client,
    /// This replica alone, which has to accept them.
    Local,
    /// The replicated log.
    Replicated,
    /// Another group, through the replicated log. They are not new.
    Moved,
}

impl WriteOrigin {
    /// Only a client's write is refused while space is low. The others may take what is left.
    #[inline]
    pub(super) fn may_use_disk_reserve(self) -> bool {
        self != Self::Client
    }

    /// Whether subscribers see the data, and it counts as written.
    #[inline]
    pub(super) fn is_new_data(self) -> bool {
        self != Self::Moved
    }

    /// Whether the other replicas of the group have the same data.
    fn is_replicated(self) -> bool {
        matches!(self, Self::Replicated | Self::Moved)
    }
}

impl Shared {
    /// Writes a client's rows and returns their seq.
    pub fn write(&self, batch: Batch) -> Result<u64, StoreError> {
        self.write_from(WriteOrigin::Client, batch)
    }

    /// Writes rows and returns their seq. An empty batch gets the last seq that was assigned.
    pub fn write_from(&self, origin: WriteOrigin, batch: Batch) -> Result<u64, StoreError> {
        match encode(batch)? {
            Some((batch, runs)) => self.insert(&batch, runs, origin),
            None => Ok(self.state.lock().journal.last_seq()),
        }
    }

    /// Writes a batch that is encoded already, as in the replicated log.
    pub fn write_bytes(&self, batch: &[u8], origin: WriteOrigin) -> Result<u64, StoreError> {
        let runs = wire::get(batch, &self.registry()).map_err(invalid_batch)?;
        self.insert(batch, runs, origin)
    }

    fn insert(
        &self,
        encoded: &[u8],
        runs: Vec<(Arc<Table>, Run)>,
        origin: WriteOrigin,
    ) -> Result<u64, StoreError> {
        self.raise_format(&runs)?;
        let row_count: usize = runs.iter().map(|(_, run)| run.len()).sum();
        let crc = batch_crc(encoded);
        let mut runs: Vec<_> =
            runs.into_iter().map(|(table, run)| (table, Arc::new(run))).collect();

        let mut state = self.wait_for_row_capacity(rows_len(encoded.len()), origin)?;
        if runs.iter().any(|(table, _)| table.is_dropped()) {
            // A table was dropped since the batch was begun. These rows create a new one.
            let new_runs = wire::get(encoded, &self.registry()).map_err(invalid_batch)?;
            runs = new_runs.into_iter().map(|(table, run)| (table, Arc::new(run))).collect();
        }

        let seq = state.take_seqs(1);
        let head = rows_head(seq, encoded.len(), row_count, &crc);
        let wakes_commit = state.journal.push(seq, self.options.commit_bytes, |out| {
            out.extend_from_slice(&head);
            out.extend_from_slice(encoded);
        });
        state.update_charge();

        if state.tables.active.first_seq.is_none() {
            // The memtable pins the journal from here on, and is flushed before that grows too
            // long.
            let journalled = state.journal.total_bytes();
            Arc::make_mut(&mut state.tables.active).journalled = journalled;
        }
        if origin.is_new_data() {
            state.subscribers.rows(seq, &runs);
            self.written.fetch_add(row_count as u64, Ordering::Relaxed);
        }
        state.tables.add(seq, runs);
        if !origin.is_replicated() {
            // This memtable can no longer be exchanged for the files of another replica.
            Arc::make_mut(&mut state.tables.active).is_own = true;
        }

        let (flush_bytes, _) = state.tables.limits(&self.options);
        if state.tables.active.bytes >= flush_bytes && state.tables.frozen.is_none() {
            self.wake_flush.notify_one();
        }
        if wakes_commit {
            self.wake_commit.notify_one();
        }
        Ok(seq)
    }

    /// Raises the manifest's format if these tables need it. Older releases would merge the rows of
    /// an event table, and misread decimals, timestamps and lists.
    fn raise_format(&self, runs: &[(Arc<Table>, Run)]) -> Result<(), StoreError> {
        let needed = runs.iter().filter_map(|(table, _)| needed_format(table)).max();
        if let Some(needed) = needed
            && self.known_format.load(Ordering::Acquire) < needed
        {
            Manifest::raise(&*self.options.files, &self.dir, needed)?;
            self.known_format.fetch_max(needed, Ordering::Release);
        }
        Ok(())
    }

    /// Backpressure for rows. Unlike that for samples it times out, since a client can retry.
    fn wait_for_row_capacity(
        &self,
        bytes: usize,
        origin: WriteOrigin,
    ) -> Result<parking_lot::MutexGuard<'_, EngineState>, StoreError> {
        let until = Instant::now() + WRITE_TIMEOUT;
        loop {
            let mut state = self.wait_for_capacity(bytes, origin)?;
            let (_, max_bytes) = state.tables.limits(&self.options);
            let is_full = state.tables.bytes() > max_bytes;
            if !state.flush.is_paused() && !is_full {
                return Ok(state);
            }

            if is_full && let Some(refusal) = state.flush.worker.refusal() {
                return Err(refusal.error(self.options.min_free_bytes));
            }
            self.wake_flush.notify_one();
            if self.progress.wait_until(&mut state, until).timed_out() {
                return Err(StoreError::Busy { dir: self.dir.clone() });
            }
        }
    }

    /// Returns once all rows written so far are in files.
    pub fn flush_rows(&self) -> Result<(), StoreError> {
        let mut state = self.state.lock();
        state.flush.worker.request();
        self.wake_flush.notify_all();
        self.await_worker(state, |state| &state.flush.worker)
    }
}

/// The format version that the columns of a table need, unless any will do.
fn needed_format(table: &Table) -> Option<u64> {
    let schema = table.schema.read();
    if schema.has_timestamps_or_lists() {
        return Some(WITH_TYPED_FIELDS);
    }
    schema.has_special_columns().then_some(WITH_EVENTS)
}
