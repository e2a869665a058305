//! The writing end of a recording.
//!
//! ```
//! use tidewire_idl::{Sample, SampleInfo};
//! use tidewire_store::{Store, StoreOptions, StoreReader, TopicMeta};
//!
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path().join("run1"), StoreOptions::default())?;
//! let topic = store.register_topic(&TopicMeta::raw("temperature", "Temperature"))?;
//! let info = SampleInfo {
//!     source_time: 1_000,
//!     reception_time: 1_200,
//!     writer: Default::default(),
//!     sequence: 1,
//!     key: Default::default(),
//!     state: Default::default(),
//!     point: "plant/pump1".into(),
//! };
//! let seq = store.append(topic, &Sample { info, payload: vec![0, 1, 0, 0, 42].into() })?;
//! assert!(store.sync()? >= seq, "on disk");
//! store.close()?;
//!
//! let reader = StoreReader::open(dir.path().join("run1"))?;
//! assert_eq!(reader.topics()[0].samples, 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod append;
mod begin;
mod commit;
mod feed;
mod recover;
mod seal;
pub(crate) mod state;
mod stats;

use std::fs;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::{Condvar, Mutex, RwLock};
use tidewire_table::part::Cache;
use tidewire_table::{Batch, TableName};

use crate::agree::{Agree, Change, Key, Told, deletion};
use crate::catalog::{TopicId, TopicMeta};
use crate::journal::write::JournalWriter;
use crate::lock::WriterLock;
use crate::manifest::{FORMAT_VERSION, Manifest};
use crate::tables::{Catalog, Flusher, Keep, Merger, Policy, Tables};
use crate::volumes::Lend;
use crate::{StoreError, StoreOptions, mount, tables};
use begin::{create, prepare};
use commit::Committer;
use seal::Sealer;
use state::Shared;

pub use feed::{Feed, News};
pub use recover::{JOURNAL, Recovery};
pub use stats::{StoreStats, TopicStats, disk_bytes};

/// Bytes of decoded columns that the stores and readers of a process cache together, by default.
pub const CACHE: usize = Cache::SHARED_BYTES;

/// An open recording: appends go to the journal first and to the shards behind it.
///
/// All methods may be called from several threads. Dropping it closes it.
#[derive(Debug)]
pub struct Store {
    pub(crate) shared: Arc<Shared>,
    threads: Mutex<Vec<JoinHandle<()>>>,
    manifest: Manifest,
    recovery: Recovery,
    lock: Mutex<Option<WriterLock>>,
    /// Who carries what is written to other stores first.
    others: RwLock<Option<Arc<dyn Agree>>>,
}

impl Store {
    /// Opens a recording for writing, or creates one in a new or empty folder.
    ///
    /// After a crash, what the journal holds beyond the shards is taken over; [`Self::recovery`]
    /// tells how much, and any damage found on the way.
    ///
    /// # Errors
    /// [`StoreError::Locked`] while another process records into it, [`StoreError::NewerVersion`],
    /// [`StoreError::NotEmpty`] for a folder of something else, [`StoreError::Damaged`] where a
    /// shard that is needed for recovery cannot be read.
    pub fn open(dir: impl AsRef<Path>, options: StoreOptions) -> Result<Self, StoreError> {
        Self::open_with(dir.as_ref().to_owned(), options, None)
    }

    /// The same for a simulation: retention and rollups go by `clock`, which has ns since the Unix epoch, and files are compacted and
    /// expire only in [`Self::maintain`].
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_simulated(
        dir: impl AsRef<Path>,
        options: StoreOptions,
        clock: Arc<AtomicI64>,
    ) -> Result<Self, StoreError> {
        Self::open_with(dir.as_ref().to_owned(), options, Some(clock))
    }

    fn open_with(
        dir: PathBuf,
        options: StoreOptions,
        clock: Option<Arc<AtomicI64>>,
    ) -> Result<Self, StoreError> {
        options.check()?;
        let existed = prepare(&dir, &options)?;
        let lock = WriterLock::take(&dir)?;
        Self::start(dir, options, existed, lock, clock)
    }

    /// The same for whoever has the lock already.
    pub(crate) fn open_locked(
        dir: PathBuf,
        options: StoreOptions,
        existed: bool,
        lock: WriterLock,
    ) -> Result<Self, StoreError> {
        Self::start(dir, options, existed, lock, None)
    }

    fn start(
        dir: PathBuf,
        options: StoreOptions,
        existed: bool,
        lock: WriterLock,
        clock: Option<Arc<AtomicI64>>,
    ) -> Result<Self, StoreError> {
        // Copies leave empty folders out, and an ended recording's journal is empty.
        let journal = dir.join(JOURNAL);
        fs::create_dir_all(&journal).map_err(StoreError::io(&journal, "create"))?;
        options.files.sync_dir(&dir).map_err(StoreError::io(&dir, "sync"))?;
        let mut manifest = if existed { Manifest::read(&dir)? } else { create(&dir, &options)? };
        if manifest.format < FORMAT_VERSION {
            // Everything stays where it is. What comes may be of a kind that older programs do not know.
            manifest.format = FORMAT_VERSION;
            manifest.write(&*options.files, &dir)?;
        }
        // A copy lists the folders when it begins. It has to find the files that replace the journal meanwhile.
        let parts = dir.join(crate::tables::index::PARTS);
        fs::create_dir_all(&parts).map_err(StoreError::io(&parts, "create"))?;
        let options = StoreOptions { partition: manifest.partition, ..options };
        let period_ns = period_ns(&manifest);
        let recovered = recover::recover(&dir, &options, period_ns)?;
        report(&dir, &recovered.report);
        if let Some(kind) = mount::remote(&dir) {
            tracing::warn!(
                "{} is on a remote file system ({kind}), where recorded blocks may get damaged: record \
                 to a local disk and copy the folder afterwards; it can be read from there",
                dir.display()
            );
        }
        let shared = Arc::new(Shared {
            acknowledged: AtomicU64::new(recovered.state.next_seq - 1),
            loading: AtomicU64::new(u64::MAX),
            changed: AtomicU64::new(0),
            sealed_below: AtomicU64::new(0),
            state: Mutex::new(recovered.state),
            commit: Condvar::new(),
            seal: Condvar::new(),
            flush: Condvar::new(),
            merge: Condvar::new(),
            next_part: AtomicU64::new(recovered.index.listing.next.max(1)),
            share: tables::share::Share::default(),
            index: Mutex::new(recovered.index),
            cache: Arc::new(Cache::shared()),
            changing: Mutex::new(()),
            changes: AtomicUsize::new(0),
            deleting: Mutex::new(()),
            deletions: AtomicU64::new(0),
            is_replica: AtomicBool::new(false),
            clock,
            registry: recovered.registry,
            gate: Default::default(),
            inspectors: Default::default(),
            damage: Default::default(),
            progress: Condvar::new(),
            gone: AtomicI64::new(i64::MIN),
            abandoned: AtomicBool::new(false),
            commit_interval: Mutex::new(options.commit_interval),
            options,
            period_ns,
            dir,
        });
        let options = &shared.options;
        let journal = JournalWriter::new(
            options.files.clone(),
            shared.dir.join(JOURNAL),
            options.fsync,
            options.segment_bytes,
            recovered.segments,
        );
        let committer = Committer::new(
            shared.clone(),
            journal,
            recovered.damaged,
            recovered.last_seq,
            recovered.rewrite_catalog,
        );
        let sealer = Sealer::new(shared.clone());
        let (flusher, merger) = (Flusher::new(shared.clone()), Merger::new(shared.clone()));
        let threads = vec![
            spawn("store-commit", move || committer.run()).map_err(start_failed(&shared.dir))?,
            spawn("store-seal", move || sealer.run()).map_err(start_failed(&shared.dir))?,
            spawn("store-flush", move || flusher.run()).map_err(start_failed(&shared.dir))?,
            spawn("store-merge", move || merger.run()).map_err(start_failed(&shared.dir))?,
        ];
        Ok(Self {
            shared,
            threads: Mutex::new(threads),
            manifest,
            recovery: recovered.report,
            lock: Mutex::new(Some(lock)),
            others: RwLock::default(),
        })
    }

    /// The time that retention and rollups go by, in ns since the Unix epoch.
    pub fn now(&self) -> i64 {
        self.shared.now()
    }

    /// Does one step of compaction, and says whether there was one to do.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn compact_once(&self) -> Result<bool, StoreError> {
        let _work = self.shared.changing.lock();
        Merger::new(self.shared.clone()).join()
    }

    /// Compacts files and removes expired ones now, as is done in the background.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn maintain(&self) -> Result<(), StoreError> {
        Merger::new(self.shared.clone()).maintain()
    }

    /// The recording's folder.
    pub fn dir(&self) -> &Path {
        &self.shared.dir
    }

    /// Whether the recording has samples of topics, or had some.
    pub fn has_topics(&self) -> bool {
        !self.shared.state.lock().topics.is_empty()
    }

    /// The recording's fixed properties.
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// What opening found.
    pub fn recovery(&self) -> &Recovery {
        &self.recovery
    }

    /// Registers a topic and returns once the catalog on disk has it, or finds the one registered with the same name and type; a changed QoS
    /// replaces the old one. A topic of the same name and another type or descriptor gets an id of
    /// its own and shares the name.
    pub fn register_topic(&self, meta: &TopicMeta) -> Result<TopicId, StoreError> {
        let id = self.shared.register(meta)?;
        self.watch(id, meta);
        Ok(id)
    }

    /// An empty batch of rows for this store's tables.
    pub fn batch(&self) -> Batch {
        Batch::new(self.shared.registry.clone())
    }

    /// Takes rows in, all of a batch or none, and returns their journal seq. They are safe once
    /// [`Self::wait`] has returned for it. Rows that have series and time in common become one: the
    /// last value of each field counts.
    ///
    /// # Errors
    /// As [`Self::append`], and [`StoreError::Busy`] if the disk is too slow for what comes.
    pub fn write(&self, batch: Batch) -> Result<u64, StoreError> {
        let batch = self.let_in(batch)?;
        let Some(others) = self.others() else { return self.shared.write(batch) };
        self.refusal().map_or(Ok(()), Err)?;
        if let Some(batch) = tables::bytes(batch)? {
            others.rows(batch, None)?;
        }
        // It is safe already.
        Ok(0)
    }

    /// Has others agree on all rows and changes from now on, before the store takes them in. `None` ends that.
    pub fn agree(&self, others: Option<Arc<dyn Agree>>) {
        let lender = others.clone().map(|others| Arc::new(others) as Arc<dyn Lend>);
        self.shared.state.lock().tables.borrowed.lend_from(lender);
        self.shared.is_replica.store(others.is_some(), Ordering::Release);
        *self.others.write() = others;
    }

    /// Writes rows that have a key, where others agree on them: they know the keys of all. Returns `None` where this
    /// store is alone.
    ///
    /// # Errors
    /// As [`Self::write`].
    pub fn write_once(&self, batch: &mut Batch, key: Key) -> Result<Option<Told>, StoreError> {
        let Some(others) = self.others() else { return Ok(None) };
        self.refusal().map_or(Ok(()), Err)?;
        let batch = self.let_in(std::mem::replace(batch, self.batch()))?;
        match tables::bytes(batch)? {
            Some(batch) => others.rows(batch, Some(key)).map(Some),
            None => Ok(Some(Told::Written)),
        }
    }

    /// Whether others have to agree on what is written.
    pub fn is_agreed(&self) -> bool {
        self.others.read().is_some()
    }

    /// Those that have to agree on what is written, if there are others.
    pub fn others(&self) -> Option<Arc<dyn Agree>> {
        self.others.read().clone()
    }

    /// Carries out a change, here or everywhere.
    fn change(&self, change: Change) -> Result<(), StoreError> {
        match self.others() {
            Some(others) => others.change(change),
            None => self.take_change(change),
        }
    }

    /// Returns once everything up to a journal seq is on disk.
    ///
    /// # Errors
    /// The disk refuses, or the store is closed.
    pub fn wait(&self, seq: u64) -> Result<(), StoreError> {
        self.shared.wait(seq)
    }

    /// The descriptions of its topics in the order in which they came, without the first `skipped`.
    pub fn topics_from(&self, skipped: usize) -> Vec<Arc<TopicMeta>> {
        let state = self.shared.state.lock();
        state.topics.iter().skip(skipped).map(|topic| topic.meta.clone()).collect()
    }

    /// Whether a topic of this name was recorded.
    pub fn has_topic(&self, name: &str) -> bool {
        self.shared.state.lock().topics.iter().any(|topic| topic.meta.name == name)
    }

    /// The databases and tables as of now, without their rows.
    pub fn catalog(&self) -> Arc<Catalog> {
        self.shared.state.lock().tables.catalog.clone()
    }

    /// All tables as of now, with every row that was written.
    pub fn tables(&self) -> Tables {
        self.shared.tables()
    }

    /// Says what may go from now on: the oldest rows and samples, by whole files. It is logged what goes.
    pub fn keep(&self, keep: Keep) {
        self.shared.state.lock().tables.keep = Arc::new(keep);
        self.shared.merge.notify_all();
    }

    /// Makes a database; nothing happens if it is there.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn create_database(&self, name: &str) -> Result<(), StoreError> {
        self.change(Change::CreateDatabase { name: name.to_owned() })
    }

    /// Makes or changes a retention policy of a database, which is made if it is not there.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn set_policy(
        &self,
        database: &str,
        name: &str,
        policy: Policy,
        default: bool,
    ) -> Result<(), StoreError> {
        let (database, name) = (database.to_owned(), name.to_owned());
        self.change(Change::SetPolicy { database, name, policy, default })
    }

    /// Removes a retention policy with its tables.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn drop_policy(&self, database: &str, name: &str) -> Result<(), StoreError> {
        let (database, name) = (database.to_owned(), name.to_owned());
        self.change(Change::DropPolicy { database, name })
    }

    /// Removes a database with its tables.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn drop_database(&self, name: &str) -> Result<(), StoreError> {
        self.change(Change::DropDatabase { name: name.to_owned() })
    }

    /// Removes a table with its rows and columns; nothing happens if it is not there.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn drop_table(&self, name: &TableName) -> Result<(), StoreError> {
        self.change(Change::DropTable { table: name.into() })
    }

    /// Removes the rows of some series (numbers of the table's view) in a range of time. A table
    /// without rows is no longer listed. Its rollups are built again from the rows that are left: see also [`Self::delete_where`].
    ///
    /// # Errors
    /// The disk refuses.
    pub fn delete(
        &self,
        name: &TableName,
        series: &[u32],
        times: &RangeInclusive<i64>,
    ) -> Result<(), StoreError> {
        let Some(others) = self.others() else { return self.shared.delete(name, series, times) };
        match deletion(&self.shared, name, series, times) {
            Some(change) => others.change(change),
            None => Ok(()),
        }
    }

    /// Follows what comes in from now on.
    pub fn follow(&self) -> Feed {
        self.shared.state.lock().followers.add()
    }

    /// Highest journal seq that is on disk with all before it. Never goes back.
    pub fn acknowledged(&self) -> u64 {
        let journalled = self.shared.acknowledged.load(Ordering::Acquire);
        // IMPORTANT: read last. What is loaded gets its seqs before the journal is beyond them.
        journalled.min(self.shared.loading.load(Ordering::Acquire) - 1)
    }

    /// Changes [`StoreOptions::commit_interval`], from the next commit on.
    pub fn commit_every(&self, interval: std::time::Duration) {
        *self.shared.commit_interval.lock() = interval;
    }

    /// Returns once everything appended so far is on disk.
    pub fn sync(&self) -> Result<u64, StoreError> {
        self.shared.sync()
    }

    /// Returns once everything appended so far is in shards, full blocks or not. For tests and for
    /// a reader that wants no journal; recording needs no call of it.
    pub fn seal(&self) -> Result<(), StoreError> {
        self.shared.seal_all()
    }

    /// Counts since the store was opened.
    pub fn stats(&self) -> StoreStats {
        let mut stats = self.shared.stats();
        if stats.refusal.is_none() {
            stats.refusal = self.others().and_then(|others| others.trouble());
        }
        stats
    }

    /// Seals everything, ends the threads and gives the lock back.
    ///
    /// # Errors
    /// Where the disk refuses to the end. What was acknowledged is then in the journal and the next
    /// opening goes on from there.
    pub fn close(self) -> Result<(), StoreError> {
        self.shut()
    }

    /// The same, but nobody else can write until the lock is dropped.
    pub(crate) fn close_locked(self) -> Result<Option<WriterLock>, StoreError> {
        let lock = self.lock.lock().take();
        self.shut().map(|()| lock)
    }

    /// Ends at once and seals nothing, as if the process had been killed now: for tests of
    /// recovery.
    #[doc(hidden)]
    pub fn abandon(self) {
        self.shared.abandoned.store(true, Ordering::Release);
        let _ = self.shut();
    }

    fn shut(&self) -> Result<(), StoreError> {
        self.shared.state.lock().closing = true;
        let Shared { commit, seal, flush, merge, progress, .. } = &*self.shared;
        for condvar in [commit, seal, flush, merge, progress] {
            condvar.notify_all();
        }
        for thread in self.threads.lock().drain(..) {
            let _ = thread.join();
        }
        drop(self.lock.lock().take());
        let state = self.shared.state.lock();
        let refusal = state.journal_refusal.as_ref().or(state.shard_refusal.as_ref());
        let refusal = refusal.or(state.part_refusal.as_ref());
        let unsafe_still = state.next_seq - 1 > self.acknowledged();
        match refusal {
            Some(refusal) if unsafe_still || state.first_unsealed() < state.next_seq => {
                Err(refusal.error(self.shared.options.min_free_bytes))
            }
            _ => Ok(()),
        }
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        if let Err(error) = self.shut() {
            tracing::error!(%error, "closing the recording");
        }
    }
}

/// Nanoseconds of a shard's period.
pub fn period_ns(manifest: &Manifest) -> i64 {
    i64::try_from(manifest.period_s).unwrap_or(i64::MAX).saturating_mul(1_000_000_000)
}

pub fn now_ns() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |d| i64::try_from(d.as_nanos()).unwrap_or(i64::MAX))
}

fn report(dir: &Path, recovery: &Recovery) {
    if recovery.replayed > 0 || recovery.torn_bytes > 0 {
        tracing::info!(
            dir = %dir.display(),
            replayed = recovery.replayed,
            torn_bytes = recovery.torn_bytes,
            "recovered from the journal"
        );
    }
    for problem in &recovery.problems {
        tracing::error!("{problem}");
    }
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name(name.to_owned()).spawn(work)
}

fn start_failed(dir: &Path) -> impl Fn(io::Error) -> StoreError {
    let path: PathBuf = dir.to_owned();
    move |source| StoreError::Io { path: path.clone(), doing: "start a thread for", source }
}
