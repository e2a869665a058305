//! Selects the rows to read of blocks that are ordered by instance.

use std::rc::Rc;
use std::sync::Arc;

use tidewire_store::{Chunk, InstanceIndex, InstanceReader};

use super::ends::{End, InstanceSearch};
use super::key_filter::{KeyFilter, KeyMatcher};
use crate::source::topic::Topic;
use crate::source::topic::batch::BatchBuilder;
use crate::source::{Bound, WantedEnds};

/// Picking more than this fraction of a block's rows takes longer than filtering all of them.
const MAX_PICKED_FRACTION: usize = 4;

/// All row numbers are those of [`InstanceIndex`], and ascend.
pub(super) struct RowSelector<'a> {
    topic: &'a Topic,
    matcher: Option<KeyMatcher<'a>>,
    bounds: &'a [Bound],
}

impl<'a> RowSelector<'a> {
    pub fn new(topic: &'a Topic, filter: Option<&'a KeyFilter>, bounds: &'a [Bound]) -> Self {
        let matcher = filter.and_then(|filter| KeyMatcher::new(&topic.layout, filter));
        Self { topic, matcher, bounds }
    }

    /// Whether the scan has filters that may rule out instances.
    pub fn has_filters(&self) -> bool {
        self.matcher.is_some() || !self.bounds.is_empty()
    }

    /// Whether a row of a page may pass, by its statistics.
    pub fn may_hold(&self, reader: &InstanceReader<'_>, page: usize) -> bool {
        self.bounds.iter().all(|bound| {
            reader.page_stat(page, &bound.column).is_none_or(|it| bound.may_hold(it.min, it.max))
        })
    }

    /// The rows that may pass the filters. `None` if the whole block is to be read.
    pub fn filtered_rows(&mut self, reader: &InstanceReader<'_>) -> Option<Vec<u32>> {
        if !self.has_filters() {
            return None;
        }
        let index = reader.index();
        let ranges: Vec<_> = match self.matching(index) {
            Some(instances) => instances.iter().map(|it| index.rows_of(*it as usize)).collect(),
            None => {
                let pages = (0..index.pages().len()).filter(|page| self.may_hold(reader, *page));
                pages.map(|page| index.pages()[page].rows.clone()).collect()
            }
        };
        let picked: usize = ranges.iter().map(ExactSizeIterator::len).sum();
        if picked > index.pages().last()?.rows.end / MAX_PICKED_FRACTION {
            return None;
        }
        Some(ranges.into_iter().flatten().map(|row| row as u32).collect())
    }

    /// For each chunk, the rows that can be at a wanted end of their instance. `None` where they are not known.
    pub fn end_rows(&mut self, chunks: &[Chunk], wanted: WantedEnds) -> Vec<Option<Vec<u32>>> {
        let first = wanted.first.then(|| self.rows_at(End::First, wanted.rows, chunks));
        let last = wanted.last.then(|| self.rows_at(End::Last, wanted.rows, chunks));
        match (first, last) {
            (Some(first), Some(last)) => first
                .into_iter()
                .zip(last)
                .map(|(first, last)| Some(union(first?, last?)))
                .collect(),
            (first, last) => first.or(last).unwrap_or_else(|| vec![None; chunks.len()]),
        }
    }

    fn rows_at(&mut self, end: End, count: u64, chunks: &[Chunk]) -> Vec<Option<Vec<u32>>> {
        let mut rows = vec![None; chunks.len()];
        let Some(key_names) = self.key_names() else { return rows };
        let mut numbered: Vec<(usize, &Chunk)> =
            chunks.iter().enumerate().filter(|(_, chunk)| chunk.is_by_instance()).collect();
        end.sort(&mut numbered);
        for same_point in numbered.chunk_by(|a, b| a.1.point() == b.1.point()) {
            let mut search = InstanceSearch::new(end, count);
            for &(at, chunk) in same_point {
                // An index that lacks a key member takes several instances for one.
                let reader = self.topic.snapshot.by_instance(chunk);
                let reader = reader.filter(|it| it.index().key_leaves(&key_names).is_some());
                rows[at] = reader.and_then(|reader| self.search(&mut search, chunk, &reader));
            }
        }
        rows
    }

    fn search(
        &mut self,
        search: &mut InstanceSearch,
        chunk: &Chunk,
        reader: &InstanceReader<'_>,
    ) -> Option<Vec<u32>> {
        let index = reader.index();
        if search.can_skip(chunk, index) {
            return Some(Vec::new());
        }
        let instances = self.matching(index);
        let instances = instances.unwrap_or_else(|| (0..index.instance_count() as u32).collect());
        search.rows(chunk, reader, &instances)
    }

    fn matching(&mut self, index: &Arc<InstanceIndex>) -> Option<Rc<[u32]>> {
        self.matcher.as_mut()?.instances(index)
    }

    /// The leaves of the topic's key columns. `None` if it has none, as after a change of its type.
    fn key_names(&self) -> Option<Vec<&'a str>> {
        let layout = &self.topic.layout;
        let names = BatchBuilder::of(layout, &layout.key_columns()).leaves(layout)?;
        (!names.is_empty()).then_some(names)
    }
}

fn union(mut rows: Vec<u32>, more: Vec<u32>) -> Vec<u32> {
    rows.extend(more);
    rows.sort_unstable();
    rows.dedup();
    rows
}
