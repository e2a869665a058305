//! Rows in: one record in the journal, and the same rows in memory.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_table::{Batch, Run, Table, wire};

use super::shared::Shared;
use super::state::State;
use crate::StoreError;
use crate::journal::record::{batch_crc, rows_head, rows_len};
use crate::rows::batch::{encode, no_batch};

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

impl Shared {
    /// Takes rows in and returns their seq.
    pub fn write(&self, batch: Batch) -> Result<u64, StoreError> {
        self.write_of(Whose::Own, batch)
    }

    /// The same for a batch that others have agreed on, or have already.
    pub fn write_of(&self, whose: Whose, batch: Batch) -> Result<u64, StoreError> {
        match encode(batch)? {
            Some((batch, runs)) => self.enter(&batch, runs, whose),
            None => Ok(self.state.lock().journal.last_seq()),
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
        let seq = state.take_seqs(1);
        let head = rows_head(seq, batch.len(), rows, &crc);
        let wake = state.journal.push(seq, self.options.commit_bytes, |out| {
            out.extend_from_slice(&head);
            out.extend_from_slice(batch);
        });
        if state.tables.active.first_seq.is_none() {
            let journalled = state.journal.total_bytes();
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
            if !state.flush.is_paused() && !full {
                return Ok(state);
            }
            if let Some(refusal) = state.flush.worker.refusal().filter(|_| full) {
                return Err(refusal.error(self.options.min_free_bytes));
            }
            self.flush.notify_one();
            if self.progress.wait_until(&mut state, until).timed_out() {
                return Err(StoreError::Busy { dir: self.dir.clone() });
            }
        }
    }

    /// Returns once all rows written so far are in files.
    pub fn flush_all(&self) -> Result<(), StoreError> {
        let mut state = self.state.lock();
        state.flush.worker.request();
        self.flush.notify_all();
        self.await_worker(state, |state| &state.flush.worker)
    }
}
