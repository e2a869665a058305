//! A k-way merge of topics into one stream in time order, for replay.

use std::cmp::{Ordering, Reverse};
use std::collections::{BinaryHeap, VecDeque};
use std::sync::Arc;
use std::vec;

use tidewire_idl::Sample;

use super::order::{Order, Position, Receptions};
use super::scan::{Chunk, Range, file_chunks, files_in, periods, shard_chunks, tail_chunks};
use super::snapshot::Snapshot;
use crate::base::StoreError;
use crate::catalog::TopicMeta;
use crate::samples::SampleSource;
use crate::v1::ShardKey;

/// Samples in time order: see [`crate::StoreReader::merged`].
///
/// A block is decoded, and a file or period opened, when the stream reaches its first time. After an error the stream continues
/// without the block, file or shard that it names.
#[derive(Debug)]
pub struct Merged {
    snapshot: Arc<Snapshot>,
    /// Series wanted with the index of their topic.
    series: Vec<(u32, usize)>,
    order: Order,
    /// The range of the ordering time.
    wanted: Range,
    /// The range of source times.
    range: Range,
    periods: VecDeque<(i64, Vec<ShardKey>)>,
    /// Each with its first time.
    files: VecDeque<(i64, SampleSource)>,
    /// Chunks that have not begun, the one that begins first on top.
    waiting: BinaryHeap<Reverse<Waiting>>,
    heads: BinaryHeap<Reverse<Head>>,
    /// The rest of each chunk that has begun, with its type.
    running: Vec<(vec::IntoIter<Sample>, Arc<TopicMeta>)>,
    last_type: Option<Arc<TopicMeta>>,
    free: Vec<usize>,
    errors: VecDeque<StoreError>,
}

/// An entry of a heap, ordered by `place` alone.
#[derive(Debug)]
struct Ordered<P, T> {
    place: P,
    topic: usize,
    item: T,
}

/// A chunk that has not begun, ordered by its first time and then by arrival.
type Waiting = Ordered<(i64, u64, usize), Chunk>;
/// The next sample of a running chunk, ordered by its position and then by the chunk's slot.
type Head = Ordered<(Position, usize), Sample>;

impl<P: Ord, T> PartialEq for Ordered<P, T> {
    fn eq(&self, other: &Self) -> bool {
        self.place == other.place
    }
}

impl<P: Ord, T> Eq for Ordered<P, T> {}

impl<P: Ord, T> PartialOrd for Ordered<P, T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<P: Ord, T> Ord for Ordered<P, T> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.place.cmp(&other.place)
    }
}

impl Merged {
    pub(super) fn new(
        snapshot: Arc<Snapshot>,
        topics: &[&str],
        points: Option<&[String]>,
        start: Option<i64>,
        end: Option<i64>,
        receptions: Option<&Receptions>,
    ) -> Self {
        let wanted = Range::new(start, end);
        let (order, range) = match receptions {
            Some(_) => (Order::Reception, Range::new(None, None)),
            None => (Order::Source, wanted),
        };
        let mut series = Vec::new();
        for (index, topic) in topics.iter().enumerate() {
            series.extend(snapshot.series_of(topic, points).into_iter().map(|s| (s, index)));
        }
        let ids: Vec<u32> = series.iter().map(|(id, _)| *id).collect();
        let periods = periods(&snapshot, &ids, range).into_iter().collect();
        let (mut files, mut errors) = (VecDeque::new(), VecDeque::new());
        for file in files_in(&snapshot, &ids, range) {
            match file {
                Ok(file) => {
                    let own = (file.entry().min, file.entry().max);
                    let (first, last) = receptions.map_or(own, |all| all.of_file(&file));
                    files.extend(wanted.overlaps(first, last).then_some((first, file)));
                }
                Err(error) => errors.push_back(error),
            }
        }
        files.make_contiguous().sort_by_key(|(first, _)| *first);
        Self {
            snapshot,
            series,
            order,
            wanted,
            range,
            periods,
            files,
            waiting: BinaryHeap::new(),
            heads: BinaryHeap::new(),
            running: Vec::new(),
            last_type: None,
            free: Vec::new(),
            errors,
        }
    }

    /// The description that the last sample's topic had when it was recorded: one of [`crate::StoreReader::types`].
    pub fn last_type(&self) -> Option<&Arc<TopicMeta>> {
        self.last_type.as_ref()
    }

    /// The first time of the files and periods that are not open yet.
    fn next_source(&self) -> Option<i64> {
        self.next_period().into_iter().chain(self.files.front().map(|(first, _)| *first)).min()
    }

    /// Periods are of source time, so they may have samples of any reception time.
    fn next_period(&self) -> Option<i64> {
        self.periods.front().map(|(period, _)| match self.order {
            Order::Source => period.saturating_mul(self.snapshot.period_ns),
            Order::Reception => i64::MIN,
        })
    }

    fn begin(&mut self) {
        let ids: Vec<u32> = self.series.iter().map(|(id, _)| *id).collect();
        let chunks = match self.files.front() {
            Some((first, file)) if self.next_period().is_none_or(|period| *first <= period) => {
                let file = file.open();
                self.files.pop_front();
                match file {
                    Ok(file) => file_chunks(&self.snapshot, &file, &ids, self.range),
                    Err(error) => {
                        self.errors.push_back(error);
                        return;
                    }
                }
            }
            _ => {
                let Some((period, shards)) = self.periods.pop_front() else { return };
                let mut chunks = tail_chunks(&self.snapshot, &ids, self.range, Some(period));
                for shard in shards {
                    match shard_chunks(&self.snapshot, &shard, &ids, self.range) {
                        Ok(sealed) => chunks.extend(sealed),
                        Err(error) => self.errors.push_back(error),
                    }
                }
                chunks
            }
        };
        for chunk in chunks {
            let times = match self.order {
                Order::Source => Ok((chunk.header().min_time, chunk.header().max_time)),
                Order::Reception => chunk.receptions(),
            };
            let first = match times {
                Ok((first, last)) if self.wanted.overlaps(first, last) => first,
                Ok(_) => continue,
                Err(error) => {
                    self.errors.push_back(error);
                    continue;
                }
            };
            let place = (first, chunk.header().first_seq, self.waiting.len());
            let topic = self.topic_of(&chunk);
            self.waiting.push(Reverse(Waiting { place, topic, item: chunk }));
        }
    }

    fn topic_of(&self, chunk: &Chunk) -> usize {
        let named = |&&(id, _): &&(u32, usize)| {
            let topic = self.snapshot.series[id as usize].topic;
            self.snapshot.topics[topic.0 as usize].meta.name == chunk.topic().name
        };
        self.series.iter().find(named).map_or(0, |(_, index)| *index)
    }

    /// Decodes every chunk that may hold a sample before the next head.
    fn start_due(&mut self) {
        loop {
            let next = self.heads.peek().map(|Reverse(head)| head.place.0.time);
            let chunk = self.waiting.peek().map(|Reverse(waiting)| waiting.place.0);
            let source = self.next_source();
            if source.is_some_and(|source| {
                next.is_none_or(|next| source <= next) && chunk.is_none_or(|chunk| source <= chunk)
            }) {
                self.begin();
                continue;
            }
            if chunk.is_none() || next.is_some_and(|next| chunk.is_some_and(|chunk| chunk > next)) {
                return;
            }
            let Some(Reverse(Waiting { topic, item: chunk, .. })) = self.waiting.pop() else {
                return;
            };
            match chunk.samples() {
                Ok(mut samples) => {
                    samples.retain(|sample| self.wanted.contains(self.order.time(&sample.info)));
                    samples.sort_by_key(|sample| self.order.position(&sample.info));
                    let samples = (samples.into_iter(), chunk.topic().clone());
                    let slot = match self.free.pop() {
                        Some(slot) => {
                            self.running[slot] = samples;
                            slot
                        }
                        None => {
                            self.running.push(samples);
                            self.running.len() - 1
                        }
                    };
                    self.advance(slot, topic);
                }
                Err(error) => self.errors.push_back(error),
            }
        }
    }

    fn advance(&mut self, slot: usize, topic: usize) {
        match self.running[slot].0.next() {
            Some(sample) => {
                let place = (self.order.position(&sample.info), slot);
                self.heads.push(Reverse(Head { place, topic, item: sample }));
            }
            None => {
                // Its payload buffer goes with the last sample that shares it.
                self.running[slot].0 = Vec::new().into_iter();
                self.free.push(slot);
            }
        }
    }
}

impl Iterator for Merged {
    type Item = Result<(usize, Sample), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            self.start_due();
            if let Some(error) = self.errors.pop_front() {
                return Some(Err(error));
            }
            if let Some(Reverse(head)) = self.heads.pop() {
                let ty = &self.running[head.place.1].1;
                if !self.last_type.as_ref().is_some_and(|last| Arc::ptr_eq(last, ty)) {
                    self.last_type = Some(ty.clone());
                }
                self.advance(head.place.1, head.topic);
                return Some(Ok((head.topic, head.item)));
            }
            self.next_source()?;
        }
    }
}
