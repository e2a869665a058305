//! Writes the rows of a broker's buffer to a store in the same process, as `tidewire serve` has.
//!
//! No bus lies between them, so the store's own sync confirms the rows. One position in the
//! buffer is then all the progress that there is. The store gets each row at once, but nobody waits
//! for its sync: until then the buffer has the row.

use std::io;
use std::time::{Duration, Instant};

use tidewire_log::sync;

use super::progress::ForwardProgress;
use super::{IDLE_INTERVAL, SHUTDOWN_GRACE, report_damage};
use crate::Reject;
use crate::mqtt::buffer::RowBuffer;
use crate::mqtt::stats::BrokerStats;

/// The rows in about this much of the buffer share one sync of the store.
const BATCH_BYTES: u64 = 4 << 20;

/// The pause after a write, so that the store gets a steady trickle of messages in batches.
const BATCH_DELAY: Duration = Duration::from_millis(20);

/// The pause after the store has refused a write.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// A row on its way to a [`RowStore`].
pub struct StoredRow {
    pub table: String,
    /// The time of the row, in ns since the Unix epoch.
    pub time: i64,
    /// A `tidewire::line::Row` in CDR.
    pub payload: Vec<u8>,
}

/// Where [`run_into_store`](crate::mqtt::run_into_store) puts its rows.
pub trait RowStore: Sync {
    /// Whether a table keeps several rows of one series and time.
    fn keeps_events(&self, table: &str) -> bool;

    /// Returns once the rows are durable, with the reason for each that can never be stored.
    ///
    /// # Errors
    /// The store takes no rows now. All of them are then offered again.
    fn write(&self, rows: Vec<StoredRow>) -> io::Result<Vec<Reject>>;

    /// Like [`Self::write`], but the rows need not be durable before the next [`Self::sync`].
    ///
    /// # Errors
    /// Those of [`Self::write`].
    fn append(&self, rows: Vec<StoredRow>) -> io::Result<Vec<Reject>> {
        self.write(rows)
    }

    /// Returns once all appended rows are durable.
    ///
    /// # Errors
    /// They are not durable yet. The store keeps them, and this is called again.
    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

/// The rows for one write to the store.
struct StoreBatch {
    rows: Vec<StoredRow>,
    /// The position in the buffer that follows them.
    end: u64,
    damaged_bytes: u64,
}

pub(in crate::mqtt) struct DirectForwarder<'a> {
    buffer: &'a RowBuffer,
    store: &'a dyn RowStore,
    stats: &'a BrokerStats,
    /// The store has all rows before `scanned` on its disk.
    progress: ForwardProgress,
    /// The store has been given all rows before this position.
    appended: u64,
    /// When the store has to be synced, if it has rows beyond `progress`.
    sync_due: Option<Instant>,
}

impl<'a> DirectForwarder<'a> {
    /// Resumes after the rows that the last run has stored.
    pub fn open(
        buffer: &'a RowBuffer,
        store: &'a dyn RowStore,
        stats: &'a BrokerStats,
    ) -> io::Result<Self> {
        let range = buffer.range();
        let saved = ForwardProgress::load(buffer.dir())?;
        // The buffer may have been moved here from an ingress, which follows each table.
        let scanned = saved.confirmed_by_all().clamp(range.start, range.end);
        let progress = ForwardProgress { scanned, ..ForwardProgress::default() };
        progress.save_synced(buffer.dir())?;
        Ok(Self { buffer, store, stats, progress, appended: scanned, sync_due: None })
    }

    /// Runs until shortly after `stopped`. What is not stored by then stays in the buffer.
    pub fn run(mut self, stopped: &dyn Fn() -> bool) -> io::Result<()> {
        let mut deadline = None;
        loop {
            if stopped() {
                deadline.get_or_insert(Instant::now() + SHUTDOWN_GRACE);
            }

            let end = self.buffer.range().end;
            let new_bytes = end - self.appended;
            let is_last =
                deadline.is_some_and(|deadline| new_bytes == 0 || Instant::now() >= deadline);
            if is_last || self.is_sync_due() {
                self.confirm()?;
            }
            self.stats.state.lock().waiting_bytes = end - self.progress.scanned;
            if is_last {
                return Ok(());
            }
            if new_bytes == 0 {
                self.buffer.wait(self.appended, self.longest_sleep());
                continue;
            }

            self.append_until(self.appended + new_bytes.min(BATCH_BYTES))?;
            if new_bytes < BATCH_BYTES {
                std::thread::sleep(BATCH_DELAY);
            }
        }
    }

    fn longest_sleep(&self) -> Duration {
        let until_sync = self.sync_due.map(|due| due.saturating_duration_since(Instant::now()));
        until_sync.map_or(IDLE_INTERVAL, |until_sync| until_sync.min(IDLE_INTERVAL))
    }

    fn is_sync_due(&self) -> bool {
        let Some(due) = self.sync_due else { return false };
        let has_much = self.appended - self.progress.scanned >= sync::MAX_UNSYNCED_BYTES as u64;
        // The subscriber is about to wait for the space that a sync releases.
        let needs_space = self.buffer.oldest_segment_if_nearly_full().is_some();
        has_much || needs_space || Instant::now() >= due
    }

    /// Gives the store the rows up to at least `end`. If it refuses, they stay for the next call.
    fn append_until(&mut self, end: u64) -> io::Result<()> {
        let batch = self.read_until(end)?;
        let Some(rejects) = self.unless_refused(self.store.append(batch.rows)) else {
            return Ok(());
        };
        for reject in &rejects {
            self.stats.endpoint.reject(reject, &"the buffer");
        }
        // Damage is counted only now, since each retry reads it again.
        report_damage(batch.damaged_bytes, self.buffer, self.stats);

        self.appended = batch.end;
        self.sync_due.get_or_insert_with(|| sync::next_due(sync::interval()));
        Ok(())
    }

    /// Syncs the store, and releases the rows that it has.
    fn confirm(&mut self) -> io::Result<()> {
        if self.sync_due.is_none() || self.unless_refused(self.store.sync()).is_none() {
            return Ok(());
        }
        self.sync_due = None;
        self.progress.scanned = self.appended;
        if let Err(error) = self.progress.save(self.buffer.dir()) {
            tracing::debug!(%error, "the next start writes these rows again");
        }
        self.buffer.release(self.appended)
    }

    /// Reports whether the store works, and pauses if it does not.
    fn unless_refused<T>(&self, result: io::Result<T>) -> Option<T> {
        let was_refused_before =
            std::mem::replace(&mut self.stats.state.lock().awaits_recorder, result.is_err());
        if let Err(error) = &result {
            if !was_refused_before {
                let dir = self.buffer.dir().display();
                tracing::warn!("{}: rows wait in {dir}: {error}", self.stats.name);
            }
            std::thread::sleep(RETRY_DELAY);
        }
        result.ok()
    }

    fn read_until(&self, end: u64) -> io::Result<StoreBatch> {
        let mut batch = StoreBatch { rows: Vec::new(), end: self.appended, damaged_bytes: 0 };
        while batch.end < end {
            let outcome = self.buffer.read(batch.end, |_, row| {
                let (time, payload) = row.for_table(self.store.keeps_events(row.table));
                let table = row.table.to_owned();
                batch.rows.push(StoredRow { table, time, payload: payload.into_owned() });
                true
            })?;
            batch.end = outcome.next_position;
            batch.damaged_bytes += outcome.damaged_bytes;
        }
        Ok(batch)
    }
}
