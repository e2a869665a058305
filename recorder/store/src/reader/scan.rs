//! Finds the chunks that have samples of some series in a time range, without reading any block.
//!
//! A *series* is the samples of one topic from one collection point. They may be in three places:
//! the LMDB environments of format 1, which each cover one *period* of source time, the sample
//! files, and the *tail* of the journal. [`Chunks`] visits those in turn, and the merge in time
//! order uses the same functions.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tidewire_idl::InstanceState;

use super::chunk::{Chunk, ChunkSource};
use super::range::TimeRange;
use super::snapshot::{Snapshot, TailSample};
use crate::base::StoreError;
use crate::samples::{BlockHeader, Encoding, SampleFile, SampleSource};
use crate::v1::key::INDEX;
use crate::v1::{BlockKey, V1EnvKey};

/// Which samples to read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scan {
    pub topic: String,
    /// The smallest source time to read, in ns since the Unix epoch.
    pub start: Option<i64>,
    /// The exclusive end of the source times.
    pub end: Option<i64>,
    /// The collection points to read, or `None` for all.
    pub points: Option<Vec<String>>,
}

impl Scan {
    /// A scan of all samples of a topic.
    pub fn topic(name: impl Into<String>) -> Self {
        Self { topic: name.into(), ..Self::default() }
    }
}

/// All samples of a snapshot, or those of a part of it.
pub(crate) struct SampleSet(pub(super) Arc<Snapshot>);

impl SampleSet {
    pub(crate) fn scan(&self, scan: &Scan) -> Chunks {
        Chunks::new(self.0.clone(), scan)
    }
}

/// Chunks of a topic; see [`crate::StoreReader::scan`].
#[derive(Debug)]
pub struct Chunks {
    snapshot: Arc<Snapshot>,
    series: Vec<u32>,
    range: TimeRange,
    /// The v1 environments and the files that are still to be visited.
    v1_envs: VecDeque<V1EnvKey>,
    files: VecDeque<Result<SampleSource, StoreError>>,
    /// The remaining chunks of the place that was visited last.
    ready: VecDeque<Chunk>,
    tail_done: bool,
}

impl Chunks {
    pub(super) fn new(snapshot: Arc<Snapshot>, scan: &Scan) -> Self {
        let series = snapshot.series_of(&scan.topic, scan.points.as_deref());
        let range = TimeRange::new(scan.start, scan.end);
        let v1_envs = v1_envs_in(&snapshot, &series, range).collect();
        let files = files_in(&snapshot, &series, range).into();
        Self { snapshot, series, range, v1_envs, files, ready: VecDeque::new(), tail_done: false }
    }

    /// The chunks of the next v1 environment or file, or finally of the tail.
    fn visit_next(&mut self) -> Option<Result<Vec<Chunk>, StoreError>> {
        if let Some(v1_env) = self.v1_envs.pop_front() {
            return Some(v1_env_chunks(&self.snapshot, &v1_env, &self.series, self.range));
        }
        if let Some(file) = self.files.pop_front() {
            let file = file.and_then(|file| file.open());
            return Some(
                file.map(|file| file_chunks(&self.snapshot, &file, &self.series, self.range)),
            );
        }
        if self.tail_done {
            return None;
        }
        self.tail_done = true;
        Some(Ok(tail_chunks(&self.snapshot, &self.series, self.range, None)))
    }
}

impl Iterator for Chunks {
    type Item = Result<Chunk, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(chunk) = self.ready.pop_front() {
                return Some(Ok(chunk));
            }
            match self.visit_next()? {
                Ok(chunks) => self.ready = chunks.into(),
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

/// The v1 environments that may have samples of these series in this range. An unreadable one may
/// have any of its collection points.
pub fn v1_envs_in<'a>(
    snapshot: &'a Snapshot,
    series: &'a [u32],
    range: TimeRange,
) -> impl Iterator<Item = V1EnvKey> + 'a {
    let v1_envs = snapshot.v1_envs.iter().filter(move |(key, state)| {
        let holds = |&series: &u32| match state.damage {
            Some(_) => snapshot.is_v1_env_of(key, series),
            None => state.marks.contains_key(&series),
        };
        range.overlaps_period(key.period, snapshot.period_ns) && series.iter().any(holds)
    });
    v1_envs.map(|(key, _)| key.clone())
}

/// The chunks of some series in one v1 environment that overlap a range.
pub fn v1_env_chunks(
    snapshot: &Arc<Snapshot>,
    v1_env: &V1EnvKey,
    series: &[u32],
    range: TimeRange,
) -> Result<Vec<Chunk>, StoreError> {
    let Some(state) = snapshot.v1_envs.get(v1_env) else { return Ok(Vec::new()) };
    snapshot.read_v1_env(v1_env, |view| {
        let mut chunks = Vec::new();
        for &series in series {
            let Some(mark) = state.marks.get(&series) else { continue };
            if !range.overlaps(mark.min_time, mark.max_time) {
                continue;
            }

            // A block that starts before the range may reach into it, so the scan begins at the
            // series' first block. That is cheap, since index entries are small.
            let from = BlockKey { series, start: i64::MIN, seq: 0 }.bytes(INDEX);
            let to = BlockKey { series, start: range.high, seq: u64::MAX }.bytes(INDEX);
            view.range(&from, &to, |key, value| {
                let Some(key) = BlockKey::read(key) else {
                    return Err(StoreError::damaged(view.path, 0, "an index key is malformed"));
                };
                let header = BlockHeader::read(value)
                    .map_err(|what| StoreError::damaged(view.path, 0, what))?;

                // A block beyond the watermark was written after the snapshot.
                if header.last_seq <= mark.seq && range.overlaps(header.min_time, header.max_time) {
                    let source = ChunkSource::V1Env {
                        snapshot: snapshot.clone(),
                        v1_env: v1_env.clone(),
                        key,
                        header: header.into(),
                    };
                    chunks.extend(Chunk::new(snapshot, series, range, source));
                }
                Ok(())
            })?;
        }
        Ok(chunks)
    })
}

/// The files that may have samples of some series in a range, by their first time. They are
/// preceded by an error for each broken file and unavailable volume in the range.
pub fn files_in(
    snapshot: &Snapshot,
    series: &[u32],
    range: TimeRange,
) -> Vec<Result<SampleSource, StoreError>> {
    let may_have_series = |file: &SampleSource| match file {
        SampleSource::Local(_) => true,
        // Opening a remote file is expensive, so its totals are searched first.
        SampleSource::Remote(_) => file.totals().iter().any(|total| series.contains(&total.series)),
    };
    let mut files: Vec<SampleSource> = snapshot
        .sample_files()
        .filter(|file| range.overlaps(file.entry().min, file.entry().max))
        .filter(may_have_series)
        .collect();
    files.sort_by_key(|file| (file.entry().min, file.entry().number));

    let mut found = Vec::new();
    for broken in &snapshot.broken_files {
        if range.overlaps(broken.entry.min, broken.entry.max) {
            found.push(Err(broken.error(&snapshot.dir)));
        }
    }
    for volume in &snapshot.unavailable_volumes {
        if range.overlaps(volume.first, volume.last) {
            found.push(Err(volume.error()));
        }
    }
    found.extend(files.into_iter().map(Ok));
    found
}

/// The chunks of some series in one file that overlap a range.
pub fn file_chunks(
    snapshot: &Arc<Snapshot>,
    file: &Arc<SampleFile>,
    series: &[u32],
    range: TimeRange,
) -> Vec<Chunk> {
    let mut chunks = Vec::new();
    for &series in series {
        for block in file.directory.of(series) {
            let header = &file.directory.blocks[block].header;
            if range.overlaps(header.min_time, header.max_time) {
                let source =
                    ChunkSource::File { snapshot: snapshot.clone(), file: file.clone(), block };
                chunks.extend(Chunk::new(snapshot, series, range, source));
            }
        }
    }
    chunks
}

/// The chunks of some series that only the journal has, of one period or of all.
pub fn tail_chunks(
    snapshot: &Snapshot,
    series: &[u32],
    range: TimeRange,
    period: Option<i64>,
) -> Vec<Chunk> {
    let mut chunks = Vec::new();
    for &series in series {
        for samples in snapshot.tail_of(series, period) {
            let header = tail_header(samples);
            if range.overlaps(header.min_time, header.max_time) {
                let source = ChunkSource::Tail { samples: samples.clone(), header: header.into() };
                chunks.extend(Chunk::new(snapshot, series, range, source));
            }
        }
    }
    chunks
}

/// Describes samples of the tail as if they were a block.
fn tail_header(samples: &[TailSample]) -> BlockHeader {
    let times = || samples.iter().map(|tail| tail.sample.info.source_time);
    let alive =
        samples.iter().filter(|tail| tail.sample.info.state == InstanceState::Alive).count();
    BlockHeader {
        count: samples.len() as u32,
        alive: alive as u32,
        first_seq: samples.first().map_or(0, |tail| tail.seq),
        last_seq: samples.last().map_or(0, |tail| tail.seq),
        min_time: times().min().unwrap_or(0),
        max_time: times().max().unwrap_or(0),
        payload_bytes: samples.iter().map(|tail| tail.sample.payload.len() as u64).sum(),
        data_len: 0,
        data_crc: 0,
        encoding: Encoding::Raw,
        stats: Vec::new(),
    }
}

/// The periods in which the v1 environments or the tail have samples of some series, each with
/// those v1 environments.
pub fn periods(
    snapshot: &Snapshot,
    series: &[u32],
    range: TimeRange,
) -> BTreeMap<i64, Vec<V1EnvKey>> {
    let mut periods: BTreeMap<i64, Vec<V1EnvKey>> = BTreeMap::new();
    for v1_env in v1_envs_in(snapshot, series, range) {
        periods.entry(v1_env.period).or_default().push(v1_env);
    }
    for key in snapshot.tail.keys() {
        if series.contains(&key.series) && range.overlaps_period(key.period, snapshot.period_ns) {
            periods.entry(key.period).or_default();
        }
    }
    periods
}
