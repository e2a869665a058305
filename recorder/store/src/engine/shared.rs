//! [`Shared`]: everything that the threads of an open store have in common.
//!
//! The store's internal operations are methods of this type, each in the file of its subject. This
//! file has the fields and their simplest accessors. A *seq* is the number that the journal gives
//! each write, and a file is *listed* once the index names it.
//!
//! IMPORTANT: the lock order is `deletion_lock`, `rewrite_lock`, `index`, `state`.

use std::collections::{BTreeMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard, RwLock};
use tidewire_table::part::{Cache, Part};
use tidewire_table::{DATABASE, Registry, TableName};

use super::expiry_time::ExpiryTime;
use super::rewrite_lock::RewriteLock;
use super::state::EngineState;
use super::sync_listeners::SyncListeners;
use crate::base::{Activity, Problem, StoreError, StoreOptions, WorkerStatus, now_ns};
use crate::catalog::{Retention, cutoff};
use crate::index::{Entry, Index, LateRows, Rollup, TierAccess};
use crate::rows::{RowFile, Shipping, Tables};
use crate::samples::Plan;

#[derive(Debug)]
pub struct Shared {
    // Configuration.
    pub dir: PathBuf,
    pub options: StoreOptions,
    pub tier: TierAccess,
    /// The current value of [`StoreOptions::commit_interval`].
    pub commit_interval: Mutex<Duration>,
    /// The time that one LMDB environment of format 1 spans.
    pub period_ns: i64,

    // The write path. All condition variables wait on `state`.
    pub state: Mutex<EngineState>,
    pub wake_commit: Condvar,
    pub wake_encoders: Condvar,
    pub wake_seal: Condvar,
    pub wake_flush: Condvar,
    pub wake_maintenance: Condvar,
    /// Wakes threads that wait for a commit, a flush, or the end of backpressure.
    pub progress: Condvar,
    /// The last seq of the last group commit that is synced.
    pub acknowledged: AtomicU64,
    pub sync_listeners: SyncListeners,
    /// The first seq of a bulk load whose files are not listed yet, or `u64::MAX`.
    pub first_loading_seq: AtomicU64,
    /// Every seq below this one is in a file, so the journal no longer needs it.
    pub sealed_below: AtomicU64,
    /// Counts new rows and samples.
    pub written: AtomicU64,

    // Data files.
    /// IMPORTANT: lock it before `state`, never while holding that.
    pub index: Mutex<Index>,
    pub next_file_number: AtomicU64,
    /// A format version that the manifest is known to have reached.
    pub known_format: AtomicU64,
    /// Passes flushed row files on to other replicas.
    pub shipping: Shipping,
    /// Decoded columns of row files.
    pub cache: Arc<Cache>,

    // Changes to stored data.
    pub rewrite_lock: RewriteLock,
    /// A deletion holds this lock, so that no rollup is built from half-deleted rows.
    pub deletion_lock: Mutex<()>,
    /// Lets the builder of rollups notice that rows were deleted while it computed.
    pub deletion_count: AtomicU64,
    /// Counts changes to stored data, so that a restore of a volume can detect them.
    pub change_count: AtomicU64,

    // Retention.
    /// Replaces the system's clock in a simulation.
    pub simulated_clock: Option<Arc<AtomicI64>>,
    pub expiry: ExpiryTime,
    /// Retention has removed rows before this time, in ns since the Unix epoch, to free space.
    pub evicted_before: AtomicI64,
    /// When rows with old times were received. No other lock is taken while this one is held.
    pub late_rows: Mutex<LateRows>,

    // Tables.
    /// Numbers the tables and their series. It is replaced only under all four ordered locks,
    /// together with the handles of the row files.
    pub registry: RwLock<Arc<Registry>>,
    /// A thread that keeps series numbers without any of those locks holds this one for reading.
    pub series_numbers: RwLock<()>,
    /// Rows have left the local files since the last search for series that are gone.
    pub has_lost_rows: AtomicBool,

    // Status.
    /// Whether the store is part of a cluster.
    pub is_replica: AtomicBool,
    /// The first problem that the scrub has found in each file.
    pub damage: Mutex<BTreeMap<PathBuf, Problem>>,
    /// Why this replica is known to have other rows than its log says.
    pub divergence: Mutex<Option<Problem>>,
    pub activity: Activity,
    /// Simulates a crash: the threads stop without finishing anything.
    pub abandoned: AtomicBool,
}

impl Shared {
    /// The system's time or the simulated one, in ns since the Unix epoch.
    pub fn now(&self) -> i64 {
        self.simulated_clock.as_ref().map_or_else(now_ns, |clock| clock.load(Ordering::Acquire))
    }

    /// The highest seq that is on disk with all before it, in the journal or in loaded files.
    pub fn durable_seq(&self) -> u64 {
        let journalled = self.acknowledged.load(Ordering::Acquire);
        // IMPORTANT: read last. A bulk load gets its seqs before the journal passes them.
        journalled.min(self.first_loading_seq.load(Ordering::Acquire) - 1)
    }

    /// What the sample buffers can hold: their own limit, or the most that one queue gets of the
    /// process's budget.
    pub fn max_sample_bytes(&self) -> usize {
        self.options.max_unsealed_bytes.min(tidewire_memory::budget() / 2)
    }

    pub fn is_abandoned(&self) -> bool {
        self.abandoned.load(Ordering::Acquire)
    }

    /// How the samples of a series are split into columns. Returns `None` if they are stored raw.
    pub fn plan_of(&self, series: u32) -> Option<Arc<Plan>> {
        self.state.lock().topics.of_series(series)?.plan.clone()
    }

    /// Waits until a worker has completed all requests so far. Fails while it or the journal cannot
    /// write.
    pub(super) fn await_worker(
        &self,
        mut state: MutexGuard<'_, EngineState>,
        worker: fn(&EngineState) -> &WorkerStatus,
    ) -> Result<(), StoreError> {
        let request = worker(&state).requested();
        while worker(&state).completed() < request {
            if let Some(refusal) = worker(&state).refusal().or(state.journal.worker.refusal()) {
                return Err(refusal.error(self.options.min_free_bytes));
            }
            if worker(&state).has_exited() {
                return Err(StoreError::Closed);
            }
            self.progress.wait(&mut state);
        }
        Ok(())
    }

    /// Notes that every seq below `seq` is in a file, and wakes the threads that wait for that. The
    /// commit thread may now be able to remove journal segments.
    pub(super) fn announce_sealed_below(&self, seq: u64) {
        if self.sealed_below.swap(seq, Ordering::AcqRel) != seq {
            self.wake_commit.notify_one();
        }
        self.progress.notify_all();
    }

    /// How long the rows of a table are kept, or `None` for ever. The table's retention policy
    /// overrides the rules in `retention`.
    pub fn table_max_age(&self, retention: &Retention, name: &TableName) -> Option<Duration> {
        let catalog = self.state.lock().tables.catalog.clone();
        let database = catalog.databases.get(&name.database);
        let policy = database.and_then(|database| database.policies.get(&name.policy));
        match policy {
            Some(policy) if policy.duration > 0 => {
                Some(Duration::from_nanos(policy.duration as u64))
            }
            // A rebuilt index lacks the policy of a rollup until the rollup is next updated.
            _ if Rollup::is_one(name) => None,
            _ => retention.age_by_any(&catalog.title(name), || {
                // A rule may also spell the table's name with its database and policy.
                let TableName { database, policy, name } = name;
                let short =
                    if database == DATABASE { name.clone() } else { format!("{database}.{name}") };
                [short, format!("{database}.{policy}.{name}")]
            }),
        }
    }

    /// How long a table or topic is kept, given the name that users know it by.
    pub fn max_age_by_title(&self, title: &str) -> Option<Duration> {
        let state = self.state.lock();
        let retention = state.tables.keep.clone();
        let catalog = state.tables.catalog.clone();
        drop(state);

        match catalog.tables.iter().find(|table| catalog.title(table) == title) {
            Some(table) => self.table_max_age(&retention, table),
            None => retention.age(title),
        }
    }

    /// Data before this time may have expired, on any replica. [`Self::expiry_time`] decides what
    /// is removed.
    pub fn cutoff(&self, age: Option<Duration>) -> i64 {
        cutoff(age, self.now())
    }

    pub fn registry(&self) -> Arc<Registry> {
        self.registry.read().clone()
    }

    /// The current retention limits. This locks `state`.
    pub fn retention(&self) -> Arc<Retention> {
        self.state.lock().tables.keep.clone()
    }

    /// The index entries of all row and sample files. This locks `index`.
    pub fn listed_files(&self) -> Vec<Entry> {
        self.index.lock().listing.parts.clone()
    }

    pub fn row_files(&self) -> Vec<Arc<RowFile>> {
        self.state.lock().tables.parts.files.clone()
    }

    /// The handle of a listed row file.
    pub fn find_row_file(&self, entry: Entry) -> Option<Arc<RowFile>> {
        let parts = self.state.lock().tables.parts.clone();
        parts.files.iter().find(|file| file.entry == entry).cloned()
    }

    /// Opens a row file with the current registry, which numbers its tables and series.
    pub fn open_row_file(&self, file: &RowFile) -> Result<Arc<Part>, StoreError> {
        let registry = self.registry();
        file.open(&registry, &self.cache)
    }

    /// Takes a snapshot of all tables.
    pub fn tables(&self) -> Tables {
        let state = self.state.lock();
        state.tables.snapshot(&self.registry(), &self.cache)
    }

    pub fn topic_names(&self) -> HashSet<String> {
        self.state.lock().topics.all().iter().map(|topic| topic.meta.name.clone()).collect()
    }
}
