//! [`Store`], the writer's handle to a recording. The files of this module hold its methods by
//! subject.
//!
//! This file has opening and closing, and the writing of *samples* of topics and *rows* of tables.
//! Each write gets a *seq*, its number in the journal (the write-ahead log), by which the caller
//! can wait until it is on disk.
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

mod correction;
mod deletion;
mod events;
mod late_rows;
mod maintenance;
mod replication;
mod restore;
mod rollup_marks;
mod rollups;
mod shards;
mod volumes;
pub(crate) mod write_hook;

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::RwLock;
use tidewire_idl::Sample;
use tidewire_table::part::Cache;
use tidewire_table::{Batch, Registry, TableName};

use crate::base::{Manifest, StoreError, StoreOptions};
use crate::catalog::tables::Catalog;
use crate::catalog::{Policy, TopicId, TopicMeta};
use crate::engine::{Engine, Shared, WriteOrigin, prepare_folder};
use crate::index::TierAccess;
use crate::lock::WriterLock;
use crate::maintenance::thread::run_maintenance_thread;
use crate::reader::StoreReader;
use crate::replication::ClusterServices;
use crate::replication::command::Change;
use crate::rows::Tables;
use write_hook::Hooks;

pub use crate::base::layout::{JOURNAL, disk_bytes};
pub use crate::base::time::now_ns;
pub use crate::engine::AppendedSamples;
pub use crate::engine::feed::{Feed, FeedEvent};
pub use crate::engine::stats::{DeferredCompression, StoreStats, TopicStats};
pub use crate::recovery::Recovery;
pub use crate::v1::path::period_ns;

/// Bytes of decoded columns that the stores and readers of a process cache together, by default.
pub const CACHE: usize = Cache::SHARED_BYTES;

/// A recording that is open for writing. Writes go to the journal and into memory, and from there
/// to data files in the background.
///
/// All methods may be called from several threads. They fail if the disk does, or if a file that
/// they need is damaged. Dropping the store closes it.
#[derive(Debug)]
pub struct Store {
    /// Owns the background threads and the folder's lock.
    engine: Engine,
    /// The engine's state, on which most methods work.
    pub(crate) shared: Arc<Shared>,
    hooks: Hooks,
    events: events::EventTables,
    /// Numbers the series of rows that are parsed here but may be stored by another replica group.
    staging: Arc<Registry>,
    /// In a cluster, writes go to its log first and are applied once they are committed.
    cluster: RwLock<Option<ClusterServices>>,
}

impl Store {
    /// Opens a recording for writing, or creates one in a new or empty folder.
    ///
    /// After a crash it replays the journal. [`Self::recovery`] reports how much, and any damage.
    ///
    /// # Errors
    /// [`StoreError::Locked`] while another process writes it, [`StoreError::NewerVersion`],
    /// [`StoreError::NotEmpty`] for a folder with other files, [`StoreError::Damaged`] if a file
    /// that recovery needs is unreadable.
    pub fn open(dir: impl AsRef<Path>, options: StoreOptions) -> Result<Self, StoreError> {
        Self::open_tiered(dir, options, TierAccess::default())
    }

    /// Opens a recording like [`Self::open`], with the data that it moves to a tier.
    pub fn open_tiered(
        dir: impl AsRef<Path>,
        options: StoreOptions,
        tier: TierAccess,
    ) -> Result<Self, StoreError> {
        Self::open_with(dir.as_ref().to_owned(), options, tier, None)
    }

    /// Opens a recording for a simulation. Retention and rollups use `clock`, in ns since the Unix
    /// epoch. Compaction and retention run only in [`Self::maintain`].
    pub fn open_simulated(
        dir: impl AsRef<Path>,
        options: StoreOptions,
        clock: Arc<AtomicI64>,
    ) -> Result<Self, StoreError> {
        Self::open_with(dir.as_ref().to_owned(), options, TierAccess::default(), Some(clock))
    }

    /// Opens a recording without compaction and retention, so that it keeps rows that are old by
    /// now.
    #[doc(hidden)]
    pub fn open_without_maintenance(dir: impl AsRef<Path>) -> Result<Self, StoreError> {
        Self::open_simulated(dir, StoreOptions::default(), Arc::new(AtomicI64::new(now_ns())))
    }

    fn open_with(
        dir: PathBuf,
        options: StoreOptions,
        tier: TierAccess,
        clock: Option<Arc<AtomicI64>>,
    ) -> Result<Self, StoreError> {
        options.check()?;
        let existed = prepare_folder(&dir, &options)?;
        let lock = WriterLock::take(&dir)?;
        let engine =
            Engine::start(dir, options, tier, existed, lock, clock, run_maintenance_thread)?;
        Ok(Self {
            shared: engine.shared.clone(),
            staging: Registry::staging(engine.shared.registry()).into(),
            engine,
            hooks: Hooks::default(),
            events: Default::default(),
            cluster: RwLock::default(),
        })
    }

    /// The clock of retention and rollups, in ns since the Unix epoch.
    pub fn now(&self) -> i64 {
        self.shared.now()
    }

    pub fn dir(&self) -> &Path {
        &self.shared.dir
    }

    /// The access that the store was [opened](Self::open_tiered) with.
    pub fn tier_access(&self) -> TierAccess {
        self.shared.tier
    }

    /// Opens a reader of all that is acknowledged, whether it is on the disk, in the tier or on
    /// other replicas.
    pub fn reader(&self) -> Result<StoreReader, StoreError> {
        match self.replication() {
            Some(replication) => {
                StoreReader::open_replica(self.dir(), self.tier_access(), replication.volumes)
            }
            None => self.reader_without_peers(),
        }
    }

    /// Opens a reader of the disk and the tier, which never waits for another replica.
    pub fn reader_without_peers(&self) -> Result<StoreReader, StoreError> {
        StoreReader::open_tiered(self.dir(), self.tier_access())
    }

    /// Whether the recording has samples of topics, or had some.
    pub fn has_topics(&self) -> bool {
        !self.shared.state.lock().topics.all().is_empty()
    }

    pub fn manifest(&self) -> &Manifest {
        &self.engine.manifest
    }

    /// The report of the recovery at opening.
    pub fn recovery(&self) -> &Recovery {
        &self.engine.recovery
    }

    /// Registers a topic durably, or finds the one with the same name and type and updates its QoS.
    /// A topic with the same name and another type or descriptor gets an id of its own.
    pub fn register_topic(&self, meta: &TopicMeta) -> Result<TopicId, StoreError> {
        let id = self.shared.register_topic(meta)?;
        self.add_inspector(id, meta);
        Ok(id)
    }

    /// An empty batch of rows for this store's tables.
    pub fn batch(&self) -> Batch {
        Batch::new(self.shared.registry())
    }

    /// Writes a batch atomically and returns its journal seq. It is durable once [`Self::wait`] has
    /// returned for that. Rows with the same series and time are merged, and the last value of each
    /// field wins, unless it is an [event table](Self::declare_events).
    ///
    /// # Errors
    /// Those of [`Self::append`], and [`StoreError::Busy`] if backpressure lasts too long.
    pub fn write(&self, batch: Batch) -> Result<u64, StoreError> {
        let batch = self.run_write_hook(batch)?;
        self.log_late_rows(&batch);
        let Some(log) = self.replicated_log() else { return self.shared.write(batch) };
        self.shared.require_writable()?;
        log.commit_batch(batch, None)?;
        // The replicated log has made the rows durable, so there is no seq to wait for.
        Ok(0)
    }

    /// Replicates a change, or applies it directly if there is no cluster.
    fn change(&self, change: Change) -> Result<(), StoreError> {
        match self.replicated_log() {
            Some(log) => log.commit_change(change),
            None => self.apply_change(change),
        }
    }

    /// Returns once everything up to a journal seq is on disk.
    pub fn wait(&self, seq: u64) -> Result<(), StoreError> {
        self.shared.sync_to(seq).map(drop)
    }

    /// The topics in order of registration, without the first `skipped`.
    pub fn topics_from(&self, skipped: usize) -> Vec<Arc<TopicMeta>> {
        let state = self.shared.state.lock();
        state.topics.all().iter().skip(skipped).map(|topic| topic.meta.clone()).collect()
    }

    pub fn has_topic(&self, name: &str) -> bool {
        self.shared.state.lock().topics.all().iter().any(|topic| topic.meta.name == name)
    }

    /// The databases and tables as of now, without their rows.
    pub fn catalog(&self) -> Arc<Catalog> {
        self.shared.state.lock().tables.catalog.clone()
    }

    /// A snapshot of all tables.
    pub fn tables(&self) -> Tables {
        self.shared.tables()
    }

    /// Creates a database unless it exists.
    pub fn create_database(&self, name: &str) -> Result<(), StoreError> {
        self.change(Change::CreateDatabase { name: name.to_owned() })
    }

    /// Creates or changes a retention policy, and creates its database if needed.
    pub fn set_policy(
        &self,
        database: &str,
        name: &str,
        policy: Policy,
        default: bool,
    ) -> Result<(), StoreError> {
        self.change(Change::SetPolicy {
            database: database.to_owned(),
            name: name.to_owned(),
            policy,
            default,
        })
    }

    /// Removes a retention policy with all its tables.
    pub fn drop_policy(&self, database: &str, name: &str) -> Result<(), StoreError> {
        self.change(Change::DropPolicy { database: database.to_owned(), name: name.to_owned() })
    }

    /// Removes a database with all its tables.
    pub fn drop_database(&self, name: &str) -> Result<(), StoreError> {
        self.change(Change::DropDatabase { name: name.to_owned() })
    }

    /// Removes a table with its rows and columns, if it exists.
    pub fn drop_table(&self, name: &TableName) -> Result<(), StoreError> {
        self.change(Change::DropTable { table: name.into() })
    }

    /// Subscribes to all later commits.
    pub fn subscribe(&self) -> Feed {
        self.shared.state.lock().subscribers.add()
    }

    /// The highest journal seq that is on disk with all before it. It never decreases.
    pub fn acknowledged(&self) -> u64 {
        self.shared.durable_seq()
    }

    /// Calls `listener` whenever [`acknowledged`](Self::acknowledged) may have risen, until its last
    /// clone is dropped. It runs on the commit thread, and must not block.
    #[doc(hidden)]
    pub fn listen_for_syncs(&self, listener: &Arc<dyn Fn() + Send + Sync>) {
        self.shared.sync_listeners.add(listener);
    }

    /// Changes [`StoreOptions::commit_interval`], from the next commit on.
    pub fn commit_every(&self, interval: std::time::Duration) {
        *self.shared.commit_interval.lock() = interval;
    }

    /// Lets a group commit that nobody waits for stay unsynced for up to `interval`, which spares a
    /// flash device. Such a commit survives the process and readers see it, but it is
    /// [acknowledged](Self::acknowledged) only after the sync. By default each commit is synced.
    pub fn sync_every(&self, interval: std::time::Duration) {
        self.shared.state.lock().journal.sync_interval = interval;
    }

    /// Has everything appended so far synced with the next group commit, and does not wait for that.
    pub fn sync_soon(&self) {
        self.shared.state.lock().journal.request_sync();
        self.shared.wake_commit.notify_one();
    }

    /// The highest journal seq that readers see, whether or not it is on disk. It never decreases.
    pub fn committed(&self) -> u64 {
        let written = self.shared.state.lock().journal.written_seq();
        // IMPORTANT: read last. A bulk load gets its seqs before the journal passes them.
        written.min(self.shared.first_loading_seq.load(Ordering::Acquire) - 1)
    }

    /// Returns once everything appended so far is on disk.
    pub fn sync(&self) -> Result<u64, StoreError> {
        self.shared.sync()
    }

    /// Flushes all buffered samples and rows to data files, also blocks that are not full.
    /// Durability does not require it: it is for tests, and for readers that want an empty journal.
    pub fn seal(&self) -> Result<(), StoreError> {
        self.shared.seal_all()
    }

    /// How far compaction has caught up after an overload.
    pub fn deferred_compression(&self) -> DeferredCompression {
        self.shared.deferred_compression()
    }

    /// Counts since the store was opened.
    pub fn stats(&self) -> StoreStats {
        let mut stats = self.shared.stats();
        if stats.refusal.is_none() {
            stats.refusal = self.replicated_log().and_then(|log| log.error());
        }
        stats
    }

    /// Flushes everything, stops the threads and releases the lock.
    ///
    /// # Errors
    /// The disk still refuses writes. Acknowledged data is then in the journal, and the next
    /// opening replays it.
    pub fn close(self) -> Result<(), StoreError> {
        self.engine.shut()
    }

    /// Stops at once without flushing, as if the process had been killed. For tests of recovery.
    #[doc(hidden)]
    pub fn abandon(self) {
        self.shared.abandoned.store(true, Ordering::Release);
        let _ = self.engine.shut();
    }

    pub fn topic_name(&self, topic: TopicId) -> Option<String> {
        let state = self.shared.state.lock();
        let registered = state.topics.all().get(topic.0 as usize)?;
        Some(registered.meta.name.clone())
    }

    /// Free space on the recording's disk, if the system reports it.
    pub fn free_bytes(&self) -> Option<u64> {
        self.shared.options.files.free_bytes(self.dir()).ok()
    }

    /// Why this store's own disk refuses writes now, if it does.
    pub fn refusal(&self) -> Option<StoreError> {
        self.shared.refusal()
    }

    /// The last journal seq that was assigned.
    pub fn last_seq(&self) -> u64 {
        self.shared.state.lock().journal.last_seq()
    }

    /// Flushes the memtable: returns once all rows are in files.
    pub fn flush(&self) -> Result<(), StoreError> {
        self.shared.flush_rows()
    }

    /// Appends a sample and returns its journal seq. It is durable once [`Self::acknowledged`] has
    /// reached that. Blocks under backpressure. It does not replicate: use
    /// [`commit_captured`](crate::replication::ReplicatedLog::commit_captured) for that.
    ///
    /// If a [`WriteHook`](crate::WriteHook) rejects the sample, the seq is that of the hook's
    /// findings.
    ///
    /// # Errors
    /// [`StoreError::DiskFull`] and [`StoreError::Refusing`] while the disk refuses writes. The
    /// sample may be appended again.
    pub fn append(&self, topic: TopicId, sample: &Sample) -> Result<u64, StoreError> {
        match self.screen(topic, sample)? {
            Some(findings_seq) => Ok(findings_seq),
            None => self.shared.append(topic, sample, WriteOrigin::Client),
        }
    }

    /// Appends samples of one topic in order, as [`Self::append`] does, but with one lock and one
    /// wake-up for many of them.
    ///
    /// As with [`std::io::Write::write`], an error means that no sample was taken. If a later
    /// sample fails, the result counts those before it, and a call with the rest returns the error
    /// if it persists. A sample that a [`WriteHook`](crate::WriteHook) rejects counts as taken.
    ///
    /// # Errors
    /// Those of [`Self::append`], for the first sample.
    pub fn append_batch(
        &self,
        topic: TopicId,
        samples: &[Sample],
    ) -> Result<AppendedSamples, StoreError> {
        let is_inspected = self.has_inspector(topic);
        let mut taken = AppendedSamples::default();
        while let rest @ [next, ..] = &samples[taken.count..] {
            // A write hook decides on each sample, so they go one by one.
            let run = if is_inspected {
                self.append(topic, next).map(|last_seq| AppendedSamples { count: 1, last_seq })
            } else {
                self.shared.append_run(topic, rest, WriteOrigin::Client)
            };
            match run {
                Ok(run) => {
                    taken.count += run.count;
                    taken.last_seq = run.last_seq;
                }
                Err(error) if taken.count == 0 => return Err(error),
                Err(_) => break,
            }
        }
        Ok(taken)
    }

    /// Returns `meta` with the QoS that the recording has for the topic, to be extended by
    /// [`TopicMeta::add_writer`].
    pub fn with_known_offers(&self, meta: TopicMeta) -> TopicMeta {
        let state = self.shared.state.lock();
        let is_same =
            |known: &&Arc<TopicMeta>| known.name == meta.name && known.type_name == meta.type_name;
        let known = state.topics.all().iter().map(|topic| &topic.meta).rfind(is_same);
        TopicMeta { qos: known.map_or(meta.qos.clone(), |known| known.qos.clone()), ..meta }
    }

    /// The number of topic descriptions. It never decreases.
    pub fn topic_count(&self) -> usize {
        self.shared.state.lock().topics.all().len()
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        if let Err(error) = self.engine.shut() {
            tracing::error!(%error, "closing the recording");
        }
    }
}

#[doc(hidden)]
#[deprecated(note = "use `FeedEvent`")]
pub use FeedEvent as News;
