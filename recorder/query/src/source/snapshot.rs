//! A pool of store readers, and the snapshot that a query borrows from it.
//!
//! A snapshot also decides how the *chunks* of a topic, its blocks of samples, are decoded. The
//! fast way reads *leaves*: one column for each primitive member. The general way reads whole
//! samples.

use std::ops::Deref;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use tidewire_store::replication::{ReplicaVolumes, Replication};
use tidewire_store::volumes::{RemoteVolumes, TierAccess};
use tidewire_store::{
    Chunk, InstanceReader, Leaves, SharedLeaves, StoreError, StoreReader, Tables, TopicSummary,
};

use super::shards::GroupConnections;
use crate::source::{Diagnostics, ReadScope};

/// Each idle reader takes memory, since it keeps what it has read of the journal.
const MAX_IDLE_READERS: u64 = 4;

/// A pool keeps one idle reader, and one more for each such part of the memory limit.
const LIMIT_PER_IDLE_READER: u64 = 1 << 30;

/// A reader never forgets a series, so it is closed once it knows twice as many as at first, and at
/// least so many more.
const MAX_NEW_SERIES: usize = 100_000;

/// Counting a reader's series visits all its tables, which is too slow for every query.
const COUNT_INTERVAL: Duration = Duration::from_secs(10);

fn max_idle_readers() -> usize {
    (1 + tidewire_memory::limit() / LIMIT_PER_IDLE_READER).min(MAX_IDLE_READERS) as usize
}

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
        let first_count = *self.first_count.get_or_insert(count);
        count > 2 * first_count + MAX_NEW_SERIES
    }
}

/// Each query has a reader of its own, so that its snapshot is stable. Readers are reused because
/// catching up is cheaper than opening.
#[derive(Debug)]
pub(crate) struct ReaderPool {
    dir: PathBuf,
    tier: TierAccess,
    /// The recording's tier, once it has one. Keeping it keeps its count of lost files.
    found_tier: OnceLock<Arc<dyn RemoteVolumes>>,
    idle: Mutex<Vec<(StoreReader, SeriesGrowth)>>,
    /// Reads the volumes that this recorder does not store.
    volumes: OnceLock<Arc<dyn ReplicaVolumes>>,
    /// Set once the recording is known to be a share of a cluster, or may become one.
    pub(crate) groups: OnceLock<Arc<GroupConnections>>,
    /// Counts files that were gone when a query opened them.
    moved_files: Arc<AtomicU64>,
    /// Tests set this to turn leaves off, so that whole samples are always decoded.
    pub(crate) by_samples: AtomicBool,
}

impl ReaderPool {
    pub(crate) fn new(dir: PathBuf, tier: TierAccess) -> Self {
        Self {
            dir,
            tier,
            found_tier: OnceLock::new(),
            idle: Mutex::default(),
            volumes: OnceLock::new(),
            groups: OnceLock::new(),
            moved_files: Arc::default(),
            by_samples: AtomicBool::default(),
        }
    }

    /// Connects the pool to a cluster. Only the first call counts.
    pub(crate) fn set_replication(&self, replication: Replication) {
        if let Some(shards) = replication.log.shards() {
            self.groups.get_or_init(|| GroupConnections::new(shards));
        }
        self.volumes.get_or_init(|| replication.volumes);

        // The idle readers may have been opened without the cluster.
        self.idle().clear();
    }

    pub(crate) fn is_replica(&self) -> bool {
        self.volumes.get().is_some()
    }

    /// Increases when a file becomes unreadable because it has moved, its recorder has failed, or
    /// the tier has replaced it. A query that failed meanwhile is retried.
    pub(crate) fn lost_files(&self) -> u64 {
        let on_peers = self.volumes.get().map_or(0, |volumes| volumes.lost_files());
        let in_tier = self.find_tier().map_or(0, |tier| tier.lost_files());
        on_peers + in_tier + self.moved_files.load(Ordering::Acquire)
    }

    fn find_tier(&self) -> Option<&Arc<dyn RemoteVolumes>> {
        if let Some(tier) = self.found_tier.get() {
            return Some(tier);
        }
        let tier = self.tier.find(&self.dir)?;
        Some(self.found_tier.get_or_init(|| tier))
    }

    /// Borrows a reader that is up to date, and opens one if none is idle.
    pub(crate) fn snapshot(self: &Arc<Self>, scope: &ReadScope) -> Result<Snapshot, StoreError> {
        // The lock is released here, before the reader catches up.
        let idle = self.idle().pop();
        let (reader, growth) = match idle {
            Some((mut reader, growth)) => {
                reader.refresh()?;
                (reader, growth)
            }
            None => {
                let reader = match self.volumes.get() {
                    Some(volumes) => {
                        StoreReader::open_replica(&self.dir, self.tier, volumes.clone())?
                    }
                    None => StoreReader::open_tiered(&self.dir, self.tier)?,
                };
                (reader, SeriesGrowth::new())
            }
        };

        Ok(Snapshot {
            reader: Some(reader),
            growth,
            pool: self.clone(),
            scope: scope.clone(),
            topics: OnceLock::new(),
            diagnostics: Diagnostics::counting(self.moved_files.clone()).into(),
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
    /// Decodes some leaves of a chunk, if its payloads average less than `max_bytes`. After `None`
    /// the caller must read the samples, which also reports any damage.
    pub(crate) fn leaves(&self, chunk: &Chunk, names: &[&str], max_bytes: usize) -> Option<Leaves> {
        if self.reads_leaves(chunk, max_bytes) { chunk.leaves(names) } else { None }
    }

    /// Works like [`Self::leaves`], but shares the leaves with the store's cache, and can read
    /// lists.
    pub(crate) fn shared_leaves(
        &self,
        chunk: &Chunk,
        names: &[&str],
        max_bytes: usize,
    ) -> Option<SharedLeaves> {
        if self.reads_leaves(chunk, max_bytes) { chunk.shared_leaves(names) } else { None }
    }

    /// Opens a chunk that is ordered by instance, unless whole samples are to be decoded.
    pub(crate) fn by_instance<'c>(&self, chunk: &'c Chunk) -> Option<InstanceReader<'c>> {
        if self.reads_leaves(chunk, usize::MAX) { chunk.by_instance() } else { None }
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
        self.scope
            .tables(self.deref().tables().counting_replaced_files(self.pool.moved_files.clone()))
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
        if idle.len() < max_idle_readers() {
            idle.push((reader, self.growth));
        }
    }
}
