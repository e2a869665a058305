//! One consistent view of a recording: exactly the samples up to one journal seq.

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::Arc;

use tidewire_idl::Sample;
use tidewire_table::Registry;
use tidewire_table::part::Cache;

use crate::base::{PartitionBy, StoreError};
use crate::catalog::{SeriesMeta, TopicMeta};
use crate::index::lmdb::DATA;
use crate::index::lmdb::read::{View, read};
use crate::index::{Entry, Stamp};
use crate::rows::TableState;
use crate::samples::{Plan, RemoteSampleFile, SampleFile};
use crate::v1::{ShardKey, Watermark};

/// A time range of samples in an unavailable volume.
#[derive(Clone, Debug)]
pub struct Missing {
    pub first: i64,
    pub last: i64,
    /// No source of remote volumes is set.
    pub is_away: bool,
    pub what: String,
}

/// A sample that is only in the journal.
#[derive(Clone, Debug)]
pub struct TailSample {
    pub seq: u64,
    pub sample: Sample,
}

#[derive(Debug)]
pub struct ShardState {
    /// LMDB commit it was read at.
    pub txn: u64,
    pub marks: HashMap<u32, Watermark>,
    /// Why it could not be read: file offset and reason.
    pub broken: Option<(u64, String)>,
}

impl ShardState {
    pub fn broken(offset: u64, what: String) -> Self {
        Self { txn: 0, marks: HashMap::new(), broken: Some((offset, what)) }
    }
}

#[derive(Clone, Debug)]
pub struct Topic {
    pub meta: Arc<TopicMeta>,
    pub plan: Option<Arc<Plan>>,
}

/// Samples in the journal only, by (series, period).
pub type Tail = BTreeMap<(u32, i64), Arc<Vec<TailSample>>>;

/// Immutable: iterators keep it while the reader moves on.
///
/// A block of a shard belongs to it if its last seq is at most the series' watermark here. Blocks never change and watermarks only
/// grow, so no LMDB transaction has to stay open.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub dir: PathBuf,
    pub period_ns: i64,
    pub partition: PartitionBy,
    pub topics: Vec<Topic>,
    pub series: Vec<SeriesMeta>,
    pub shards: BTreeMap<ShardKey, Arc<ShardState>>,
    pub tail: Tail,
    pub files: Vec<Arc<SampleFile>>,
    /// Sample files of offloaded volumes.
    pub remote_files: Vec<Arc<RemoteSampleFile>>,
    pub missing: Vec<Missing>,
    /// Files that cannot be read: entry, offset and reason.
    pub broken: Vec<(Entry, u64, String)>,
    /// Every sample up to this journal seq is in a file.
    pub through_files: u64,
    pub registry: Arc<Registry>,
    pub cache: Arc<Cache>,
    /// The LMDB commit at which the index was read, and the seq up to which files have all rows.
    pub index: Option<(u64, u64)>,
    /// The version of `volumes.json` that goes with it.
    pub volumes: Stamp,
    /// How many corrections the recording had when the registry was begun.
    pub corrections: u64,
    pub tables: TableState,
    /// Journal seq of the last sample in it.
    pub through: u64,
}

impl Snapshot {
    pub fn shard_of(&self, series: u32, period: i64) -> Option<ShardKey> {
        let point = &self.series.get(series as usize)?.point;
        Some(ShardKey { period, partition: self.partition.name(point).into() })
    }

    /// Up to where the samples of a series and period are in files or, of format 1, in their shard.
    pub fn sealed(&self, series: u32, period: i64) -> u64 {
        let state = self.shard_of(series, period).and_then(|key| self.shards.get(&key));
        let mark = state.and_then(|s| s.marks.get(&series)).map_or(0, |mark| mark.seq);
        mark.max(self.through_files)
    }

    /// Series of the topics with this name, at these points.
    pub fn series_of(&self, topic: &str, points: Option<&[String]>) -> Vec<u32> {
        let wanted = |series: &SeriesMeta| {
            let named = self.topics.get(series.topic.0 as usize);
            named.is_some_and(|t| t.meta.name == topic)
                && points.is_none_or(|points| points.iter().any(|p| **p == *series.point))
        };
        let series = self.series.iter().enumerate().filter(|(_, series)| wanted(series));
        series.map(|(id, _)| id as u32).collect()
    }

    /// The time ranges of unavailable volumes, each with its error.
    pub fn unavailable(&self) -> impl Iterator<Item = (i64, i64, StoreError)> {
        self.missing.iter().map(|Missing { first, last, is_away, what }| {
            let (first, last, what) = (*first, *last, what.clone());
            let error = match is_away {
                true => StoreError::Away { first, last, what },
                false => StoreError::Unlent { first, last, what },
            };
            (first, last, error)
        })
    }

    pub fn broken_file(&self, (entry, offset, what): &(Entry, u64, String)) -> StoreError {
        StoreError::damaged(&entry.path(&self.dir), *offset, what.clone())
    }

    pub fn whole(&self, key: &ShardKey) -> Result<(), StoreError> {
        let Some((offset, what)) = self.shards.get(key).and_then(|s| s.broken.clone()) else {
            return Ok(());
        };
        let file = key.dir(&self.dir, self.period_ns).join(DATA);
        Err(StoreError::damaged(&file, offset, what))
    }

    pub fn read<R>(
        &self,
        key: &ShardKey,
        work: impl Fn(&View<'_>) -> Result<R, StoreError>,
    ) -> Result<R, StoreError> {
        self.whole(key)?;
        read(&key.dir(&self.dir, self.period_ns), work)
    }
}
