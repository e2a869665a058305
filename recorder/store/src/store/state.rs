//! What appending, committing and sealing share.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use parking_lot::{Condvar, Mutex};
use tidewire_table::Registry;
use tidewire_table::part::Cache;

use super::feed::Followers;
use crate::block::plan::Plan;
use crate::block::rows::{MAX_ROWS, Rows};
use crate::catalog::{Catalog, SeriesMeta, TopicId, TopicMeta};
use crate::gate::Inspectors;
use crate::journal::record::{self, MARK_BODY, PREFIX};
use crate::tables::TableState;
use crate::tables::index::Index;
use crate::tables::share::Share;
use crate::{Gate, StoreError, StoreOptions};

/// Room for the mark at the head of every group commit.
pub const MARK: usize = PREFIX + MARK_BODY;

/// Seqs are reserved in the catalog in steps of this many, one fdatasync each.
const RESERVE: u64 = 1 << 24;

/// Times that lie further apart share no block: a clock that was wrong for a moment makes none that
/// spans decades.
pub const STRETCH: i64 = 32 * 86_400_000_000_000;

/// Everything the threads of a store share.
#[derive(Debug)]
pub struct Shared {
    pub dir: PathBuf,
    pub options: StoreOptions,
    /// [`StoreOptions::commit_interval`] as it is now.
    pub commit_interval: Mutex<std::time::Duration>,
    /// Of the shards of format 1.
    pub period_ns: i64,
    pub state: Mutex<State>,
    /// Wakes the committing thread.
    pub commit: Condvar,
    /// Wakes the sealing thread.
    pub seal: Condvar,
    /// Wakes the thread that writes tables to files.
    pub flush: Condvar,
    /// Wakes the thread that joins files.
    pub merge: Condvar,
    /// Which files count. IMPORTANT: taken before `state`, never while holding it.
    pub index: Mutex<Index>,
    pub next_part: AtomicU64,
    pub share: Share,
    pub cache: Arc<Cache>,
    /// Held by whoever puts files in the place of others.
    pub changing: Mutex<()>,
    /// How many wait for it.
    pub changes: AtomicUsize,
    /// Held while rows are deleted, so that no rollup is built from a part of that. It is taken before `changing`.
    pub deleting: Mutex<()>,
    /// How often rows were deleted.
    pub deletions: AtomicU64,
    /// Whether it is in a cluster.
    pub is_replica: AtomicBool,
    /// The time of a simulation.
    pub clock: Option<Arc<AtomicI64>>,
    /// The tables' columns and series.
    pub registry: Arc<Registry>,
    /// Who looks at rows before they are taken in.
    pub gate: OnceLock<Arc<dyn Gate>>,
    /// Who looks at samples.
    pub inspectors: Inspectors,
    /// The first problem that the scrub has found in each file.
    pub damage: Mutex<std::collections::BTreeMap<PathBuf, crate::Problem>>,
    /// Wakes whoever waits for a commit, for room, or for a seal.
    pub progress: Condvar,
    pub acknowledged: AtomicU64,
    /// From this seq on samples are on their way into a file without the journal.
    pub loading: AtomicU64,
    /// Counts changes of what is in files.
    pub changed: AtomicU64,
    /// Every seq below this one is in a shard.
    pub sealed_below: AtomicU64,
    /// Rows before this time have gone for want of room: ns since the Unix epoch.
    pub gone: AtomicI64,
    /// Set when the process is to look dead: threads stop without finishing anything.
    pub abandoned: AtomicBool,
}

/// A topic while it is recorded.
#[derive(Debug)]
pub struct Topic {
    pub meta: Arc<TopicMeta>,
    pub plan: Option<Arc<Plan>>,
    pub series: HashMap<Arc<str>, u32>,
    pub samples: u64,
    pub payload_bytes: u64,
}

/// A series while it is recorded.
#[derive(Debug)]
pub struct Series {
    pub topic: u32,
    /// Open blocks, one for each stretch of time: nearly always one.
    pub open: Vec<Rows>,
}

/// A group commit that has not begun.
#[derive(Debug, Default)]
pub struct Batch {
    /// Journal records behind room for a mark; empty when there is nothing to commit.
    pub bytes: Vec<u8>,
    pub first_seq: u64,
    pub last_seq: u64,
    pub since: Option<Instant>,
}

/// Why appends are refused.
#[derive(Debug, Clone)]
pub enum Refusal {
    Full { path: PathBuf, free: u64 },
    Failing { path: PathBuf, what: String },
}

impl Refusal {
    /// What an error means for whoever wants to write.
    pub fn of(shared: &Shared, error: &StoreError) -> Self {
        let io = match error {
            StoreError::Io { source, path, .. } => Some((source, path.clone())),
            StoreError::Shard { source: heed::Error::Io(source), dir, .. } => {
                Some((source, dir.clone()))
            }
            _ => None,
        };
        match io {
            Some((source, path))
                if matches!(source.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) =>
            {
                let free = shared.options.files.free_bytes(&shared.dir).unwrap_or(0);
                Self::Full { path, free }
            }
            _ => Self::Failing { path: shared.dir.clone(), what: error.to_string() },
        }
    }

    pub fn error(&self, reserve: u64) -> StoreError {
        match self.clone() {
            Self::Full { path, free } => StoreError::DiskFull { path, free, reserve },
            Self::Failing { path, what } => StoreError::Refusing { path, what },
        }
    }
}

/// The part behind the lock.
#[derive(Debug)]
pub struct State {
    pub topics: Vec<Topic>,
    pub series: Vec<Series>,
    pub catalog: Catalog,
    /// Catalog records that are not yet written.
    pub catalog_pending: Vec<u8>,
    /// Registrations made, and how many of them are on disk.
    pub catalog_wanted: u64,
    pub catalog_done: u64,
    pub next_seq: u64,
    pub batch: Batch,
    /// Journal bytes handed out but not yet on disk, the batch being written included.
    pub backlog: usize,
    /// Somebody waits in `sync`: commit at once.
    pub hurry: bool,
    /// Full blocks on their way to the sealing thread.
    pub full: VecDeque<Rows>,
    /// Buffers of sealed blocks, for the next ones.
    pub spare: Vec<Rows>,
    /// Bytes in open, full and encoded blocks.
    pub unsealed: usize,
    /// Since when there are samples that the sealing thread has not been given all of.
    pub unsealed_since: Option<Instant>,
    /// Smallest seq the sealing thread works on.
    pub sealing_from: Option<u64>,
    /// Requests to seal everything, and how many were fulfilled.
    pub seal_wanted: u64,
    pub seal_done: u64,
    /// The journal could not be written.
    pub journal_refusal: Option<Refusal>,
    /// The disk is down to its reserve.
    pub space_refusal: Option<Refusal>,
    /// A shard could not be written.
    pub shard_refusal: Option<Refusal>,
    pub tables: TableState,
    /// Requests to write all rows to files, and how many were fulfilled.
    pub flush_wanted: u64,
    pub flush_done: u64,
    /// Rows could not be written to a file.
    pub part_refusal: Option<Refusal>,
    /// How many want that no rows come.
    pub paused: usize,
    /// Bytes given to the journal since the store was opened.
    pub journalled: u64,
    pub flusher_done: bool,
    pub closing: bool,
    pub committer_done: bool,
    pub sealer_done: bool,
    pub samples: u64,
    pub payload_bytes: u64,
    pub followers: Followers,
}

impl Shared {
    /// How the samples of a series are taken apart.
    pub fn plan_of(&self, series: u32) -> Option<Arc<Plan>> {
        let state = self.state.lock();
        let topic = state.series.get(series as usize)?.topic;
        state.topics.get(topic as usize)?.plan.clone()
    }
}

impl State {
    /// Opens series `id` of a topic at a point.
    pub fn add_series(&mut self, topic: u32, point: &Arc<str>) -> u32 {
        let id = self.series.len() as u32;
        self.series.push(Series { topic, open: Vec::new() });
        if let Some(topic) = self.topics.get_mut(topic as usize) {
            topic.series.insert(point.clone(), id);
        }
        id
    }

    /// The series of a topic at a point, opened if it is new.
    pub fn series_at(&mut self, id: TopicId, point: &Arc<str>) -> u32 {
        let known = self.topics.get(id.0 as usize).and_then(|topic| topic.series.get(point));
        if let Some(known) = known {
            return *known;
        }
        let series = self.add_series(id.0, point);
        record::put_series(&mut self.catalog_pending, series, id.0, point);
        self.catalog.series.push(SeriesMeta { topic: id, point: point.clone() });
        series
    }

    /// The next journal seq; reserves more of them when they run out.
    pub fn take_seq(&mut self) -> u64 {
        self.take_seqs(1)
    }

    /// The first of so many seqs that come next.
    pub fn take_seqs(&mut self, count: u64) -> u64 {
        let seq = self.next_seq;
        self.next_seq += count;
        let last = self.next_seq - 1;
        if last > self.catalog.reserved {
            self.catalog.reserved = last + RESERVE;
            record::put_reserve(&mut self.catalog_pending, self.catalog.reserved);
        }
        seq
    }

    /// Counts samples that went past the journal: how many of each series, and their bytes.
    pub fn count(&mut self, series: &BTreeMap<u32, (u64, u64)>) {
        for (series, (samples, bytes)) in series {
            self.samples += samples;
            self.payload_bytes += bytes;
            let topic = self.series[*series as usize].topic;
            if let Some(topic) = self.topics.get_mut(topic as usize) {
                topic.samples += samples;
                topic.payload_bytes += bytes;
            }
        }
    }

    /// Appends a record to the group commit that comes next; whether to wake its thread.
    pub fn journal(&mut self, seq: u64, full: usize, put: impl FnOnce(&mut Vec<u8>)) -> bool {
        let batch = &mut self.batch;
        let idle = batch.bytes.is_empty();
        if idle {
            batch.bytes.resize(MARK, 0);
            batch.first_seq = seq;
            batch.since = Some(Instant::now());
        }
        batch.last_seq = seq;
        let before = batch.bytes.len();
        put(&mut batch.bytes);
        let waiting = batch.bytes.len();
        self.backlog += waiting - before;
        self.journalled += (waiting - before) as u64;
        // The committing thread sleeps through the interval; a full batch wakes it once.
        idle || (waiting >= full && before < full)
    }

    /// Puts a journalled sample into its open block.
    pub fn place(&mut self, options: &StoreOptions, head: &record::SampleHead, payload: &[u8]) {
        // A block has nothing of two volumes either.
        let volume =
            self.tables.volumes.of(head.seq, head.source_time).map_or(0, |it| it.id as i64);
        let period = (head.source_time.div_euclid(STRETCH), volume);
        self.unsealed_since.get_or_insert_with(Instant::now);
        let series = &mut self.series[head.series as usize];
        let at = match series.open.iter().position(|rows| rows.period == period) {
            Some(at) => at,
            None => {
                series.open.push(match self.spare.pop() {
                    Some(mut rows) => {
                        rows.reset(head.series, period);
                        rows
                    }
                    None => Rows::new(head.series, period),
                });
                series.open.len() - 1
            }
        };
        let rows = &mut series.open[at];
        rows.push(head, payload);
        self.unsealed += row_cost(payload.len());
        if rows.payload.len() >= options.block_bytes || rows.len() >= MAX_ROWS {
            let rows = series.open.swap_remove(at);
            self.full.push_back(rows);
        }
    }

    /// The smallest seq that is not in a shard.
    pub fn first_unsealed(&self) -> u64 {
        let first = self.first_waiting().into_iter().chain(self.tables.first_unsealed());
        first.min().unwrap_or(self.next_seq)
    }

    /// The smallest seq of a sample that is not in a shard.
    pub fn first_waiting(&self) -> Option<u64> {
        let open = self.series.iter().flat_map(|s| &s.open).chain(&self.full);
        open.map(|rows| rows.first_seq).chain(self.sealing_from).min()
    }
}

/// Memory a sample takes in an open block.
pub fn row_cost(payload: usize) -> usize {
    payload + 61
}

/// The same for a whole block.
pub fn rows_cost(rows: &Rows) -> usize {
    rows.payload.len() + 61 * rows.len()
}

impl Shared {
    pub fn now(&self) -> i64 {
        self.clock
            .as_ref()
            .map_or_else(super::now_ns, |clock| clock.load(std::sync::atomic::Ordering::Acquire))
    }
}
