//! Writes the rows of a buffer to a store in the same process, without the bus.

use std::io;
use std::time::{Duration, Instant};

use super::progress::Progress;
use super::{IDLE_INTERVAL, SHUTDOWN_GRACE};
use crate::Reject;
use crate::mqtt::buffer::Buffer;
use crate::mqtt::stats::{BrokerStats, Count};

/// The rows in about this much of the buffer share one sync of the store.
const BATCH_BYTES: u64 = 4 << 20;

/// The pause after a write, so that a steady trickle of messages does not keep the disk syncing.
const BATCH_DELAY: Duration = Duration::from_millis(20);

const RETRY_DELAY: Duration = Duration::from_millis(500);

pub struct StoredRow {
    pub table: String,
    /// In ns since the Unix epoch.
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

pub(in crate::mqtt) struct DirectForwarder<'a> {
    buffer: &'a Buffer,
    store: &'a dyn RowStore,
    stats: &'a BrokerStats,
    /// The store has all rows before `scanned`.
    progress: Progress,
}

impl<'a> DirectForwarder<'a> {
    pub fn open(
        buffer: &'a Buffer,
        store: &'a dyn RowStore,
        stats: &'a BrokerStats,
    ) -> io::Result<Self> {
        let range = buffer.range();
        let saved = Progress::load(buffer.dir())?;
        // The buffer may have been moved here from an ingress, which follows each table.
        let stored =
            saved.tables.values().map(|table| table.confirmed).fold(saved.scanned, u64::min);
        let progress =
            Progress { scanned: stored.clamp(range.start, range.end), ..Progress::default() };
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
            let waiting = self.buffer.range().end - self.progress.scanned;
            self.stats.state.lock().waiting_bytes = waiting;
            if deadline.is_some_and(|deadline| waiting == 0 || Instant::now() >= deadline) {
                return Ok(());
            }
            if waiting == 0 {
                self.buffer.wait(self.progress.scanned, IDLE_INTERVAL);
                continue;
            }
            self.write_until(self.progress.scanned + waiting.min(BATCH_BYTES))?;
            if waiting < BATCH_BYTES {
                std::thread::sleep(BATCH_DELAY);
            }
        }
    }

    fn write_until(&mut self, end: u64) -> io::Result<()> {
        let dir = self.buffer.dir();
        let mut rows = Vec::new();
        let mut position = self.progress.scanned;
        let mut damaged = 0;
        while position < end {
            let (next, skipped) = self.buffer.read(position, |_, row| {
                let (time, payload) = row.for_table(self.store.keeps_events(row.table));
                rows.push(StoredRow {
                    table: row.table.to_owned(),
                    time,
                    payload: payload.into_owned(),
                });
                true
            })?;
            position = next;
            damaged += skipped;
        }
        let written = self.store.write(rows);
        let was_refused =
            std::mem::replace(&mut self.stats.state.lock().awaits_recorder, written.is_err());
        match written {
            Ok(rejects) => {
                rejects.iter().for_each(|reject| self.stats.endpoint.reject(reject, &"the buffer"))
            }
            Err(error) => {
                if !was_refused {
                    tracing::warn!("{}: rows wait in {}: {error}", self.stats.name, dir.display());
                }
                std::thread::sleep(RETRY_DELAY);
                return Ok(());
            }
        }
        self.stats.warn(Count::DamagedBytes, damaged, || {
            format!("{} is damaged, and the rows there are left out", dir.display())
        });
        self.progress.scanned = position;
        if let Err(error) = self.progress.save(dir) {
            tracing::debug!(%error, "the next start writes these rows again");
        }
        self.buffer.release(position)
    }
}
