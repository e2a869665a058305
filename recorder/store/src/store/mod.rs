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

mod deletion;
mod maintenance;
mod replication;
mod rollups;
mod volumes;
pub(crate) mod write_hook;

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::RwLock;
use tidewire_idl::Sample;
use tidewire_table::part::Cache;
use tidewire_table::{Batch, TableName};

use crate::catalog::tables::{Catalog, Policy};
use crate::catalog::{TopicId, TopicMeta};
use crate::engine::Engine;
use crate::engine::create::prepare;
use crate::engine::shared::Shared;
use crate::lock::WriterLock;
use crate::maintenance::compaction::Merger;
use crate::manifest::Manifest;
use crate::replication::Agree;
use crate::replication::command::Change;
use crate::rows::batch::bytes;
use crate::rows::snapshot::Tables;
use crate::{StoreError, StoreOptions};
use write_hook::Hooks;

pub use crate::base::layout::{JOURNAL, disk_bytes};
pub use crate::base::time::now_ns;
pub use crate::engine::feed::{Feed, News};
pub use crate::engine::stats::{StoreStats, TopicStats};
pub use crate::recovery::Recovery;
pub use crate::v1::path::period_ns;

/// Bytes of decoded columns that the stores and readers of a process cache together, by default.
pub const CACHE: usize = Cache::SHARED_BYTES;

/// An open recording: appends go to the journal first and to the shards behind it.
///
/// All methods may be called from several threads. Dropping it closes it.
#[derive(Debug)]
pub struct Store {
    engine: Engine,
    pub(crate) shared: Arc<Shared>,
    hooks: Hooks,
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
        let engine = Engine::start(dir, options, existed, lock, clock, Merger::run_on)?;
        Ok(Self {
            shared: engine.shared.clone(),
            engine,
            hooks: Hooks::default(),
            others: RwLock::default(),
        })
    }

    /// The time that retention and rollups go by, in ns since the Unix epoch.
    pub fn now(&self) -> i64 {
        self.shared.now()
    }

    /// The recording's folder.
    pub fn dir(&self) -> &Path {
        &self.shared.dir
    }

    /// Whether the recording has samples of topics, or had some.
    pub fn has_topics(&self) -> bool {
        !self.shared.state.lock().topics.all().is_empty()
    }

    /// The recording's fixed properties.
    pub fn manifest(&self) -> &Manifest {
        &self.engine.manifest
    }

    /// What opening found.
    pub fn recovery(&self) -> &Recovery {
        &self.engine.recovery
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
        if let Some(batch) = bytes(batch)? {
            others.rows(batch, None)?;
        }
        // It is safe already.
        Ok(0)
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
        self.shared.sync_to(seq).map(drop)
    }

    /// The descriptions of its topics in the order in which they came, without the first `skipped`.
    pub fn topics_from(&self, skipped: usize) -> Vec<Arc<TopicMeta>> {
        let state = self.shared.state.lock();
        state.topics.all().iter().skip(skipped).map(|topic| topic.meta.clone()).collect()
    }

    /// Whether a topic of this name was recorded.
    pub fn has_topic(&self, name: &str) -> bool {
        self.shared.state.lock().topics.all().iter().any(|topic| topic.meta.name == name)
    }

    /// The databases and tables as of now, without their rows.
    pub fn catalog(&self) -> Arc<Catalog> {
        self.shared.state.lock().tables.catalog.clone()
    }

    /// All tables as of now, with every row that was written.
    pub fn tables(&self) -> Tables {
        self.shared.tables()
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

    /// Follows what comes in from now on.
    pub fn follow(&self) -> Feed {
        self.shared.state.lock().followers.add()
    }

    /// Highest journal seq that is on disk with all before it. Never goes back.
    pub fn acknowledged(&self) -> u64 {
        self.shared.durable_seq()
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
        self.engine.shut()
    }

    /// Ends at once and seals nothing, as if the process had been killed now: for tests of
    /// recovery.
    #[doc(hidden)]
    pub fn abandon(self) {
        self.shared.abandoned.store(true, Ordering::Release);
        let _ = self.engine.shut();
    }

    /// What a topic is called.
    pub fn topic_name(&self, topic: TopicId) -> Option<String> {
        self.shared.state.lock().topics.all().get(topic.0 as usize).map(|it| it.meta.name.clone())
    }

    /// Bytes that its disk has left, if the system tells.
    pub fn free_bytes(&self) -> Option<u64> {
        self.shared.options.files.free_bytes(self.dir()).ok()
    }

    /// Why this store's own disk takes no new rows now, if so.
    pub fn refusal(&self) -> Option<StoreError> {
        self.shared.refusal()
    }

    /// The last journal seq that was given to rows or samples.
    pub fn last_seq(&self) -> u64 {
        self.shared.state.lock().journal.last_seq()
    }

    /// Returns once all rows of tables are in files.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn flush(&self) -> Result<(), StoreError> {
        self.shared.flush_all()
    }

    /// Takes a sample in and returns its journal seq. It is safe once [`Self::acknowledged`] has
    /// reached that. Waits while the disk is behind by more than the options allow. Others do not get it:
    /// [`Agree::captured`](crate::agree::Agree::captured) is for that.
    ///
    /// If a [`Gate`](crate::Gate) stops the sample, the seq is that of what is told of it.
    ///
    /// # Errors
    /// [`StoreError::DiskFull`] and [`StoreError::Refusing`] while the disk takes nothing: the
    /// sample is not taken in and may be offered again.
    pub fn append(&self, topic: TopicId, sample: &Sample) -> Result<u64, StoreError> {
        let mut told = None;
        let passes = self.inspect(topic, sample, &mut told)?;
        if let Some(told) = told {
            let seq = self.shared.write(told)?;
            if !passes {
                return Ok(seq);
            }
        }
        self.shared.append(topic, sample, false)
    }

    /// A description of a topic with the QoS that the recording has of it, which [`TopicMeta::add_writer`] adds to.
    pub fn with_known_offers(&self, meta: TopicMeta) -> TopicMeta {
        let state = self.shared.state.lock();
        let is_same = |own: &&std::sync::Arc<TopicMeta>| {
            own.name == meta.name && own.type_name == meta.type_name
        };
        let known = state.topics.all().iter().map(|topic| &topic.meta).rfind(is_same);
        TopicMeta { qos: known.map_or(meta.qos.clone(), |known| known.qos.clone()), ..meta }
    }

    /// How many descriptions of topics it has. It never shrinks.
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
