//! What the threads of an open store share.

use std::collections::{BTreeMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard, RwLock};
use tidewire_table::part::Cache;
use tidewire_table::{DATABASE, Registry, TableName};

use super::expiry_time::ExpiryTime;
use super::rewrite_lock::RewriteLock;
use super::state::EngineState;
use crate::base::{Activity, Problem, StoreError, StoreOptions, WorkerStatus, now_ns};
use crate::catalog::{Retention, cutoff};
use crate::index::{Entry, Index, LateRows, Rollup};
use crate::rows::{RowFile, Shipping, Tables};
use crate::samples::Plan;

#[derive(Debug)]
pub struct Shared {
    pub dir: PathBuf,
    pub options: StoreOptions,
    /// The current value of [`StoreOptions::commit_interval`].
    pub commit_interval: Mutex<Duration>,
    /// The period of the shards of format 1.
    pub period_ns: i64,
    pub state: Mutex<EngineState>,
    /// Wakes the commit thread.
    pub wake_commit: Condvar,
    /// Wakes the encoder threads.
    pub wake_encoders: Condvar,
    /// Wakes the seal thread.
    pub wake_seal: Condvar,
    /// Wakes the flush thread.
    pub wake_flush: Condvar,
    /// Wakes the maintenance thread.
    pub wake_maintenance: Condvar,
    /// IMPORTANT: lock it before `state`, never while holding that.
    pub index: Mutex<Index>,
    pub next_file_number: AtomicU64,
    pub shipping: Shipping,
    pub cache: Arc<Cache>,
    pub rewrite_lock: RewriteLock,
    /// Held during a deletion, so that no rollup is built from a partial one. Lock it before `rewrite_lock`.
    pub deletion_lock: Mutex<()>,
    /// Counts new rows and samples.
    pub written: AtomicU64,
    /// Counts deletions.
    pub deletion_count: AtomicU64,
    /// A format version that the manifest is known to have reached.
    pub known_format: AtomicU64,
    /// Whether it is in a cluster.
    pub is_replica: AtomicBool,
    /// The clock of a simulation.
    pub simulated_clock: Option<Arc<AtomicI64>>,
    pub expiry: ExpiryTime,
    /// It is replaced only under `deletion_lock`, `rewrite_lock`, `index` and `state`, together with the row files.
    pub registry: RwLock<Arc<Registry>>,
    /// Is read-locked by those who keep the numbers of series without any of these locks.
    pub series_numbers: RwLock<()>,
    /// Rows have left the local files since the last search for series that are gone.
    pub has_lost_rows: AtomicBool,
    /// The first problem that the scrub has found in each file.
    pub damage: Mutex<BTreeMap<PathBuf, Problem>>,
    /// Why this replica is known to have other rows than its log says.
    pub divergence: Mutex<Option<Problem>>,
    pub activity: Activity,
    /// Wakes threads that wait for a commit, a flush, or the end of backpressure.
    pub progress: Condvar,
    /// The last seq of the last group commit.
    pub acknowledged: AtomicU64,
    /// The first seq of a bulk load whose files are not listed yet, or `u64::MAX`.
    pub first_loading_seq: AtomicU64,
    /// Counts changes to stored data, so that a restore of a volume can detect them.
    pub change_count: AtomicU64,
    /// Every seq below this one is in a file.
    pub sealed_below: AtomicU64,
    /// Retention has removed rows before this time to free space. In ns since the Unix epoch.
    pub evicted_before: AtomicI64,
    /// No other lock is taken while this one is held.
    pub late_rows: Mutex<LateRows>,
    /// Simulates a crash: the threads stop without finishing anything.
    pub abandoned: AtomicBool,
}

impl Shared {
    pub fn now(&self) -> i64 {
        self.simulated_clock.as_ref().map_or_else(now_ns, |clock| clock.load(Ordering::Acquire))
    }

    /// The highest seq that is on disk with all before it, in the journal or in loaded files.
    pub fn durable_seq(&self) -> u64 {
        let journalled = self.acknowledged.load(Ordering::Acquire);
        // IMPORTANT: read last. A bulk load gets its seqs before the journal passes them.
        journalled.min(self.first_loading_seq.load(Ordering::Acquire) - 1)
    }

    /// What the sample buffers can hold: their own limit, or the most that one queue gets of the process's budget.
    pub fn max_sample_bytes(&self) -> usize {
        self.options.max_unsealed_bytes.min(tidewire_memory::budget() / 2)
    }

    pub fn is_abandoned(&self) -> bool {
        self.abandoned.load(Ordering::Acquire)
    }

    /// The column plan of a series.
    pub fn plan_of(&self, series: u32) -> Option<Arc<Plan>> {
        self.state.lock().topics.of_series(series)?.plan.clone()
    }

    /// Waits until a worker has completed all requests so far. Fails while it or the journal cannot write.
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

    /// The retention of a table. Its retention policy overrides the rules.
    pub fn table_max_age(&self, retention: &Retention, name: &TableName) -> Option<Duration> {
        let catalog = self.state.lock().tables.catalog.clone();
        let policy =
            catalog.databases.get(&name.database).and_then(|d| d.policies.get(&name.policy));
        match policy {
            Some(policy) if policy.duration > 0 => {
                Some(Duration::from_nanos(policy.duration as u64))
            }
            // A rebuilt index lacks the policy of a rollup until the rollup is next updated.
            _ if Rollup::is_one(name) => None,
            _ => retention.age_by_any(&catalog.title(name), || {
                let TableName { database, policy, name } = name;
                let short =
                    if database == DATABASE { name.clone() } else { format!("{database}.{name}") };
                [short, format!("{database}.{policy}.{name}")]
            }),
        }
    }

    /// Data before this time may have expired, on any replica. [`Self::expiry_time`] decides what is removed.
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

    pub fn tables(&self) -> Tables {
        let state = self.state.lock();
        state.tables.snapshot(&self.registry(), &self.cache)
    }

    pub fn topic_names(&self) -> HashSet<String> {
        self.state.lock().topics.all().iter().map(|topic| topic.meta.name.clone()).collect()
    }
}
