//! A chunk is what a scan yields: some samples of one series, which are read and decoded on demand.
//!
//! It hides where they are: in a *block* of a sample file, in a block of an LMDB environment of
//! format 1, or in the *tail* of the journal, which no file has yet. This file decodes whole
//! samples. [`leaves`] reads single fields, and [`instances`] the samples of single keys.

mod cache;
mod instances;
mod leaves;

use std::sync::Arc;

use tidewire_idl::{Guid, Sample};
use tidewire_table::stream::DecodeError;

use super::range::{TimeRange, TimeSpan};
use super::relocate::relocate;
use super::snapshot::{Snapshot, TailSample};
use crate::base::StoreError;
use crate::catalog::TopicMeta;
use crate::samples::block::{decode, pick};
use crate::samples::{BlockHeader, Encoding, Plan, SampleFile, Stats};
use crate::v1::{BLOCK, BlockKey, V1EnvKey};

pub use instances::{InstanceReader, PageLeaves};

/// Samples of one series that were sealed together, or the series' tail in the journal.
#[derive(Clone, Debug)]
pub struct Chunk {
    topic: Arc<TopicMeta>,
    point: Arc<str>,
    /// The source times that the scan asks for.
    range: TimeRange,
    source: ChunkSource,
}

/// Where the samples of a chunk are.
#[derive(Clone, Debug)]
pub(super) enum ChunkSource {
    V1Env {
        snapshot: Arc<Snapshot>,
        v1_env: V1EnvKey,
        key: BlockKey,
        header: Arc<BlockHeader>,
    },
    File {
        snapshot: Arc<Snapshot>,
        file: Arc<SampleFile>,
        /// The position of the block in the file's directory.
        block: usize,
    },
    Tail {
        /// The samples in the order of their arrival.
        samples: Arc<Vec<TailSample>>,
        header: Arc<BlockHeader>,
    },
}

impl Chunk {
    /// Returns `None` if the catalog lacks the series or its topic.
    pub(super) fn new(
        snapshot: &Snapshot,
        series: u32,
        range: TimeRange,
        source: ChunkSource,
    ) -> Option<Self> {
        let topic = snapshot.topic_of(series)?.meta.clone();
        let point = snapshot.series[series as usize].point.clone();
        Some(Self { topic, point, range, source })
    }

    /// The description that the topic had when the samples were recorded.
    pub fn topic(&self) -> &Arc<TopicMeta> {
        &self.topic
    }

    /// The collection point of the samples.
    pub fn point(&self) -> &Arc<str> {
        &self.point
    }

    /// Count, time range and statistics, without decoding. They cover the whole chunk, including
    /// samples outside the scan's time range: see [`Self::is_whole`].
    pub fn header(&self) -> &BlockHeader {
        match &self.source {
            ChunkSource::File { file, block, .. } => &file.directory.blocks[*block].header,
            ChunkSource::V1Env { header, .. } | ChunkSource::Tail { header, .. } => header,
        }
    }

    /// Whether the scan's time range covers the chunk, so that the header describes exactly
    /// [`Self::samples`].
    pub fn is_whole(&self) -> bool {
        self.range.covers(self.header().min_time, self.header().max_time)
    }

    /// Statistics by column, nested members as `a.b` and array elements as `a[0]`; empty for the
    /// journal's tail and for raw blocks. An `int8` with a negative value has none.
    pub fn stats(&self) -> Vec<(String, Stats)> {
        let Some(plan) = self.plan() else { return Vec::new() };
        plan.named_stats(self.header()).map(|(name, stats)| (name.to_owned(), stats)).collect()
    }

    /// One entry of [`Self::stats`].
    pub fn stat(&self, name: &str) -> Option<Stats> {
        self.plan()?.stat(self.header(), name)
    }

    /// Whether every sample decodes as its type, so that [`Self::stats`] count no value that a
    /// decoder would refuse. The first call reads the block.
    pub fn decodes(&self) -> bool {
        let Some(plan) = self.plan() else { return false };
        if self.header().encoding != Encoding::Columnar {
            return false;
        }
        match &self.source {
            ChunkSource::File { file, block, .. } => file.decodes(*block, plan),
            _ => self.read(|data| pick::decodes(self.header(), data, plan)).unwrap_or(false),
        }
    }

    /// The samples inside the scan's time range, by (source time, arrival).
    ///
    /// # Errors
    /// [`StoreError::Damaged`] with file and offset where the block's checksum or content is wrong.
    pub fn samples(&self) -> Result<Vec<Sample>, StoreError> {
        let mut samples = match &self.source {
            ChunkSource::Tail { samples: tail, .. } => {
                let mut samples: Vec<Sample> =
                    tail.iter().map(|tail| tail.sample.clone()).collect();
                samples.sort_by_key(|sample| sample.info.source_time);
                samples
            }
            _ => {
                let decoded = self.read(|data| decode::rows(self.header(), data, self.plan()))?;
                decoded.into_samples(&self.point)
            }
        };
        if !self.is_whole() {
            samples.retain(|sample| self.range.contains(sample.info.source_time));
        }
        Ok(samples)
    }

    /// The source times of the whole chunk, ascending. Nothing else is decoded.
    pub fn times(&self) -> Result<Vec<i64>, StoreError> {
        match &self.source {
            ChunkSource::Tail { samples, .. } => {
                let mut times: Vec<i64> =
                    samples.iter().map(|tail| tail.sample.info.source_time).collect();
                times.sort_unstable();
                Ok(times)
            }
            _ => self.read(|data| decode::times(self.header(), data)),
        }
    }

    /// The first and the last reception time of the whole chunk.
    pub(super) fn receptions(&self) -> Result<TimeSpan, StoreError> {
        let decode = |data: &[u8]| decode::receptions(self.header(), data);
        let times = match &self.source {
            ChunkSource::Tail { samples, .. } => {
                samples.iter().map(|tail| tail.sample.info.reception_time).collect()
            }
            // An ordinary block begins with its times, so the rest need not be read.
            ChunkSource::File { file, block, .. } if !self.is_by_instance() => {
                let len = decode::times_len(self.header());
                match file.read_start(*block, len, |_, data| decode(data)) {
                    Err(error) if error.is_not_found() => self.read(decode)?,
                    read => read?,
                }
            }
            _ => self.read(decode)?,
        };
        Ok(times.into_iter().map(TimeSpan::at).fold(TimeSpan::EMPTY, TimeSpan::hull))
    }

    /// The writer and sequence number of each sample in the whole chunk. No payload is decoded.
    pub fn writers(&self) -> Result<Vec<(Guid, u64)>, StoreError> {
        match &self.source {
            ChunkSource::Tail { samples, .. } => {
                let info = samples.iter().map(|tail| &tail.sample.info);
                Ok(info.map(|info| (info.writer, info.sequence)).collect())
            }
            _ => self.read(|data| decode::writers(self.header(), data)),
        }
    }

    /// How the block's payloads map to columns. There is no plan for the tail, nor for every type.
    fn plan(&self) -> Option<&Plan> {
        let topic = match &self.source {
            ChunkSource::V1Env { snapshot, key, .. } => snapshot.topic_of(key.series)?,
            ChunkSource::File { snapshot, file, block } => {
                snapshot.topic_of(file.directory.blocks[*block].series)?
            }
            ChunkSource::Tail { .. } => return None,
        };
        topic.plan.as_deref()
    }

    /// Reads and decodes the block. Callers handle the journal's tail themselves.
    fn read<R>(&self, decode: impl Fn(&[u8]) -> Result<R, DecodeError>) -> Result<R, StoreError> {
        match &self.source {
            ChunkSource::V1Env { snapshot, v1_env, key, .. } => {
                read_from_v1_env(snapshot, v1_env, key, decode)
            }
            ChunkSource::File { snapshot, file, block } => {
                let missing = match file.read(*block, |_, data| decode(data)) {
                    Err(error) if error.is_not_found() => error,
                    read => return read,
                };
                // A compaction has probably removed the file, and its successor may have the block.
                let data = relocate(&snapshot.dir, &file.directory.blocks[*block], self.plan());
                data.and_then(|data| decode(&data).ok()).ok_or(missing)
            }
            ChunkSource::Tail { .. } => unreachable!("the journal's tail has no block"),
        }
    }
}

fn read_from_v1_env<R>(
    snapshot: &Snapshot,
    v1_env: &V1EnvKey,
    key: &BlockKey,
    decode: impl FnOnce(&[u8]) -> Result<R, DecodeError>,
) -> Result<R, StoreError> {
    let damaged = |what: &str| {
        let what = format!("block of series {} at {} ns: {what}", key.series, key.start);
        StoreError::damaged(&snapshot.v1_env_file(v1_env), 0, what)
    };
    let Some(data) = snapshot.read_v1_env(v1_env, |view| view.get(&key.bytes(BLOCK)))? else {
        return Err(damaged("it has an index entry but no data"));
    };
    decode(&data).map_err(damaged)
}
