//! Scans the blocks of a topic in a time range.

mod instances;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tidewire_idl::{Guid, InstanceState, Sample};
use tidewire_table::part::Cache;
use tidewire_table::stream::DecodeError;

use super::relocate::relocate;
use super::snapshot::{Snapshot, TailSample};
use crate::base::StoreError;
use crate::catalog::TopicMeta;
use crate::index::lmdb::DATA;
use crate::samples::block::decode;
use crate::samples::block::pick::{self, Leaf, Leaves, SharedLeaves};
use crate::samples::block::plan::Count;
use crate::samples::{BlockHeader, Encoding, Plan, SampleFile, SampleSource, Stats};
use crate::v1::key::INDEX;
use crate::v1::{BLOCK, BlockKey, ShardKey, period_of};

pub use instances::{InstanceReader, PageLeaves};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scan {
    pub topic: String,
    /// Smallest source time wanted: ns since the Unix epoch.
    pub start: Option<i64>,
    /// First source time no longer wanted.
    pub end: Option<i64>,
    /// Only these collection points.
    pub points: Option<Vec<String>>,
}

impl Scan {
    pub fn topic(name: impl Into<String>) -> Self {
        Self { topic: name.into(), ..Self::default() }
    }
}

/// A half-open range of source times, as inclusive bounds.
#[derive(Clone, Copy, Debug)]
pub struct Range {
    low: i64,
    high: i64,
    empty: bool,
}

impl Range {
    pub fn new(start: Option<i64>, end: Option<i64>) -> Self {
        let low = start.unwrap_or(i64::MIN);
        match end {
            Some(i64::MIN) => Self { low, high: low, empty: true },
            Some(end) => Self { low, high: end - 1, empty: end <= low },
            None => Self { low, high: i64::MAX, empty: false },
        }
    }

    pub fn overlaps(&self, min: i64, max: i64) -> bool {
        !self.empty && min <= self.high && max >= self.low
    }

    fn covers(&self, min: i64, max: i64) -> bool {
        !self.empty && self.low <= min && max <= self.high
    }

    pub fn contains(&self, time: i64) -> bool {
        self.covers(time, time)
    }

    fn period(&self, period: i64, period_ns: i64) -> bool {
        !self.empty
            && period >= period_of(self.low, period_ns)
            && period <= period_of(self.high, period_ns)
    }
}

/// Samples of one series that were sealed together, or the series' tail in the journal.
#[derive(Clone, Debug)]
pub struct Chunk {
    topic: Arc<TopicMeta>,
    point: Arc<str>,
    range: Range,
    source: Source,
}

#[derive(Clone, Debug)]
enum Source {
    /// Of a shard of format 1.
    Block {
        snapshot: Arc<Snapshot>,
        shard: ShardKey,
        key: BlockKey,
        header: Arc<BlockHeader>,
    },
    File {
        snapshot: Arc<Snapshot>,
        file: Arc<SampleFile>,
        block: usize,
    },
    Tail(Arc<Vec<TailSample>>, Arc<BlockHeader>),
}

impl Chunk {
    pub fn topic(&self) -> &Arc<TopicMeta> {
        &self.topic
    }

    pub fn point(&self) -> &Arc<str> {
        &self.point
    }

    /// Count, time range and statistics, without decoding. They cover the whole chunk, including samples outside the scan's time
    /// range: see [`Self::is_whole`].
    pub fn header(&self) -> &BlockHeader {
        match &self.source {
            Source::File { file, block, .. } => &file.directory.blocks[*block].header,
            Source::Block { header, .. } | Source::Tail(_, header) => header,
        }
    }

    /// Whether the scan's time range covers the chunk, so that the header describes exactly [`Self::samples`].
    pub fn is_whole(&self) -> bool {
        self.range.covers(self.header().min_time, self.header().max_time)
    }

    /// Statistics by column, nested members as `a.b` and array elements as `a[0]`; empty for the journal's tail and for raw blocks.
    /// An `int8` with a negative value has none.
    pub fn stats(&self) -> Vec<(String, Stats)> {
        let Some(plan) = self.plan() else { return Vec::new() };
        plan.named_stats(self.header()).map(|(name, stats)| (name.to_owned(), stats)).collect()
    }

    /// Whether every sample decodes as its type, so that [`Self::stats`] count no value that a decoder would refuse. The first call
    /// reads the block.
    pub fn decodes(&self) -> bool {
        let plan = self.plan().filter(|_| self.header().encoding == Encoding::Columnar);
        plan.is_some_and(|plan| match &self.source {
            Source::File { file, block, .. } => file.decodes(*block, plan),
            _ => self.read(|data| pick::decodes(self.header(), data, plan)).unwrap_or(false),
        })
    }

    /// One entry of [`Self::stats`].
    pub fn stat(&self, name: &str) -> Option<Stats> {
        self.plan()?.stat(self.header(), name)
    }

    /// The samples inside the scan's time range, by (source time, arrival).
    ///
    /// # Errors
    /// [`StoreError::Damaged`] with file and offset where the block's checksum or content is wrong.
    pub fn samples(&self) -> Result<Vec<Sample>, StoreError> {
        let mut samples = match &self.source {
            Source::Tail(tail, _) => {
                let mut samples: Vec<Sample> = tail.iter().map(|t| t.sample.clone()).collect();
                samples.sort_by_key(|s| s.info.source_time);
                samples
            }
            _ => self
                .read(|data| decode::rows(self.header(), data, self.plan()))?
                .into_samples(&self.point),
        };
        if !self.is_whole() {
            samples.retain(|s| self.range.contains(s.info.source_time));
        }
        Ok(samples)
    }

    /// Source times and some leaf fields of the samples in the scan's time range, in the order of [`Self::samples`]. It is much
    /// faster, since nothing else is decoded. Leaves are named as in [`Self::stats`], and include strings and booleans.
    ///
    /// `None` means that the caller has to use [`Self::samples`]: for the journal's tail, and for a block that is damaged, has
    /// disposes, or may have a payload that does not decode as its type. A large block of many instances has leaves despite its
    /// disposes: those of its data samples.
    pub fn leaves(&self, names: &[&str]) -> Option<Leaves> {
        let is_single = |name: &&str| {
            self.plan().and_then(|it| it.leaf(name)).is_some_and(|(_, it)| it.count == Count::ONE)
        };
        let mut leaves = names.iter().all(is_single).then(|| self.decode_leaves(names))??;
        if !self.is_whole() {
            leaves.within(self.range.low, self.range.high);
        }
        Some(leaves)
    }

    /// As [`Self::leaves`], but of the whole chunk, and through the process's cache of decoded columns.
    ///
    /// It also reads sequences, and arrays that are not spread over columns: `a#` has the length of each `a`, and `a[]` or `a[].b`
    /// the elements of all. `@reception_time` and `@sequence_number` are those of the samples.
    pub fn shared_leaves(&self, names: &[&str]) -> Option<SharedLeaves> {
        const TIMES: u32 = u32::MAX;
        let numbers = names.iter().map(|name| Some(self.plan()?.leaf(name)?.0 as u32));
        let numbers: Vec<u32> = numbers.collect::<Option<_>>()?;
        let (cache, block) = match &self.source {
            Source::File { file, block, .. } => {
                (Some(file.cache.get_or_init(Cache::shared)), *block as u64)
            }
            _ => (None, 0),
        };
        let mut times = cache.and_then(|cache| cache.lookup::<Vec<i64>>((block, TIMES)));
        let mut values: Vec<Option<Arc<Leaf>>> =
            numbers.iter().map(|number| cache?.lookup((block, *number))).collect();
        let missing: Vec<usize> = (0..names.len()).filter(|at| values[*at].is_none()).collect();
        if times.is_none() || !missing.is_empty() {
            let names: Vec<&str> = missing.iter().map(|at| names[*at]).collect();
            let decoded = self.decode_leaves(&names)?;
            times.get_or_insert_with(|| {
                let (bytes, times) = (size_of_val(&decoded.times[..]), Arc::new(decoded.times));
                cache.inspect(|cache| cache.insert((block, TIMES), times.clone(), bytes));
                times
            });
            for (at, leaf) in missing.into_iter().zip(decoded.values) {
                let leaf = values[at].insert(Arc::new(leaf));
                cache.inspect(|cache| {
                    cache.insert((block, numbers[at]), leaf.clone(), leaf.bytes())
                });
            }
        }
        let (times, values) = (times?, values.into_iter().flatten().collect());
        let rows = pick::rows_within(&times, self.range.low, self.range.high);
        Some(SharedLeaves { times, values, rows })
    }

    /// Leaves of the whole chunk.
    fn decode_leaves(&self, names: &[&str]) -> Option<Leaves> {
        if self.is_by_instance() {
            return self.leaves_in_time_order(names);
        }
        let header = self.header();
        let has_leaves = names.is_empty() || header.encoding == Encoding::Columnar;
        if header.alive != header.count || !has_leaves || matches!(self.source, Source::Tail(..)) {
            return None;
        }
        // Damage is reported when the caller falls back to the samples.
        self.read(|data| pick::leaves(header, data, self.plan(), names)).ok()?
    }

    /// The source times of the whole chunk, ascending. Of a block nothing else is decoded.
    pub fn times(&self) -> Result<Vec<i64>, StoreError> {
        match &self.source {
            Source::Tail(tail, _) => {
                let mut times: Vec<i64> = tail.iter().map(|t| t.sample.info.source_time).collect();
                times.sort_unstable();
                Ok(times)
            }
            _ => self.read(|data| decode::times(self.header(), data)),
        }
    }

    /// The first and the last reception time of the whole chunk.
    pub(super) fn receptions(&self) -> Result<(i64, i64), StoreError> {
        let decode = |data: &[u8]| decode::receptions(self.header(), data);
        let times = match &self.source {
            Source::Tail(tail, _) => tail.iter().map(|it| it.sample.info.reception_time).collect(),
            Source::Block { snapshot, shard, key, .. } => read_block(snapshot, shard, key, decode)?,
            Source::File { .. } if self.is_by_instance() => self.read(decode)?,
            Source::File { file, block, .. } => {
                let len = decode::times_len(self.header());
                match file.read_start(*block, len, |_, data| decode(data)) {
                    Err(error) if error.is_not_found() => self.read(decode)?,
                    read => read?,
                }
            }
        };
        Ok(times.iter().map(|time| (*time, *time)).fold((i64::MAX, i64::MIN), super::order::hull))
    }

    /// The writer and sequence number of each sample in the whole chunk. No payload is decoded.
    pub fn writers(&self) -> Result<Vec<(Guid, u64)>, StoreError> {
        match &self.source {
            Source::Tail(tail, _) => {
                let info = tail.iter().map(|tail| &tail.sample.info);
                Ok(info.map(|info| (info.writer, info.sequence)).collect())
            }
            _ => self.read(|data| decode::writers(self.header(), data)),
        }
    }

    fn plan(&self) -> Option<&Plan> {
        let (snapshot, series) = match &self.source {
            Source::Block { snapshot, key, .. } => (snapshot, key.series),
            Source::File { snapshot, file, block } => {
                (snapshot, file.directory.blocks[*block].series)
            }
            Source::Tail(..) => return None,
        };
        let topic = snapshot.series.get(series as usize)?.topic;
        snapshot.topics.get(topic.0 as usize)?.plan.as_deref()
    }

    /// Reads and decodes the block. Callers handle the journal's tail themselves.
    fn read<R>(&self, decode: impl Fn(&[u8]) -> Result<R, DecodeError>) -> Result<R, StoreError> {
        match &self.source {
            Source::Block { snapshot, shard, key, .. } => read_block(snapshot, shard, key, decode),
            Source::File { snapshot, file, block } => {
                let missing = match file.read(*block, |_, data| decode(data)) {
                    Err(error) if error.is_not_found() => error,
                    read => return read,
                };
                let data = relocate(&snapshot.dir, &file.directory.blocks[*block], self.plan());
                data.and_then(|data| decode(&data).ok()).ok_or(missing)
            }
            Source::Tail(..) => unreachable!("the journal's tail has no block"),
        }
    }
}

fn read_block<R>(
    snapshot: &Snapshot,
    shard: &ShardKey,
    key: &BlockKey,
    decode: impl FnOnce(&[u8]) -> Result<R, &'static str>,
) -> Result<R, StoreError> {
    let file = shard.dir(&snapshot.dir, snapshot.period_ns).join(DATA);
    let damaged = |what: String| {
        let place = format!("block of series {} at {} ns: {what}", key.series, key.start);
        StoreError::damaged(&file, 0, place)
    };
    let data = snapshot.read(shard, |view| view.get(&key.bytes(BLOCK)))?;
    let data = data.ok_or_else(|| damaged("it has an index entry but no data".into()))?;
    decode(&data).map_err(|e| damaged(e.into()))
}

/// Chunks of a topic; see [`crate::StoreReader::scan`].
#[derive(Debug)]
pub struct Chunks {
    snapshot: Arc<Snapshot>,
    series: Vec<u32>,
    range: Range,
    shards: VecDeque<ShardKey>,
    files: VecDeque<Result<SampleSource, StoreError>>,
    ready: VecDeque<Chunk>,
    tail_done: bool,
}

impl Chunks {
    pub(super) fn new(snapshot: Arc<Snapshot>, scan: &Scan) -> Self {
        let series = snapshot.series_of(&scan.topic, scan.points.as_deref());
        let range = Range::new(scan.start, scan.end);
        let shards = shards_in(&snapshot, &series, range).collect();
        let files = files_in(&snapshot, &series, range).into();
        Self { snapshot, series, range, shards, files, ready: VecDeque::new(), tail_done: false }
    }
}

impl Iterator for Chunks {
    type Item = Result<Chunk, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(chunk) = self.ready.pop_front() {
                return Some(Ok(chunk));
            }
            if let Some(shard) = self.shards.pop_front() {
                match shard_chunks(&self.snapshot, &shard, &self.series, self.range) {
                    Ok(chunks) => self.ready = chunks.into(),
                    Err(error) => return Some(Err(error)),
                }
            } else if let Some(file) = self.files.pop_front() {
                match file.and_then(|file| file.open()) {
                    Ok(file) => {
                        self.ready =
                            file_chunks(&self.snapshot, &file, &self.series, self.range).into()
                    }
                    Err(error) => return Some(Err(error)),
                }
            } else if self.tail_done {
                return None;
            } else {
                self.tail_done = true;
                self.ready = tail_chunks(&self.snapshot, &self.series, self.range, None).into();
            }
        }
    }
}

/// The shards that may have samples of these series in this range. An unreadable one may have any of its collection points.
pub fn shards_in<'a>(
    snapshot: &'a Snapshot,
    series: &'a [u32],
    range: Range,
) -> impl Iterator<Item = ShardKey> + 'a {
    let shards = snapshot.shards.iter().filter(move |(key, state)| {
        let holds = |&series: &u32| match state.broken {
            Some(_) => snapshot.shard_of(series, key.period).as_ref() == Some(key),
            None => state.marks.contains_key(&series),
        };
        range.period(key.period, snapshot.period_ns) && series.iter().any(holds)
    });
    shards.map(|(key, _)| key.clone())
}

pub fn shard_chunks(
    snapshot: &Arc<Snapshot>,
    shard: &ShardKey,
    series: &[u32],
    range: Range,
) -> Result<Vec<Chunk>, StoreError> {
    let Some(state) = snapshot.shards.get(shard) else { return Ok(Vec::new()) };
    let file = shard.dir(&snapshot.dir, snapshot.period_ns).join(DATA);
    snapshot.read(shard, |view| {
        let mut chunks = Vec::new();
        for &series in series {
            let Some(mark) = state.marks.get(&series) else { continue };
            if !range.overlaps(mark.min_time, mark.max_time) {
                continue;
            }
            // A block that starts before the range may reach into it, so the scan begins at the
            // series' first; index entries are small.
            let from = BlockKey { series, start: i64::MIN, seq: 0 }.bytes(INDEX);
            let to = BlockKey { series, start: range.high, seq: u64::MAX }.bytes(INDEX);
            view.range(&from, &to, |key, value| {
                let key = BlockKey::read(key)
                    .ok_or_else(|| StoreError::damaged(&file, 0, "an index key is malformed"))?;
                let header =
                    BlockHeader::read(value).map_err(|e| StoreError::damaged(&file, 0, e))?;
                if header.last_seq <= mark.seq && range.overlaps(header.min_time, header.max_time) {
                    let source = Source::Block {
                        snapshot: snapshot.clone(),
                        shard: shard.clone(),
                        key,
                        header: header.into(),
                    };
                    chunks.extend(chunk(snapshot, series, range, source));
                }
                Ok(())
            })?;
        }
        Ok(chunks)
    })
}

/// Files that may have samples of some series in a range, by their first time, and the errors of broken ones.
pub fn files_in(
    snapshot: &Snapshot,
    series: &[u32],
    range: Range,
) -> Vec<Result<SampleSource, StoreError>> {
    let own = snapshot.files.iter().cloned().map(SampleSource::Local);
    let remote = snapshot.remote_files.iter().cloned().map(SampleSource::Remote);
    let is_selected = |file: &SampleSource| {
        // Opening a remote file is expensive.
        range.overlaps(file.entry().min, file.entry().max)
            && (matches!(file, SampleSource::Local(_))
                || file.totals().iter().any(|total| series.contains(&total.series)))
    };
    let mut files: Vec<SampleSource> = own.chain(remote).filter(is_selected).collect();
    files.sort_by_key(|file| (file.entry().min, file.entry().number));
    let broken = snapshot.broken.iter().filter(|(entry, ..)| range.overlaps(entry.min, entry.max));
    let broken = broken.map(|broken| Err(snapshot.broken_file(broken)));
    let missing = snapshot.unavailable().filter(|(first, last, _)| range.overlaps(*first, *last));
    let broken = broken.chain(missing.map(|(.., error)| Err(error)));
    broken.chain(files.into_iter().map(Ok)).collect()
}

pub fn file_chunks(
    snapshot: &Arc<Snapshot>,
    file: &Arc<SampleFile>,
    series: &[u32],
    range: Range,
) -> Vec<Chunk> {
    let mut chunks = Vec::new();
    for &series in series {
        for block in file.directory.of(series) {
            let header = &file.directory.blocks[block].header;
            if range.overlaps(header.min_time, header.max_time) {
                let source = Source::File { snapshot: snapshot.clone(), file: file.clone(), block };
                chunks.extend(chunk(snapshot, series, range, source));
            }
        }
    }
    chunks
}

/// What only the journal has, of one period or of all.
pub fn tail_chunks(
    snapshot: &Snapshot,
    series: &[u32],
    range: Range,
    period: Option<i64>,
) -> Vec<Chunk> {
    let mut chunks = Vec::new();
    for &series in series {
        let all = (series, i64::MIN)..=(series, i64::MAX);
        let keys = match period {
            Some(period) => (series, period)..=(series, period),
            None => all,
        };
        for (_, samples) in snapshot.tail.range(keys) {
            let header = tail_header(samples);
            if range.overlaps(header.min_time, header.max_time) {
                let source = Source::Tail(samples.clone(), header.into());
                chunks.extend(chunk(snapshot, series, range, source));
            }
        }
    }
    chunks
}

fn chunk(snapshot: &Snapshot, series: u32, range: Range, source: Source) -> Option<Chunk> {
    let series = snapshot.series.get(series as usize)?;
    let topic = snapshot.topics.get(series.topic.0 as usize)?.meta.clone();
    Some(Chunk { topic, point: series.point.clone(), range, source })
}

fn tail_header(samples: &[TailSample]) -> BlockHeader {
    let times = || samples.iter().map(|t| t.sample.info.source_time);
    let alive = samples.iter().filter(|t| t.sample.info.state == InstanceState::Alive).count();
    BlockHeader {
        count: samples.len() as u32,
        alive: alive as u32,
        first_seq: samples.first().map_or(0, |t| t.seq),
        last_seq: samples.last().map_or(0, |t| t.seq),
        min_time: times().min().unwrap_or(0),
        max_time: times().max().unwrap_or(0),
        payload_bytes: samples.iter().map(|t| t.sample.payload.len() as u64).sum(),
        data_len: 0,
        data_crc: 0,
        encoding: Encoding::Raw,
        stats: Vec::new(),
    }
}

/// Periods in order that hold something of these series: sealed shards and whether there is a tail.
pub fn periods(snapshot: &Snapshot, series: &[u32], range: Range) -> BTreeMap<i64, Vec<ShardKey>> {
    let mut periods: BTreeMap<i64, Vec<ShardKey>> = BTreeMap::new();
    for shard in shards_in(snapshot, series, range) {
        periods.entry(shard.period).or_default().push(shard);
    }
    for &(of, period) in snapshot.tail.keys() {
        if series.contains(&of) && range.period(period, snapshot.period_ns) {
            periods.entry(period).or_default();
        }
    }
    periods
}
