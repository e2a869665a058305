//! A pool of store readers, and the snapshot that a query borrows from it.

use std::ops::Deref;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use tidewire_store::replication::Replicator;
use tidewire_store::{
    Chunk, InstanceReader, Leaves, SharedLeaves, StoreError, StoreReader, Tables, TopicSummary,
};

use super::shards::Groups;
use crate::source::{Diagnostics, ReadScope};

/// Idle readers keep what they have read of the journal.
const MAX_IDLE_READERS: usize = 4;

/// A reader never forgets a series, so it is closed once it knows twice as many as at first, and at least so many more.
const MAX_NEW_SERIES: usize = 100_000;

/// Counting a reader's series visits all its tables, which is too slow for every query.
const COUNT_INTERVAL: Duration = Duration::from_secs(10);

/// Tells when a reader has met so many new series that most of those it knows may be gone.
#[derive(Clone, Copy, Debug)]
struct SeriesGrowth {
    counted_at: Instant,
    first_count: Option<usize>,
}

impl SeriesGrowth {
    fn new() -> Self {
        Self { counted_at: Instant::now(), first_count: None }
    }

    fn is_too_much(&mut self, reader: &StoreReader) -> bool {
        if self.counted_at.elapsed() < COUNT_INTERVAL {
            return false;
        }
        self.counted_at = Instant::now();
        let count = reader.known_series();
        count > 2 * *self.first_count.get_or_insert(count) + MAX_NEW_SERIES
    }
}

/// Each query has a reader of its own, so that its snapshot is stable. Readers are reused because catching up is cheaper than opening.
#[derive(Debug)]
pub(crate) struct ReaderPool {
    dir: PathBuf,
    idle: Mutex<Vec<(StoreReader, SeriesGrowth)>>,
    /// Reads the volumes that this recorder does not store.
    replicator: OnceLock<Arc<dyn Replicator>>,
    /// Set once the recording is known to be a share of a cluster, or may become one.
    pub(crate) groups: OnceLock<Arc<Groups>>,
    /// Counts files that were gone when a query opened them.
    moved: Arc<AtomicU64>,
    /// Always decode whole samples, for tests.
    pub(crate) by_samples: AtomicBool,
}

impl ReaderPool {
    pub(crate) fn new(dir: PathBuf) -> Self {
        Self {
            dir,
            idle: Mutex::default(),
            replicator: OnceLock::new(),
            groups: OnceLock::new(),
            moved: Arc::default(),
            by_samples: AtomicBool::default(),
        }
    }

    pub(crate) fn set_replicator(&self, replicator: Arc<dyn Replicator>) {
        if let Some(shards) = replicator.shards() {
            self.groups.get_or_init(|| Groups::new(shards));
        }
        self.replicator.get_or_init(|| replicator);
        self.idle().clear();
    }

    pub(crate) fn is_replica(&self) -> bool {
        self.replicator.get().is_some()
    }

    /// Increases when a file becomes unreadable because it has moved or its recorder has failed. A query that failed meanwhile is
    /// retried.
    pub(crate) fn lost_files(&self) -> u64 {
        let remote = self.replicator.get().map_or(0, |replicator| replicator.lost());
        remote + self.moved.load(Ordering::Acquire)
    }

    pub(crate) fn snapshot(self: &Arc<Self>, scope: &ReadScope) -> Result<Snapshot, StoreError> {
        let idle = self.idle().pop();
        let (reader, growth) = match idle {
            Some((mut reader, growth)) => {
                reader.refresh()?;
                (reader, growth)
            }
            None => {
                let reader = StoreReader::open_among(&self.dir, self.replicator.get().cloned())?;
                (reader, SeriesGrowth::new())
            }
        };
        let (pool, scope) = (self.clone(), scope.clone());
        let diagnostics = Diagnostics::counting(pool.moved.clone()).into();
        Ok(Snapshot {
            reader: Some(reader),
            growth,
            pool,
            scope,
            topics: OnceLock::new(),
            diagnostics,
        })
    }

    fn idle(&self) -> std::sync::MutexGuard<'_, Vec<(StoreReader, SeriesGrowth)>> {
        // The list is consistent whenever the lock is free.
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A reader that returns to its pool when it is dropped.
pub(crate) struct Snapshot {
    /// `None` only while it is dropped.
    reader: Option<StoreReader>,
    growth: SeriesGrowth,
    pool: Arc<ReaderPool>,
    pub(super) scope: ReadScope,
    topics: OnceLock<Vec<TopicSummary>>,
    pub(crate) diagnostics: Arc<Diagnostics>,
}

impl Snapshot {
    /// [`Chunk::leaves`], if payloads average less than `max_bytes`. `None` means that samples must be read, which also reports damage.
    pub(crate) fn leaves(&self, chunk: &Chunk, names: &[&str], max_bytes: usize) -> Option<Leaves> {
        self.reads_leaves(chunk, max_bytes).then(|| chunk.leaves(names))?
    }

    /// The same for [`Chunk::shared_leaves`].
    pub(crate) fn shared_leaves(
        &self,
        chunk: &Chunk,
        names: &[&str],
        max_bytes: usize,
    ) -> Option<SharedLeaves> {
        self.reads_leaves(chunk, max_bytes).then(|| chunk.shared_leaves(names))?
    }

    /// [`Chunk::by_instance`], unless whole samples are to be decoded.
    pub(crate) fn by_instance<'c>(&self, chunk: &'c Chunk) -> Option<InstanceReader<'c>> {
        self.reads_leaves(chunk, usize::MAX).then(|| chunk.by_instance())?
    }

    fn reads_leaves(&self, chunk: &Chunk, max_bytes: usize) -> bool {
        let header = chunk.header();
        let is_small = header.payload_bytes / u64::from(header.count.max(1)) < max_bytes as u64;
        is_small && !self.pool.by_samples.load(Ordering::Relaxed)
    }

    /// The topics within the read scope.
    pub(super) fn topics(&self) -> &[TopicSummary] {
        self.topics.get_or_init(|| self.scope.topics(self.deref().topics()))
    }

    pub(super) fn last_sample_time(&self) -> Option<i64> {
        self.topics().iter().filter_map(|topic| topic.last).max()
    }

    /// The row tables within the read scope.
    pub(crate) fn tables(&self) -> Tables {
        self.scope.tables(self.deref().tables().counting_replaced_files(self.pool.moved.clone()))
    }
}

impl Deref for Snapshot {
    type Target = StoreReader;

    fn deref(&self) -> &StoreReader {
        self.reader.as_ref().expect("the reader is given back by drop alone")
    }
}

impl Drop for Snapshot {
    fn drop(&mut self) {
        let Some(reader) = self.reader.take() else { return };
        if self.growth.is_too_much(&reader) {
            return;
        }
        let mut idle = self.pool.idle();
        if idle.len() < MAX_IDLE_READERS {
            idle.push((reader, self.growth));
        }
    }
}
