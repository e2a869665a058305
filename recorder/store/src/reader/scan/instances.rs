//! Reads some instances of a block that is ordered by instance, page by page.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::ops::Range;
use std::sync::Arc;

use tidewire_idl::{Guid, Sample};
use tidewire_table::part::Cache;

use super::{Chunk, Source};
use crate::journal::record::array_at;
use crate::samples::block::by_instance::{INDEX_PREFIX_BYTES, InstanceIndex, Part, index_len};
use crate::samples::block::decode::{self, Timeline};
use crate::samples::block::gather::{gather, gather_leaf, value_order};
use crate::samples::block::pick::{self, Leaf, Leaves, SharedLeaves};
use crate::samples::block::plan::LeafKind;
use crate::samples::{Plan, Stats};

/// The numbers of what the cache has besides leaves: the index of a block, and the positions and times of a page.
const INDEX: u32 = u32::MAX - 1;
const POSITIONS: u32 = u32::MAX - 2;
const TIMES: u32 = u32::MAX - 3;

/// Fewer than this fraction of a block's rows are sorted by position. More are placed into a table of all positions.
const SORTED_FRACTION: usize = 16;

/// Reads a chunk by instance. If a method returns `None`, the caller has to use [`Chunk::samples`], which also reports damage.
pub struct InstanceReader<'c> {
    chunk: &'c Chunk,
    plan: &'c Plan,
    index: Arc<InstanceIndex>,
    access: Access<'c>,
    /// Most reads need only the source times of the timeline.
    times: OnceCell<Option<Vec<i64>>>,
    timeline: OnceCell<Option<Timeline>>,
}

enum Access<'c> {
    /// Pages are read from the file when they are needed, and their leaves are cached.
    Pages { cache: &'c Cache, block: usize },
    /// All pages are needed once.
    Whole(Vec<u8>),
}

/// The rows of a page.
pub struct PageLeaves {
    /// The source times ascend within each instance.
    pub times: Arc<Vec<i64>>,
    /// In the order of the names that were asked for.
    pub values: Vec<Arc<Leaf>>,
    positions: Arc<Vec<u32>>,
}

impl Chunk {
    /// `None` unless its payloads are ordered by instance.
    #[doc(hidden)]
    pub fn by_instance(&self) -> Option<InstanceReader<'_>> {
        let Source::File { file, block, .. } = &self.source else { return None };
        if !self.is_by_instance() {
            return None;
        }
        let plan = self.plan()?;
        let cache = file.cache.get_or_init(Cache::shared);
        let key = (*block as u64, INDEX);
        let index = match cache.lookup(key) {
            Some(index) => index,
            None => {
                let len = index_len(&self.read_bytes(0..INDEX_PREFIX_BYTES)?).ok()?;
                let data = self.read_bytes(0..len)?;
                let index = Arc::new(InstanceIndex::read(self.header(), &data, plan).ok()?);
                cache.insert(key, index.clone(), index.bytes());
                index
            }
        };
        Some(InstanceReader::new(self, plan, index, Access::Pages { cache, block: *block }))
    }

    /// Whether its payloads are ordered by instance. This reads nothing.
    #[doc(hidden)]
    pub fn is_by_instance(&self) -> bool {
        match &self.source {
            Source::File { file, block, .. } => file.directory.blocks[*block].is_by_instance,
            Source::Block { .. } | Source::Tail(..) => false,
        }
    }

    /// Leaves of all data samples of a block by instance, in time order.
    pub(super) fn leaves_in_time_order(&self, names: &[&str]) -> Option<Leaves> {
        let header = self.header();
        if names.is_empty() && header.alive == header.count {
            return Some(Leaves { times: self.times().ok()?, values: Vec::new() });
        }
        let plan = self.plan()?;
        let data = self.read_bytes(0..header.data_len as usize)?;
        let index = InstanceIndex::read(header, &data, plan).ok()?;
        let reader = InstanceReader::new(self, plan, Arc::new(index), Access::Whole(data));
        reader.gather(&Vec::from_iter(0..header.alive), names)
    }

    /// Some bytes of the block, whose checksum the caller has to verify.
    fn read_bytes(&self, bytes: Range<usize>) -> Option<Vec<u8>> {
        let Source::File { file, block, .. } = &self.source else { return None };
        if bytes.end > self.header().data_len as usize {
            return None;
        }
        // If a compaction has removed the file, reading the whole block finds it again.
        let read = file.read_bytes(*block, bytes.clone());
        read.or_else(|_| self.read(|data| Ok(data[bytes.clone()].to_vec()))).ok()
    }
}

impl<'c> InstanceReader<'c> {
    fn new(
        chunk: &'c Chunk,
        plan: &'c Plan,
        index: Arc<InstanceIndex>,
        access: Access<'c>,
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

    /// The rows of an instance that are in the scan's time range, counted from the start of its page, which has these `times`.
    pub fn rows_in_range(&self, page: usize, instance: usize, times: &[i64]) -> Range<usize> {
        let page_start = self.index.pages()[page].rows.start;
        let all = self.index.rows_of(instance);
        let start = all.start - page_start;
        let range = self.chunk.range;
        let own = pick::rows_within(&times[start..start + all.len()], range.low, range.high);
        start + own.start..start + own.end
    }

    /// Leaves of all rows of a page, named as for [`Chunk::shared_leaves`].
    pub fn page(&self, page: usize, names: &[&str]) -> Option<PageLeaves> {
        let leaves = names.iter().map(|name| self.plan.leaf(name));
        let leaves: Vec<_> = leaves.collect::<Option<_>>()?;
        let part = &self.index.pages()[page].part;
        let data = OnceCell::new();
        let decoder = OnceCell::new();
        // The page is read and checked only if something is not cached, and then once.
        let open_page = || {
            let data = data.get_or_init(|| self.read(part)).as_ref()?;
            decoder.get_or_init(|| pick::Block::open(&part.header, data).ok()).as_ref()
        };
        let positions = self.cached(page, POSITIONS, vec_bytes, || self.positions(open_page()?))?;
        let times = self
            .cached(page, TIMES, vec_bytes, || Some(gather(&[self.source_times()?], &positions)))?;
        let mut values = Vec::with_capacity(names.len());
        for (name, (number, leaf)) in names.iter().zip(leaves) {
            values.push(self.cached(page, number as u32, Leaf::bytes, || match leaf.is {
                LeafKind::ReceptionTime => {
                    Some(Leaf::I64(gather(&[&self.timeline()?.reception[..]], &positions)))
                }
                LeafKind::SequenceNumber => {
                    Some(Leaf::U64(gather(&[&self.timeline()?.sequence[..]], &positions)))
                }
                _ => open_page()?.leaf(self.plan, name, &[]).ok()?,
            })?);
        }
        Some(PageLeaves { times, values, positions })
    }

    /// As [`Chunk::shared_leaves`], of some ascending rows. They come by source time and arrival.
    pub fn leaves(&self, rows: &[u32], names: &[&str]) -> Option<SharedLeaves> {
        let Leaves { times, values } = self.gather(rows, names)?;
        let rows = pick::rows_within(&times, self.chunk.range.low, self.chunk.range.high);
        let values = values.into_iter().map(Arc::new).collect();
        Some(SharedLeaves { times: Arc::new(times), values, rows })
    }

    /// As [`Chunk::samples`], of some ascending rows.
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
                let position = usize::try_from(sample.info.source_time).ok()?;
                sample.info.source_time = *timeline.source.get(position)?;
                sample.info.reception_time = timeline.reception[position];
                sample.info.sequence = timeline.sequence[position];
                sample.info.writer = Guid(array_at(&timeline.writer, position * size_of::<Guid>()));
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
        let all_names = self.plan.with_lengths(names)?;
        let mut pages = Vec::new();
        // The position of each row, and its index among the rows of `pages`.
        let mut placed = Vec::with_capacity(rows.len());
        let mut rows_before = 0;
        for (page, rows) in self.by_page(rows) {
            let leaves = self.page(page, &all_names)?;
            let page_start = self.index.pages()[page].rows.start as u32;
            let own = rows.iter().map(|row| row - page_start);
            placed.extend(own.map(|row| (leaves.positions[row as usize], rows_before + row)));
            rows_before += leaves.positions.len() as u32;
            pages.push(leaves);
        }
        let order = by_position(placed, self.chunk.header().count as usize);

        let times: Vec<&[i64]> = pages.iter().map(|page| &page.times[..]).collect();
        let lengths = |column: usize| {
            let name = self.plan.lengths_name(column)?;
            Some(parts_of(&pages, all_names.iter().position(|own| *own == name)?))
        };
        let mut values = Vec::with_capacity(names.len());
        for (at, name) in names.iter().enumerate() {
            let own_order =
                value_order(self.plan, self.plan.leaf(name)?.1.count, &order, &lengths)?;
            values.push(gather_leaf(&parts_of(&pages, at), &own_order)?);
        }
        Some(Leaves { times: gather(&times, &order), values })
    }

    /// Splits ascending rows by their pages.
    fn by_page<'r>(&self, mut rows: &'r [u32]) -> Vec<(usize, &'r [u32])> {
        let mut pages = Vec::new();
        while let Some(first) = rows.first() {
            let page = self.index.page_of(*first as usize);
            let end = self.index.pages()[page].rows.end;
            let (own, later) = rows.split_at(rows.partition_point(|row| (*row as usize) < end));
            pages.push((page, own));
            rows = later;
        }
        pages
    }

    fn positions(&self, page: &pick::Block<'_>) -> Option<Vec<u32>> {
        let stored = page.times().ok()?;
        let valid = 0..i64::from(self.chunk.header().count);
        let are_valid = stored.iter().all(|position| valid.contains(position));
        are_valid.then(|| stored.iter().map(|position| *position as u32).collect())
    }

    fn source_times(&self) -> Option<&[i64]> {
        let part = &self.index.timeline;
        let times = self.times.get_or_init(|| {
            let data = self.read(part)?;
            pick::Block::open(&part.header, &data).and_then(|block| block.times()).ok()
        });
        times.as_deref()
    }

    fn timeline(&self) -> Option<&Timeline> {
        let part = &self.index.timeline;
        self.timeline
            .get_or_init(|| Timeline::of_part(&part.header, &self.read(part)?).ok())
            .as_ref()
    }

    fn read(&self, part: &Part) -> Option<Cow<'_, [u8]>> {
        match &self.access {
            Access::Pages { .. } => self.chunk.read_bytes(part.bytes.clone()).map(Cow::Owned),
            Access::Whole(data) => data.get(part.bytes.clone()).map(Cow::Borrowed),
        }
    }

    fn cached<T: Send + Sync + 'static>(
        &self,
        page: usize,
        number: u32,
        bytes: fn(&T) -> usize,
        decode: impl FnOnce() -> Option<T>,
    ) -> Option<Arc<T>> {
        let Access::Pages { cache, block } = &self.access else { return decode().map(Arc::new) };
        // The leaves of the whole block are cached under its number alone.
        let key = (((page as u64 + 1) << u32::BITS) | *block as u64, number);
        cache.lookup(key).or_else(|| {
            let value = Arc::new(decode()?);
            cache.insert(key, value.clone(), bytes(&value));
            Some(value)
        })
    }
}

fn vec_bytes<T>(values: &Vec<T>) -> usize {
    values.capacity() * size_of::<T>()
}

fn parts_of(pages: &[PageLeaves], leaf: usize) -> Vec<&Leaf> {
    pages.iter().map(|page| &*page.values[leaf]).collect()
}

/// Orders rows, each with its position before it, by those positions.
fn by_position(mut placed: Vec<(u32, u32)>, positions: usize) -> Vec<u32> {
    const FREE: u32 = u32::MAX;
    if placed.len() < positions / SORTED_FRACTION {
        placed.sort_unstable();
        return placed.into_iter().map(|(_, row)| row).collect();
    }
    let mut rows = vec![FREE; positions];
    for (position, row) in placed {
        rows[position as usize] = row;
    }
    rows.retain(|row| *row != FREE);
    rows
}
