//! A k-way merge of topics into one stream in time order, for replay.
//!
//! Data passes through three stages, each entered only when the stream reaches its first time:
//!
//! 1. A *source* is opened. It is a sample file, or a *period* of source time with the folders of
//!    format 1 and the samples that only the journal has.
//! 2. Its *chunks*, which are blocks of one series, wait in a heap until they are decoded.
//! 3. The next sample of each decoded chunk, its *head*, waits in another heap.

use std::cmp::{Ordering, Reverse};
use std::collections::{BinaryHeap, VecDeque};
use std::sync::Arc;
use std::vec;

use tidewire_idl::Sample;

use super::chunk::Chunk;
use super::order::{Order, Position, Receptions};
use super::range::{TimeRange, TimeSpan};
use super::scan::{file_chunks, files_in, periods, tail_chunks, v1_env_chunks};
use super::snapshot::Snapshot;
use crate::base::StoreError;
use crate::catalog::TopicMeta;
use crate::samples::SampleSource;
use crate::v1::V1EnvKey;

/// Samples in time order: see [`crate::StoreReader::merged`].
///
/// A block is decoded, and a file or period opened, when the stream reaches its first time. After
/// an error the stream continues without the block, file or v1 environment that it names.
#[derive(Debug)]
pub struct Merged {
    snapshot: Arc<Snapshot>,
    /// The ids of the selected series.
    series: Vec<u32>,
    /// For each of `series`, the index of its topic in the caller's list.
    topic_indices: Vec<usize>,
    order: Order,
    /// The range of the ordering time.
    wanted: TimeRange,
    /// The range of source times to read. In reception order it is unbounded.
    source_range: TimeRange,
    /// The periods that are not open yet, each with its v1 environments.
    periods: VecDeque<(i64, Vec<V1EnvKey>)>,
    /// The files that are not open yet, each after its first time, by which they ascend.
    files: VecDeque<(i64, SampleSource)>,
    /// The chunks that are not decoded yet, the earliest on top.
    waiting: BinaryHeap<Reverse<HeapEntry<ChunkKey, Chunk>>>,
    /// The next sample of each running chunk, the earliest on top.
    heads: BinaryHeap<Reverse<HeapEntry<HeadKey, Sample>>>,
    /// The decoded chunks. A position in this list is a *slot*, which is reused once its chunk
    /// ends.
    running: Vec<RunningChunk>,
    free_slots: Vec<usize>,
    last_type: Option<Arc<TopicMeta>>,
    /// The errors to yield before the next sample.
    errors: VecDeque<StoreError>,
}

#[derive(Debug)]
struct RunningChunk {
    /// The samples after the head.
    rest: vec::IntoIter<Sample>,
    meta: Arc<TopicMeta>,
}

/// Orders waiting chunks by their first time, and then by arrival.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ChunkKey {
    first_time: i64,
    first_seq: u64,
    /// How many chunks were waiting when this one was added.
    waiting_before: usize,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct HeadKey {
    position: Position,
    slot: usize,
}

/// An entry of a heap, ordered by `key` alone.
#[derive(Debug)]
struct HeapEntry<K, T> {
    key: K,
    /// The index of the topic in the caller's list.
    topic: usize,
    item: T,
}

impl<K: Ord, T> PartialEq for HeapEntry<K, T> {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
    }
}

impl<K: Ord, T> Eq for HeapEntry<K, T> {}

impl<K: Ord, T> PartialOrd for HeapEntry<K, T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<K: Ord, T> Ord for HeapEntry<K, T> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key.cmp(&other.key)
    }
}

impl Merged {
    /// Merges by reception time if `receptions` is given, and otherwise by source time.
    pub(super) fn new(
        snapshot: Arc<Snapshot>,
        topics: &[&str],
        points: Option<&[String]>,
        start: Option<i64>,
        end: Option<i64>,
        receptions: Option<&Receptions>,
    ) -> Self {
        let wanted = TimeRange::new(start, end);
        let (order, source_range) = match receptions {
            Some(_) => (Order::Reception, TimeRange::ALL),
            None => (Order::Source, wanted),
        };

        let mut series = Vec::new();
        let mut topic_indices = Vec::new();
        for (index, topic) in topics.iter().enumerate() {
            for id in snapshot.series_of(topic, points) {
                series.push(id);
                topic_indices.push(index);
            }
        }

        let mut merged = Self {
            periods: periods(&snapshot, &series, source_range).into_iter().collect(),
            snapshot,
            series,
            topic_indices,
            order,
            wanted,
            source_range,
            files: VecDeque::new(),
            waiting: BinaryHeap::new(),
            heads: BinaryHeap::new(),
            running: Vec::new(),
            free_slots: Vec::new(),
            last_type: None,
            errors: VecDeque::new(),
        };
        merged.select_files(receptions);
        merged
    }

    /// The description that the last sample's topic had when it was recorded: one of
    /// [`crate::StoreReader::types`].
    pub fn last_type(&self) -> Option<&Arc<TopicMeta>> {
        self.last_type.as_ref()
    }

    /// Queues the files that overlap the wanted times, and the errors of unreadable ones.
    fn select_files(&mut self, receptions: Option<&Receptions>) {
        for file in files_in(&self.snapshot, &self.series, self.source_range) {
            match file {
                Ok(file) => {
                    let TimeSpan { first, last } = match receptions {
                        Some(receptions) => receptions.of_file(&file),
                        None => TimeSpan { first: file.entry().min, last: file.entry().max },
                    };
                    if self.wanted.overlaps(first, last) {
                        self.files.push_back((first, file));
                    }
                }
                Err(error) => self.errors.push_back(error),
            }
        }
        self.files.make_contiguous().sort_by_key(|(first, _)| *first);
    }

    /// Opens every source and decodes every chunk that may hold a sample before the earliest head.
    /// After that, this head is the next sample of the stream.
    fn start_due(&mut self) {
        loop {
            let head_time = self.heads.peek().map(|Reverse(head)| head.key.position.time);
            let chunk_time = self.waiting.peek().map(|Reverse(chunk)| chunk.key.first_time);
            let source_time = self.next_source_time();

            if comes_first(source_time, head_time) && comes_first(source_time, chunk_time) {
                self.open_next_source();
            } else if comes_first(chunk_time, head_time) {
                self.decode_next_chunk();
            } else {
                return;
            }
        }
    }

    /// The first time of the files and periods that are not open yet.
    fn next_source_time(&self) -> Option<i64> {
        self.next_period_time().into_iter().chain(self.next_file_time()).min()
    }

    fn next_file_time(&self) -> Option<i64> {
        self.files.front().map(|(first, _)| *first)
    }

    fn next_period_time(&self) -> Option<i64> {
        self.periods.front().map(|(period, _)| match self.order {
            Order::Source => period.saturating_mul(self.snapshot.period_ns),
            // Periods are of source time, so they may have samples of any reception time.
            Order::Reception => i64::MIN,
        })
    }

    fn open_next_source(&mut self) {
        let chunks = if comes_first(self.next_file_time(), self.next_period_time()) {
            self.open_next_file()
        } else {
            self.open_next_period()
        };
        for chunk in chunks {
            if let Err(error) = self.enqueue(chunk) {
                self.errors.push_back(error);
            }
        }
    }

    fn open_next_file(&mut self) -> Vec<Chunk> {
        let Some((_, file)) = self.files.pop_front() else { return Vec::new() };
        match file.open() {
            Ok(file) => file_chunks(&self.snapshot, &file, &self.series, self.source_range),
            Err(error) => {
                self.errors.push_back(error);
                Vec::new()
            }
        }
    }

    fn open_next_period(&mut self) -> Vec<Chunk> {
        let Some((period, v1_envs)) = self.periods.pop_front() else { return Vec::new() };
        let mut chunks = tail_chunks(&self.snapshot, &self.series, self.source_range, Some(period));
        for v1_env in v1_envs {
            match v1_env_chunks(&self.snapshot, &v1_env, &self.series, self.source_range) {
                Ok(sealed) => chunks.extend(sealed),
                Err(error) => self.errors.push_back(error),
            }
        }
        chunks
    }

    /// Lets a chunk wait for its first time, if it overlaps the wanted times.
    fn enqueue(&mut self, chunk: Chunk) -> Result<(), StoreError> {
        let header = chunk.header();
        let TimeSpan { first, last } = match self.order {
            Order::Source => TimeSpan { first: header.min_time, last: header.max_time },
            Order::Reception => chunk.receptions()?,
        };
        if self.wanted.overlaps(first, last) {
            let key = ChunkKey {
                first_time: first,
                first_seq: header.first_seq,
                waiting_before: self.waiting.len(),
            };
            let topic = self.topic_index(&chunk);
            self.waiting.push(Reverse(HeapEntry { key, topic, item: chunk }));
        }
        Ok(())
    }

    /// The index of a chunk's topic in the caller's list.
    fn topic_index(&self, chunk: &Chunk) -> usize {
        let position = self.series.iter().position(|&series| {
            self.snapshot
                .topic_of(series)
                .is_some_and(|topic| topic.meta.name == chunk.topic().name)
        });
        position.map_or(0, |position| self.topic_indices[position])
    }

    fn decode_next_chunk(&mut self) {
        let Some(Reverse(HeapEntry { topic, item: chunk, .. })) = self.waiting.pop() else {
            return;
        };
        match chunk.samples() {
            Ok(mut samples) => {
                samples.retain(|sample| self.wanted.contains(self.order.time(&sample.info)));
                samples.sort_by_key(|sample| self.order.position(&sample.info));
                let running =
                    RunningChunk { rest: samples.into_iter(), meta: chunk.topic().clone() };
                let slot = self.occupy_slot(running);
                self.advance(slot, topic);
            }
            Err(error) => self.errors.push_back(error),
        }
    }

    fn occupy_slot(&mut self, chunk: RunningChunk) -> usize {
        if let Some(slot) = self.free_slots.pop() {
            self.running[slot] = chunk;
            return slot;
        }
        self.running.push(chunk);
        self.running.len() - 1
    }

    /// Makes the next sample of a running chunk its head, or frees its slot if it has no more.
    fn advance(&mut self, slot: usize, topic: usize) {
        match self.running[slot].rest.next() {
            Some(sample) => {
                let key = HeadKey { position: self.order.position(&sample.info), slot };
                self.heads.push(Reverse(HeapEntry { key, topic, item: sample }));
            }
            None => {
                // This frees the list of samples. The payload buffer goes with the last sample that
                // shares it.
                self.running[slot].rest = Vec::new().into_iter();
                self.free_slots.push(slot);
            }
        }
    }
}

/// Whether there is a `time`, and it is no later than `other`, if there is one.
fn comes_first(time: Option<i64>, other: Option<i64>) -> bool {
    time.is_some_and(|time| other.is_none_or(|other| time <= other))
}

impl Iterator for Merged {
    type Item = Result<(usize, Sample), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.start_due();
        if let Some(error) = self.errors.pop_front() {
            return Some(Err(error));
        }

        // Without a head, `start_due` has run out of sources and chunks.
        let Reverse(head) = self.heads.pop()?;
        let meta = &self.running[head.key.slot].meta;
        if !self.last_type.as_ref().is_some_and(|last| Arc::ptr_eq(last, meta)) {
            self.last_type = Some(meta.clone());
        }
        self.advance(head.key.slot, head.topic);
        Some(Ok((head.topic, head.item)))
    }
}
