//! Reads some instances of a block that is ordered by instance, page by page.
//!
//! An *instance* is the samples with one key. Such a block has an index of its instances, a
//! *timeline* with the times and writers of all samples, and *pages* with the payloads of whole
//! instances. So a data sample has two numbers: its *row*, which counts through the pages, and its
//! *position* in the timeline, which its page stores in place of a time. A *leaf* is one field of
//! the type, as a column.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::ops::Range;
use std::sync::Arc;

use tidewire_idl::Sample;

use super::cache::{BlockCache, INSTANCE_INDEX, PAGE_POSITIONS, PAGE_TIMES};
use super::{Chunk, ChunkSource};
use crate::samples::block::by_instance::{BlockPart, INDEX_PREFIX_BYTES, InstanceIndex, index_len};
use crate::samples::block::decode::{self, Timeline};
use crate::samples::block::gather::{gather, gather_leaf, value_order};
use crate::samples::block::leaves::{Leaf, Leaves, SharedLeaves, rows_within};
use crate::samples::block::pick::BlockStreams;
use crate::samples::block::plan::LeafKind;
use crate::samples::{Plan, Stats};

/// Fewer than this fraction of a block's rows are sorted by position. More are placed into a table
/// of all positions.
const SORTED_FRACTION: usize = 16;

/// Reads a chunk by instance. If a method returns `None`, the caller has to use [`Chunk::samples`],
/// which also reports damage.
pub struct InstanceReader<'c> {
    chunk: &'c Chunk,
    plan: &'c Plan,
    index: Arc<InstanceIndex>,
    access: BlockAccess<'c>,
    /// Most reads need only the source times of the timeline.
    times: OnceCell<Option<Vec<i64>>>,
    timeline: OnceCell<Option<Timeline>>,
}

/// How the bytes of the block are read.
enum BlockAccess<'c> {
    /// Pages are read from the file when they are needed, and their leaves are cached.
    Pages(BlockCache<'c>),
    /// All pages are needed once, so the block is in memory and nothing is cached.
    Whole(Vec<u8>),
}

/// The rows of a page.
pub struct PageLeaves {
    /// The source times ascend within each instance.
    pub times: Arc<Vec<i64>>,
    /// The leaves in the order of the names that were asked for.
    pub values: Vec<Arc<Leaf>>,
    positions: Arc<Vec<u32>>,
}

/// A row that was asked for. It sorts by its position.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PickedRow {
    position: u32,
    /// The index among all rows of the pages that were read.
    index: u32,
}

impl Chunk {
    /// A reader of single instances, or `None` unless the payloads are ordered by instance.
    #[doc(hidden)]
    pub fn by_instance(&self) -> Option<InstanceReader<'_>> {
        let ChunkSource::File { file, block, .. } = &self.source else { return None };
        if !self.is_by_instance() {
            return None;
        }

        let plan = self.plan()?;
        let cache = BlockCache::of(file, *block);
        let index = cache.get_or_decode(INSTANCE_INDEX, InstanceIndex::bytes, || {
            let len = index_len(&self.read_bytes(0..INDEX_PREFIX_BYTES)?).ok()?;
            let data = self.read_bytes(0..len)?;
            InstanceIndex::read(self.header(), &data, plan).ok()
        })?;
        Some(InstanceReader::new(self, plan, index, BlockAccess::Pages(cache)))
    }

    /// Whether its payloads are ordered by instance. This reads nothing.
    #[doc(hidden)]
    pub fn is_by_instance(&self) -> bool {
        match &self.source {
            ChunkSource::File { file, block, .. } => file.directory.blocks[*block].is_by_instance,
            ChunkSource::V1Env { .. } | ChunkSource::Tail { .. } => false,
        }
    }

    /// Leaves of all data samples of a block by instance, in time order.
    pub(super) fn leaves_in_time_order(&self, names: &[&str]) -> Option<Leaves> {
        let header = self.header();
        if names.is_empty() && header.alive == header.count {
            // Without disposes, the timeline has exactly the times of the data samples.
            return Some(Leaves { times: self.times().ok()?, values: Vec::new() });
        }

        let plan = self.plan()?;
        let data = self.read_bytes(0..header.data_len as usize)?;
        let index = InstanceIndex::read(header, &data, plan).ok()?;
        let reader = InstanceReader::new(self, plan, Arc::new(index), BlockAccess::Whole(data));
        reader.gather(&Vec::from_iter(0..header.alive), names)
    }

    /// Some bytes of the block, whose checksum the caller has to verify.
    fn read_bytes(&self, bytes: Range<usize>) -> Option<Vec<u8>> {
        let ChunkSource::File { file, block, .. } = &self.source else { return None };
        if bytes.end > self.header().data_len as usize {
            return None;
        }
        match file.read_bytes(*block, bytes.clone()) {
            Ok(data) => Some(data),
            // If a compaction has removed the file, reading the whole block finds it again.
            Err(_) => self.read(|data| Ok(data[bytes.clone()].to_vec())).ok(),
        }
    }
}

impl<'c> InstanceReader<'c> {
    fn new(
        chunk: &'c Chunk,
        plan: &'c Plan,
        index: Arc<InstanceIndex>,
        access: BlockAccess<'c>,
    ) -> Self {
        Self { chunk, plan, index, access, times: OnceCell::new(), timeline: OnceCell::new() }
    }

    pub fn index(&self) -> &Arc<InstanceIndex> {
        &self.index
    }

    /// Returns the statistics of a column in one page, as [`Chunk::stat`] does for the whole block.
    pub fn page_stat(&self, page: usize, name: &str) -> Option<Stats> {
        self.plan.stat(&self.index.pages()[page].part.header, name)
    }

    /// The rows of an instance that are in the scan's time range, counted from the start of its
    /// page, which has these `times`.
    pub fn rows_in_range(&self, page: usize, instance: usize, times: &[i64]) -> Range<usize> {
        let page_start = self.index.pages()[page].rows.start;
        let rows = self.index.rows_of(instance);
        let start = rows.start - page_start;

        let range = self.chunk.range;
        let in_range = rows_within(&times[start..start + rows.len()], range.low, range.high);
        start + in_range.start..start + in_range.end
    }

    /// Leaves of all rows of a page, named as for [`Chunk::shared_leaves`].
    pub fn page(&self, page: usize, names: &[&str]) -> Option<PageLeaves> {
        let leaves = names.iter().map(|name| self.plan.numbered_leaf(name));
        let leaves: Vec<_> = leaves.collect::<Option<_>>()?;

        let part = &self.index.pages()[page].part;
        let data = OnceCell::new();
        let decoder = OnceCell::new();
        // The page is read and checked only if something is not cached, and then once.
        let open_page = || {
            let data = data.get_or_init(|| self.read(part)).as_ref()?;
            decoder.get_or_init(|| BlockStreams::open(&part.header, data).ok()).as_ref()
        };

        let positions =
            self.cached(page, PAGE_POSITIONS, vec_bytes, || self.positions(open_page()?))?;
        let times = self.cached(page, PAGE_TIMES, vec_bytes, || {
            Some(gather(&[self.source_times()?], &positions))
        })?;

        let mut values = Vec::with_capacity(names.len());
        for (name, (number, leaf)) in names.iter().zip(leaves) {
            let decode = || match leaf.kind {
                // These two are in the timeline, not in the page.
                LeafKind::ReceptionTime => {
                    Some(Leaf::I64(gather(&[&self.timeline()?.reception[..]], &positions)))
                }
                LeafKind::SequenceNumber => {
                    Some(Leaf::U64(gather(&[&self.timeline()?.sequence[..]], &positions)))
                }
                _ => open_page()?.leaf(self.plan, name, &[]).ok()?,
            };
            values.push(self.cached(page, number, Leaf::bytes, decode)?);
        }
        Some(PageLeaves { times, values, positions })
    }

    /// Reads leaves like [`Chunk::shared_leaves`], but only of some ascending rows. They come by
    /// source time and arrival.
    pub fn leaves(&self, rows: &[u32], names: &[&str]) -> Option<SharedLeaves> {
        Some(self.chunk.share(self.gather(rows, names)?))
    }

    /// Reads samples like [`Chunk::samples`], but only those of some ascending rows.
    pub fn samples(&self, rows: &[u32]) -> Option<Vec<Sample>> {
        let timeline = self.timeline()?;
        let mut found = Vec::with_capacity(rows.len());
        for (page, rows) in self.by_page(rows) {
            let page = &self.index.pages()[page];
            let data = self.read(&page.part)?;
            let streams = decode::open(&page.part.header, &data).ok()?;
            let decoded = decode::rows_of(&page.part.header, streams, Some(self.plan)).ok()?;
            let samples = decoded.into_samples(&self.chunk.point);

            for row in rows {
                let mut sample = samples[*row as usize - page.rows.start].clone();
                // The page has the position in place of everything that is in the timeline.
                let position = usize::try_from(sample.info.source_time).ok()?;
                sample.info.source_time = *timeline.source.get(position)?;
                sample.info.reception_time = timeline.reception[position];
                sample.info.sequence = timeline.sequence[position];
                sample.info.writer = timeline.writer_guid(position);
                if self.chunk.range.contains(sample.info.source_time) {
                    found.push((position, sample));
                }
            }
        }

        found.sort_unstable_by_key(|(position, _)| *position);
        Some(found.into_iter().map(|(_, sample)| sample).collect())
    }

    /// Leaves of some ascending rows, by source time and arrival.
    fn gather(&self, rows: &[u32], names: &[&str]) -> Option<Leaves> {
        // A leaf inside a sequence can be reordered only with that sequence's lengths.
        let all_names = self.plan.with_lengths(names)?;
        let mut pages = Vec::new();
        let mut picked = Vec::with_capacity(rows.len());
        let mut rows_before = 0;
        for (page, rows) in self.by_page(rows) {
            let leaves = self.page(page, &all_names)?;
            let page_start = self.index.pages()[page].rows.start as u32;
            let rows_in_page = rows.iter().map(|row| row - page_start);
            picked.extend(rows_in_page.map(|row| PickedRow {
                position: leaves.positions[row as usize],
                index: rows_before + row,
            }));
            rows_before += leaves.positions.len() as u32;
            pages.push(leaves);
        }
        let order = time_order(picked, self.chunk.header().count as usize);

        let times: Vec<&[i64]> = pages.iter().map(|page| &page.times[..]).collect();
        let lengths = |column: usize| {
            let name = self.plan.lengths_name(column)?;
            let leaf = all_names.iter().position(|read| *read == name)?;
            Some(leaf_of_each(&pages, leaf))
        };
        let mut values = Vec::with_capacity(names.len());
        for (leaf, name) in names.iter().enumerate() {
            let leaf_order = value_order(self.plan, self.plan.leaf(name)?.count, &order, &lengths)?;
            values.push(gather_leaf(&leaf_of_each(&pages, leaf), &leaf_order)?);
        }
        Some(Leaves { times: gather(&times, &order), values })
    }

    /// Splits ascending rows by their pages.
    fn by_page<'r>(&self, mut rows: &'r [u32]) -> Vec<(usize, &'r [u32])> {
        let mut pages = Vec::new();
        while let Some(first) = rows.first() {
            let page = self.index.page_of(*first as usize);
            let end = self.index.pages()[page].rows.end;
            let (in_page, later) = rows.split_at(rows.partition_point(|row| (*row as usize) < end));
            pages.push((page, in_page));
            rows = later;
        }
        pages
    }

    /// The position of each row of a page, or `None` if one is outside of the timeline.
    fn positions(&self, page: &BlockStreams<'_>) -> Option<Vec<u32>> {
        let stored = page.times().ok()?;
        let valid = 0..i64::from(self.chunk.header().count);
        let are_valid = stored.iter().all(|position| valid.contains(position));
        are_valid.then(|| stored.iter().map(|position| *position as u32).collect())
    }

    fn source_times(&self) -> Option<&[i64]> {
        let part = &self.index.timeline;
        let times = self.times.get_or_init(|| {
            let data = self.read(part)?;
            BlockStreams::open(&part.header, &data).and_then(|block| block.times()).ok()
        });
        times.as_deref()
    }

    fn timeline(&self) -> Option<&Timeline> {
        let part = &self.index.timeline;
        self.timeline
            .get_or_init(|| Timeline::of_part(&part.header, &self.read(part)?).ok())
            .as_ref()
    }

    fn read(&self, part: &BlockPart) -> Option<Cow<'_, [u8]>> {
        match &self.access {
            BlockAccess::Pages { .. } => self.chunk.read_bytes(part.bytes.clone()).map(Cow::Owned),
            BlockAccess::Whole(data) => data.get(part.bytes.clone()).map(Cow::Borrowed),
        }
    }

    /// Decodes an item of a page, through the cache if this reader uses it.
    fn cached<T: Send + Sync + 'static>(
        &self,
        page: usize,
        item: u32,
        bytes: fn(&T) -> usize,
        decode: impl FnOnce() -> Option<T>,
    ) -> Option<Arc<T>> {
        match &self.access {
            BlockAccess::Pages(cache) => cache.page(page).get_or_decode(item, bytes, decode),
            BlockAccess::Whole(_) => decode().map(Arc::new),
        }
    }
}

fn vec_bytes<T>(values: &Vec<T>) -> usize {
    values.capacity() * size_of::<T>()
}

fn leaf_of_each(pages: &[PageLeaves], leaf: usize) -> Vec<&Leaf> {
    pages.iter().map(|page| &*page.values[leaf]).collect()
}

/// The indices of some rows, in the order of their positions.
fn time_order(mut picked: Vec<PickedRow>, timeline_len: usize) -> Vec<u32> {
    if picked.len() < timeline_len / SORTED_FRACTION {
        picked.sort_unstable();
        return picked.into_iter().map(|row| row.index).collect();
    }

    const NOT_PICKED: u32 = u32::MAX;
    let mut indices = vec![NOT_PICKED; timeline_len];
    for PickedRow { position, index } in picked {
        indices[position as usize] = index;
    }
    indices.retain(|index| *index != NOT_PICKED);
    indices
}
