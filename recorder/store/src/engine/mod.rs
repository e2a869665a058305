//! The write path of an open recording: the state that its threads share, and those threads.
//!
//! Writers put samples (`append`) and rows (`write`) into the commit queue and into memory.
//! `commit` writes the queue to the journal, or lets it `bypass` that. `encoder` encodes samples,
//! `seal` writes them to files, and `flush` does both for rows. `output` writes a data file, and
//! `publish` lists it in the index. This file starts and stops the threads.

mod append;
mod bypass;
mod commit;
mod create;
mod databases;
mod encoder;
mod expiry_time;
pub mod feed;
mod flush;
mod output;
mod publish;
mod rewrite_lock;
mod sample_files;
mod sample_writer;
mod seal;
mod shared;
mod state;
pub mod stats;
mod write;

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};
use std::thread::JoinHandle;
use std::{fs, io};

use parking_lot::{Condvar, Mutex};
use tidewire_table::part::Cache;

use crate::base::{
    FORMAT_VERSION, JOURNAL, Manifest, PARTS, StoreError, StoreOptions, WorkerStatus, mount,
};
use crate::index::{LateRows, TierAccess};
use crate::journal::queue::CommitQueue;
use crate::lock::WriterLock;
use crate::recovery::{RecoveredJournal, Recovery, log_recovery, recover};
use crate::samples::Topics;
use crate::v1::period_ns;
use commit::Committer;
use create::create;
use encoder::run_encoder;
use expiry_time::ExpiryTime;
use flush::Flusher;
use seal::Sealer;
use state::EngineState;

pub use append::AppendedSamples;
pub(crate) use append::check_sample_size;
pub(crate) use create::prepare_folder;
pub(crate) use encoder::encoder_count;
pub use expiry_time::ExpiryOrder;
pub(crate) use output::NewFile;
pub(crate) use sample_writer::SampleFileWriter;
pub(crate) use shared::Shared;
pub(crate) use write::WriteOrigin;

/// A recording with its lock and its background threads. Dropping it stops them.
#[derive(Debug)]
pub struct Engine {
    pub shared: Arc<Shared>,
    pub manifest: Manifest,
    pub recovery: Recovery,
    threads: Mutex<Vec<JoinHandle<()>>>,
    lock: Mutex<Option<WriterLock>>,
}

impl Engine {
    /// Recovers the recording, or creates it unless it `existed`, and starts the threads.
    ///
    /// `maintain` is the body of the maintenance thread. It is passed in because it belongs to a
    /// higher layer. `clock` replaces the system's clock in a simulation.
    pub fn start(
        dir: PathBuf,
        options: StoreOptions,
        tier: TierAccess,
        existed: bool,
        lock: WriterLock,
        clock: Option<Arc<AtomicI64>>,
        maintain: fn(Arc<Shared>),
    ) -> Result<Self, StoreError> {
        let manifest = open_folder(&dir, &options, existed)?;
        let options = StoreOptions { partition: manifest.partition, ..options };
        let period_ns = period_ns(&manifest);
        let recovered = recover(&dir, tier, &options, period_ns)?;
        log_recovery(&dir, &recovered.report);
        if let Some(kind) = mount::remote(&dir) {
            tracing::warn!(
                "{} is on a remote file system ({kind}), where recorded blocks may get damaged: record \
                 to a local disk and copy the folder afterwards; it can be read from there",
                dir.display()
            );
        }

        let shared = Arc::new(Shared {
            acknowledged: AtomicU64::new(recovered.floor),
            first_loading_seq: AtomicU64::new(u64::MAX),
            change_count: AtomicU64::new(0),
            known_format: manifest.format.into(),
            sealed_below: AtomicU64::new(0),
            state: Mutex::new(EngineState {
                journal: CommitQueue::after(recovered.floor),
                topics: Topics::new(recovered.catalog),
                samples: recovered.samples,
                deferred: recovered.deferred,
                charge: Default::default(),
                tables: recovered.tables,
                flush: Default::default(),
                subscribers: Default::default(),
                closing: false,
            }),
            wake_commit: Condvar::new(),
            wake_encoders: Condvar::new(),
            wake_seal: Condvar::new(),
            wake_flush: Condvar::new(),
            wake_maintenance: Condvar::new(),
            next_file_number: AtomicU64::new(recovered.index.listing.next_file_number.max(1)),
            shipping: Default::default(),
            index: Mutex::new(recovered.index),
            cache: Arc::new(Cache::shared()),
            rewrite_lock: Default::default(),
            deletion_lock: Mutex::new(()),
            deletion_count: AtomicU64::new(0),
            is_replica: AtomicBool::new(false),
            simulated_clock: clock,
            expiry: ExpiryTime::read(&dir),
            registry: recovered.registry.into(),
            series_numbers: Default::default(),
            has_lost_rows: Default::default(),
            written: AtomicU64::default(),
            damage: Default::default(),
            divergence: Default::default(),
            activity: Default::default(),
            progress: Condvar::new(),
            evicted_before: AtomicI64::new(i64::MIN),
            late_rows: Mutex::new(LateRows::read(&dir)?),
            abandoned: AtomicBool::new(false),
            commit_interval: Mutex::new(options.commit_interval),
            options,
            tier,
            period_ns,
            dir,
        });

        let threads = spawn_threads(&shared, recovered.journal, maintain)
            .map_err(StoreError::io(&shared.dir, "start a thread for"))?;
        Ok(Self {
            shared,
            threads: Mutex::new(threads),
            manifest,
            recovery: recovered.report,
            lock: Mutex::new(Some(lock)),
        })
    }

    /// Stops the threads and returns the lock, which keeps other writers out until it is dropped.
    pub fn close_locked(self) -> Result<Option<WriterLock>, StoreError> {
        let lock = self.lock.lock().take();
        self.shut().map(|()| lock)
    }

    /// Lets the threads write what is left, joins them and releases the lock. Fails if the disk has
    /// kept some data from reaching a file. It may be called again.
    pub fn shut(&self) -> Result<(), StoreError> {
        self.shared.state.lock().closing = true;
        let Shared { wake_commit, wake_seal, wake_flush, wake_maintenance, progress, .. } =
            &*self.shared;
        for condvar in [wake_commit, wake_seal, wake_flush, wake_maintenance, progress] {
            condvar.notify_all();
        }
        for thread in self.threads.lock().drain(..) {
            let _ = thread.join();
        }
        drop(self.lock.lock().take());

        let state = self.shared.state.lock();
        let workers = [&state.journal.worker, &state.samples.worker, &state.flush.worker];
        let refusal = workers.into_iter().find_map(WorkerStatus::refusal);
        let has_undurable_writes = state.journal.last_seq() > self.shared.durable_seq();
        match refusal {
            Some(refusal) if has_undurable_writes || !state.is_all_in_files() => {
                Err(refusal.error(self.shared.options.min_free_bytes))
            }
            _ => Ok(()),
        }
    }
}

/// Creates what the recording's folder lacks, and returns its manifest.
fn open_folder(dir: &Path, options: &StoreOptions, existed: bool) -> Result<Manifest, StoreError> {
    // Copies omit empty folders, and the journal of a closed recording is empty.
    let journal = dir.join(JOURNAL);
    fs::create_dir_all(&journal).map_err(StoreError::io(&journal, "create"))?;
    options.files.sync_dir(dir).map_err(StoreError::io(dir, "sync"))?;

    let mut manifest = if existed { Manifest::read(dir)? } else { create(dir, options)? };
    if manifest.format < FORMAT_VERSION {
        // The LMDB environments of format 1 stay where they are. New data is in a format that older
        // releases cannot read.
        manifest.format = FORMAT_VERSION;
        manifest.write(&*options.files, dir)?;
    }

    // A running copy lists the folders when it begins. It has to find the files that replace the
    // journal meanwhile.
    let parts = dir.join(PARTS);
    fs::create_dir_all(&parts).map_err(StoreError::io(&parts, "create"))?;
    Ok(manifest)
}

fn spawn_threads(
    shared: &Arc<Shared>,
    journal: RecoveredJournal,
    maintain: fn(Arc<Shared>),
) -> io::Result<Vec<JoinHandle<()>>> {
    let committer = Committer::new(shared.clone(), journal);
    let sealer = Sealer::new(shared.clone());
    let flusher = Flusher::new(shared.clone());
    let maintained = shared.clone();
    let mut threads = vec![
        spawn("store-commit", move || committer.run())?,
        spawn("store-seal", move || sealer.run())?,
        spawn("store-flush", move || flusher.run())?,
        spawn("store-merge", move || maintain(maintained))?,
    ];
    for _ in 0..encoder_count() {
        let shared = shared.clone();
        threads.push(spawn("store-encode", move || run_encoder(&shared))?);
    }
    Ok(threads)
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name(name.to_owned()).spawn(work)
}

impl Drop for Engine {
    fn drop(&mut self) {
        if !self.threads.get_mut().is_empty()
            && let Err(error) = self.shut()
        {
            tracing::error!(%error, "closing the recording");
        }
    }
}
