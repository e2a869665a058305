//! Writes the rows of a broker's buffer to a store in the same process, as `tidewire serve` has.
//!
//! No bus lies between them, so the store's own commit confirms the rows. One position in the
//! buffer is then all the progress that there is.

use std::io;
use std::time::{Duration, Instant};

use super::progress::ForwardProgress;
use super::{IDLE_INTERVAL, SHUTDOWN_GRACE, report_damage};
use crate::Reject;
use crate::mqtt::buffer::RowBuffer;
use crate::mqtt::stats::BrokerStats;

/// The rows in about this much of the buffer share one sync of the store.
const BATCH_BYTES: u64 = 4 << 20;

/// The pause after a write, so that a steady trickle of messages does not keep the disk syncing.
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
    /// The store has all rows before `scanned`.
    progress: ForwardProgress,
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
        Ok(Self { buffer, store, stats, progress })
    }

    /// Runs until shortly after `stopped`. What is not stored by then stays in the buffer.
    pub fn run(mut self, stopped: &dyn Fn() -> bool) -> io::Result<()> {
        let mut deadline = None;
        loop {
            if stopped() {
                deadline.get_or_insert(Instant::now() + SHUTDOWN_GRACE);
            }

            let waiting_bytes = self.buffer.range().end - self.progress.scanned;
            self.stats.state.lock().waiting_bytes = waiting_bytes;
            if deadline.is_some_and(|deadline| waiting_bytes == 0 || Instant::now() >= deadline) {
                return Ok(());
            }
            if waiting_bytes == 0 {
                self.buffer.wait(self.progress.scanned, IDLE_INTERVAL);
                continue;
            }

            self.write_until(self.progress.scanned + waiting_bytes.min(BATCH_BYTES))?;
            if waiting_bytes < BATCH_BYTES {
                std::thread::sleep(BATCH_DELAY);
            }
        }
    }

    /// Stores and releases the rows up to at least `end`. If the store refuses, they stay for the
    /// next call.
    fn write_until(&mut self, end: u64) -> io::Result<()> {
        let dir = self.buffer.dir();
        let batch = self.read_until(end)?;

        let result = self.store.write(batch.rows);
        let was_refused_before =
            std::mem::replace(&mut self.stats.state.lock().awaits_recorder, result.is_err());
        let rejects = match result {
            Ok(rejects) => rejects,
            Err(error) => {
                if !was_refused_before {
                    tracing::warn!("{}: rows wait in {}: {error}", self.stats.name, dir.display());
                }
                std::thread::sleep(RETRY_DELAY);
                return Ok(());
            }
        };

        for reject in &rejects {
            self.stats.endpoint.reject(reject, &"the buffer");
        }
        // Damage is counted only now, since each retry reads it again.
        report_damage(batch.damaged_bytes, self.buffer, self.stats);

        self.progress.scanned = batch.end;
        if let Err(error) = self.progress.save(dir) {
            tracing::debug!(%error, "the next start writes these rows again");
        }
        self.buffer.release(batch.end)
    }

    fn read_until(&self, end: u64) -> io::Result<StoreBatch> {
        let mut batch =
            StoreBatch { rows: Vec::new(), end: self.progress.scanned, damaged_bytes: 0 };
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
