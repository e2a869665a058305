//! The write path of an open recording. This file has its life cycle: [`Engine`] opens the
//! recording (`open`), starts its background threads (`threads`), and closes it again.
//!
//! A recording holds *samples* of topics and *rows* of tables. A write enters the queue of the
//! *journal*, the write-ahead log, and stays in memory until a thread moves it to a data file:
//!
//! | step                               | samples               | rows      |
//! |------------------------------------|-----------------------|-----------|
//! | The caller queues the write.       | `append`              | `write`   |
//! | A thread writes it to the journal. | `commit`, or `bypass` | `commit`  |
//! | Threads encode it.                 | `encoder`             | `flush`   |
//! | A thread writes a data file.       | `seal`                | `flush`   |
//! | The index lists that file.         | `publish`             | `publish` |
//!
//! The callers and the threads meet in [`Shared`], which also gives the order of the locks.

mod append;
mod bypass;
mod commit;
mod create;
mod databases;
mod encoder;
mod expiry_time;
pub mod feed;
mod flush;
mod open;
mod output;
mod publish;
mod rewrite_lock;
mod sample_files;
mod sample_writer;
mod seal;
mod shared;
mod space;
mod state;
pub mod stats;
mod sync_listeners;
mod threads;
mod trickle;
mod write;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;

use parking_lot::Mutex;

use crate::base::{Manifest, StoreError, StoreOptions, WorkerStatus};
use crate::index::TierAccess;
use crate::lock::WriterLock;
use crate::recovery::Recovery;
use open::{InitialState, open_folder, recover_state};
use threads::EngineThreads;

pub use append::AppendedSamples;
pub(crate) use append::check_sample_size;
pub(crate) use create::prepare_folder;
pub(crate) use encoder::encoder_count;
pub use expiry_time::ExpiryOrder;
pub(crate) use output::NewFile;
pub(crate) use sample_writer::SampleFileWriter;
pub(crate) use shared::Shared;
pub(crate) use write::WriteOrigin;

/// A recording that is open for writing. Dropping it closes it, but can only log a failure.
#[derive(Debug)]
pub struct Engine {
    pub shared: Arc<Shared>,
    /// The manifest as it was when the recording was opened.
    pub manifest: Manifest,
    /// What recovery found at that time.
    pub recovery: Recovery,
    threads: EngineThreads,
    /// Keeps other writers out of the folder. It is `None` once the engine has closed.
    writer_lock: Mutex<Option<WriterLock>>,
}

impl Engine {
    /// Recovers the recording if it `existed`, or else creates it, and starts the threads.
    ///
    /// `maintain` is the body of the thread that compacts files and applies retention. It is passed
    /// in because it belongs to a higher layer.
    pub fn start(
        dir: PathBuf,
        options: StoreOptions,
        tier: TierAccess,
        existed: bool,
        writer_lock: WriterLock,
        simulated_clock: Option<Arc<AtomicI64>>,
        maintain: fn(Arc<Shared>),
    ) -> Result<Self, StoreError> {
        let manifest = open_folder(&dir, &options, existed)?;
        let InitialState { shared, journal, recovery } =
            recover_state(dir, &manifest, options, tier, simulated_clock)?;
        let threads = EngineThreads::start(&shared, journal, maintain)
            .map_err(StoreError::io(&shared.dir, "start a thread for"))?;

        let writer_lock = Mutex::new(Some(writer_lock));
        Ok(Self { shared, manifest, recovery, threads, writer_lock })
    }

    /// Lets the threads write what is left, joins them and releases the lock. Fails if the disk has
    /// kept some data from reaching a file. It may be called again.
    pub fn shut(&self) -> Result<(), StoreError> {
        // IMPORTANT: the threads write until they end, so the next writer is let in only then.
        self.threads.stop();
        drop(self.take_writer_lock());
        self.check_final_writes()
    }

    /// Closes like [`Self::shut`], but hands the lock to the caller, who can then change the folder
    /// before any other writer opens it.
    pub fn close_locked(self) -> Result<Option<WriterLock>, StoreError> {
        let writer_lock = self.take_writer_lock();
        self.shut()?;
        Ok(writer_lock)
    }

    fn take_writer_lock(&self) -> Option<WriterLock> {
        self.writer_lock.lock().take()
    }

    /// Reports why a thread's last write has failed, unless all data has reached its files anyway.
    fn check_final_writes(&self) -> Result<(), StoreError> {
        let state = self.shared.state.lock();
        let is_all_durable = state.journal.last_seq() <= self.shared.durable_seq();
        if is_all_durable && state.is_all_in_files() {
            return Ok(());
        }

        let workers = [&state.journal.worker, &state.samples.worker, &state.flush.worker];
        match workers.into_iter().find_map(WorkerStatus::refusal) {
            Some(refusal) => Err(refusal.error(self.shared.options.min_free_bytes)),
            None => Ok(()),
        }
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // After an explicit close, its caller has had the error already.
        if self.threads.are_running()
            && let Err(error) = self.shut()
        {
            tracing::error!(%error, "closing the recording");
        }
    }
}
