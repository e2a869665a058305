//! One consistent view of a recording: exactly the writes up to one sequence number of the journal
//! (*seq*).
//!
//! A sample is in one of three places: a sample file, which may be local or in an offloaded
//! *volume*; the *tail* of the journal, if no file has it yet; or a *v1 environment*, the LMDB
//! environment in which format 1 kept one *period* of source time. The snapshot also remembers what
//! it could not read, so that no read skips anything silently.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_idl::Sample;
use tidewire_table::Registry;
use tidewire_table::part::Cache;

use crate::base::{Manifest, PartitionBy, StoreError};
use crate::catalog::{SeriesMeta, TopicMeta};
use crate::index::lmdb::DATA;
use crate::index::lmdb::read::{View, read};
use crate::index::{Content, Entry, Stamp, TierAccess};
use crate::rows::{Borrowed, TableState};
use crate::samples::{Plan, RemoteSampleFile, SampleFile, SampleSource};
use crate::v1::{V1EnvKey, Watermark, period_ns};

/// A snapshot does not change while it is shared, so iterators keep theirs while the reader moves
/// on.
///
/// A block of a v1 environment belongs to it if its last seq is at most the series' watermark here.
/// Blocks never change and watermarks only grow, so no LMDB transaction has to stay open.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub dir: PathBuf,
    /// The seq of the last write in the snapshot.
    pub through: u64,

    /// The topics and the series of the catalog. The position of each is its id.
    pub topics: Vec<SnapshotTopic>,
    pub series: Vec<SeriesMeta>,

    /// The readable local sample files.
    pub files: Vec<Arc<SampleFile>>,
    pub broken_files: Vec<BrokenFile>,
    /// Every sample up to this journal seq is in a file.
    pub through_files: u64,
    /// Sample files of offloaded volumes.
    pub remote_files: Vec<Arc<RemoteSampleFile>>,
    pub unavailable_volumes: Vec<UnavailableVolume>,
    /// The samples that only the journal has, in the order of their seqs.
    pub tail: BTreeMap<TailKey, Arc<Vec<TailSample>>>,

    /// The length of a period, and which collection points share a v1 environment.
    pub period_ns: i64,
    pub partition: PartitionBy,
    pub v1_envs: BTreeMap<V1EnvKey, Arc<V1EnvState>>,

    pub tables: TableState,
    /// What [`Borrowed::generation`] was before the last refresh.
    pub generation: u64,
    /// The columns and series of the tables.
    pub registry: Arc<Registry>,
    pub cache: Arc<Cache>,
    /// How many corrections of history the recording had when the registry was begun.
    pub corrections: u64,

    /// The commit at which the index was read, or `None` if it is missing or unreadable.
    pub index: Option<IndexVersion>,
    /// The version of `volumes.json` that goes with it.
    pub volumes: Stamp,
}

impl Snapshot {
    /// The snapshot before the first refresh.
    pub fn empty(dir: &Path, manifest: &Manifest, tier: TierAccess) -> Self {
        Self {
            dir: dir.to_owned(),
            through: 0,
            topics: Vec::new(),
            series: Vec::new(),
            files: Vec::new(),
            broken_files: Vec::new(),
            through_files: 0,
            remote_files: Vec::new(),
            unavailable_volumes: Vec::new(),
            tail: BTreeMap::new(),
            period_ns: period_ns(manifest),
            partition: manifest.partition,
            v1_envs: BTreeMap::new(),
            tables: TableState { borrowed: Borrowed::of(dir, tier), ..TableState::default() },
            generation: 0,
            registry: Arc::default(),
            cache: Arc::new(Cache::shared()),
            corrections: 0,
            index: None,
            volumes: None,
        }
    }

    /// Returns a snapshot with the samples of one volume. With `None` it has those in no volume,
    /// apart from v1 environments.
    pub fn part(&self, volume: Option<u64>) -> Self {
        let volume_of = |entry| self.tables.volumes.of_file(entry).map(|volume| volume.id);
        let local = self.files.iter().filter(|file| volume_of(&file.entry) == volume);
        let remote = self.remote_files.iter().filter(|file| volume_of(&file.entry) == volume);
        Self {
            files: local.cloned().collect(),
            remote_files: remote.cloned().collect(),
            unavailable_volumes: Vec::new(),
            tail: if volume.is_none() { self.tail.clone() } else { BTreeMap::new() },
            v1_envs: BTreeMap::new(),
            ..self.clone()
        }
    }

    /// The topic of a series, unless the catalog has lost either.
    pub fn topic_of(&self, series: u32) -> Option<&SnapshotTopic> {
        let series = self.series.get(series as usize)?;
        self.topics.get(series.topic.0 as usize)
    }

    /// The ids of the series of all topics with this name, at some collection points or at all.
    pub fn series_of(&self, name: &str, points: Option<&[String]>) -> Vec<u32> {
        let wanted = |series: &SeriesMeta| {
            let topic = self.topics.get(series.topic.0 as usize);
            topic.is_some_and(|topic| topic.meta.name == name)
                && points.is_none_or(|points| points.iter().any(|point| **point == *series.point))
        };
        let series = self.series.iter().enumerate().filter(|(_, series)| wanted(series));
        series.map(|(id, _)| id as u32).collect()
    }

    /// The readable sample files, the local ones first.
    pub fn sample_files(&self) -> impl Iterator<Item = SampleSource> {
        let local = self.files.iter().cloned().map(SampleSource::Local);
        let remote = self.remote_files.iter().cloned().map(SampleSource::Remote);
        local.chain(remote)
    }

    /// The tail of a series in one period, or in each of its periods.
    pub fn tail_of(
        &self,
        series: u32,
        period: Option<i64>,
    ) -> impl Iterator<Item = &Arc<Vec<TailSample>>> {
        let first = TailKey { series, period: period.unwrap_or(i64::MIN) };
        let last = TailKey { series, period: period.unwrap_or(i64::MAX) };
        self.tail.range(first..=last).map(|(_, samples)| samples)
    }

    /// The seq up to which the samples of a series and period are in files or in their v1
    /// environment.
    pub fn last_flushed_seq(&self, TailKey { series, period }: TailKey) -> u64 {
        if let Some(key) = self.v1_env_of(series, period)
            && let Some(v1_env) = self.v1_envs.get(&key)
            && let Some(watermark) = v1_env.marks.get(&series)
        {
            return watermark.seq.max(self.through_files);
        }
        self.through_files
    }

    /// The v1 environment that would have the samples of a series and period. It need not exist.
    fn v1_env_of(&self, series: u32, period: i64) -> Option<V1EnvKey> {
        let point = &self.series.get(series as usize)?.point;
        Some(V1EnvKey { period, partition: self.partition.name(point).into() })
    }

    /// Whether a v1 environment may have samples of a series, judged by its name alone.
    pub fn is_v1_env_of(&self, key: &V1EnvKey, series: u32) -> bool {
        self.v1_env_of(series, key.period).as_ref() == Some(key)
    }

    pub fn v1_env_file(&self, key: &V1EnvKey) -> PathBuf {
        key.dir(&self.dir, self.period_ns).join(DATA)
    }

    /// Fails if the refresh has found a v1 environment damaged.
    pub fn require_intact(&self, key: &V1EnvKey) -> Result<(), StoreError> {
        match self.v1_envs.get(key).and_then(|v1_env| v1_env.damage.as_ref()) {
            Some(damage) => Err(damage.error(&self.v1_env_file(key))),
            None => Ok(()),
        }
    }

    /// Runs `work` on the newest commit of a v1 environment, which may be newer than the snapshot.
    pub fn read_v1_env<R>(
        &self,
        key: &V1EnvKey,
        work: impl Fn(&View<'_>) -> Result<R, StoreError>,
    ) -> Result<R, StoreError> {
        self.require_intact(key)?;
        read(&key.dir(&self.dir, self.period_ns), work)
    }
}

#[derive(Clone, Debug)]
pub struct SnapshotTopic {
    pub meta: Arc<TopicMeta>,
    /// How payloads map to columns, if the type allows it.
    pub plan: Option<Arc<Plan>>,
}

impl SnapshotTopic {
    pub fn new(meta: Arc<TopicMeta>) -> Self {
        let plan = meta.descriptor.as_ref().and_then(Plan::new).map(Arc::new);
        Self { meta, plan }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct IndexVersion {
    /// The number of the LMDB commit.
    pub txn: u64,
    /// The seq up to which files have all rows.
    pub rows_in_files: u64,
}

/// The tail is divided by period too, since each v1 environment has its own watermark for a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TailKey {
    pub series: u32,
    pub period: i64,
}

/// A sample that is only in the journal.
#[derive(Clone, Debug)]
pub struct TailSample {
    pub seq: u64,
    pub sample: Sample,
}

#[derive(Debug)]
pub struct V1EnvState {
    /// The LMDB commit at which the v1 environment was read.
    pub txn: u64,
    /// The watermarks by series id. Each says up to which seq the v1 environment has that series.
    pub marks: HashMap<u32, Watermark>,
    pub damage: Option<FileDamage>,
}

impl V1EnvState {
    pub fn broken(offset: u64, what: String) -> Self {
        Self { txn: 0, marks: HashMap::new(), damage: Some(FileDamage { offset, what }) }
    }
}

/// Where and why a file could not be read.
#[derive(Clone, Debug)]
pub struct FileDamage {
    pub offset: u64,
    pub what: String,
}

impl FileDamage {
    fn error(&self, file: &Path) -> StoreError {
        StoreError::damaged(file, self.offset, self.what.clone())
    }
}

/// A listed sample file that is missing, or whose directory is damaged.
#[derive(Clone, Debug)]
pub struct BrokenFile {
    pub entry: Entry,
    pub damage: FileDamage,
}

impl BrokenFile {
    pub fn error(&self, recording: &Path) -> StoreError {
        self.damage.error(&self.entry.path(recording))
    }
}

/// An offloaded volume whose samples cannot be read, with its time range. It keeps the parts of its
/// error, since a [`StoreError`] cannot be cloned.
#[derive(Clone, Debug)]
pub struct UnavailableVolume {
    pub first: i64,
    pub last: i64,
    /// Whether the reader has no access to remote volumes at all.
    has_no_source: bool,
    what: String,
}

impl UnavailableVolume {
    pub fn new(content: &Content, error: StoreError) -> Self {
        let has_no_source = matches!(error, StoreError::Away { .. });
        let what = match error {
            StoreError::Away { what, .. } | StoreError::Unlent { what, .. } => what,
            other => other.to_string(),
        };
        Self { first: content.first, last: content.last, has_no_source, what }
    }

    pub fn error(&self) -> StoreError {
        let Self { first, last, has_no_source, what } = self.clone();
        if has_no_source {
            StoreError::Away { first, last, what }
        } else {
            StoreError::Unlent { first, last, what }
        }
    }
}
