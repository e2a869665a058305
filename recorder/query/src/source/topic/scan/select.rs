//! Selects the rows that a scan has to read of a topic's blocks, or *chunks*.
//!
//! Any chunk can be ruled out by its statistics. One that is ordered by instance also has an index
//! of its keys, and *pages* with statistics of their own. Of such a chunk only some rows are
//! picked: those that may pass the filters, or those that can be the first or last of their
//! instance.

use std::rc::Rc;
use std::sync::Arc;

use tidewire_store::{Chunk, InstanceIndex, InstanceReader};

use super::ends::{End, InstanceSearch};
use super::key_filter::{KeyFilter, KeyMatcher};
use crate::source::topic::batch::TopicBatchBuilder;
use crate::source::topic::context::TopicContext;
use crate::source::{ValueBound, WantedEnds};

/// Picking more than one in this many rows of a block takes longer than filtering all of them.
const MIN_ROWS_PER_PICK: usize = 4;

/// All row numbers are those of [`InstanceIndex`], and ascend.
pub(super) struct RowSelector<'a> {
    topic: &'a TopicContext,
    matcher: Option<KeyMatcher<'a>>,
    bounds: &'a [ValueBound],
}

impl<'a> RowSelector<'a> {
    pub fn new(
        topic: &'a TopicContext,
        filter: Option<&'a KeyFilter>,
        bounds: &'a [ValueBound],
    ) -> Self {
        let matcher = filter.and_then(|filter| KeyMatcher::new(&topic.layout, filter));
        Self { topic, matcher, bounds }
    }

    /// Whether the scan has filters that may rule out instances.
    pub fn has_filters(&self) -> bool {
        self.matcher.is_some() || !self.bounds.is_empty()
    }

    /// Whether a row of a chunk may pass, by its statistics.
    pub fn chunk_may_hold(&self, chunk: &Chunk) -> bool {
        self.bounds.iter().all(|bound| {
            chunk.stat(&bound.column).is_none_or(|stats| bound.may_hold(stats.min, stats.max))
        })
    }

    /// Whether a row of a page may pass, by its statistics.
    pub fn page_may_hold(&self, reader: &InstanceReader<'_>, page: usize) -> bool {
        self.bounds.iter().all(|bound| {
            reader
                .page_stat(page, &bound.column)
                .is_none_or(|stats| bound.may_hold(stats.min, stats.max))
        })
    }

    /// The rows that may pass the filters. `None` if the whole block is to be read.
    pub fn filtered_rows(&mut self, reader: &InstanceReader<'_>) -> Option<Vec<u32>> {
        if !self.has_filters() {
            return None;
        }
        let index = reader.index();
        let ranges: Vec<_> = match self.matching_instances(index) {
            Some(instances) => {
                instances.iter().map(|instance| index.rows_of(*instance as usize)).collect()
            }
            None => {
                let pages =
                    (0..index.pages().len()).filter(|page| self.page_may_hold(reader, *page));
                pages.map(|page| index.pages()[page].rows.clone()).collect()
            }
        };

        let picked: usize = ranges.iter().map(ExactSizeIterator::len).sum();
        let row_count = index.pages().last()?.rows.end;
        if picked > row_count / MIN_ROWS_PER_PICK {
            return None;
        }
        Some(ranges.into_iter().flatten().map(|row| row as u32).collect())
    }

    /// For each chunk, the rows that can be at a wanted end of their instance. `None` where they
    /// are not known.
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

    /// For each chunk, the rows that can be among the `count` rows at one end of their instance.
    fn rows_at(&mut self, end: End, count: u64, chunks: &[Chunk]) -> Vec<Option<Vec<u32>>> {
        let mut rows = vec![None; chunks.len()];
        let Some(key_names) = self.key_names() else { return rows };
        let mut numbered: Vec<(usize, &Chunk)> =
            chunks.iter().enumerate().filter(|(_, chunk)| chunk.is_by_instance()).collect();
        end.sort(&mut numbered);

        for same_point in numbered.chunk_by(|(_, one), (_, other)| one.point() == other.point()) {
            let mut search = InstanceSearch::new(end, count);
            for &(position, chunk) in same_point {
                let Some(reader) = self.topic.snapshot.by_instance(chunk) else { continue };
                // An index that lacks a key member takes several instances for one.
                if reader.index().key_leaves(&key_names).is_some() {
                    rows[position] = self.search_chunk(&mut search, chunk, &reader);
                }
            }
        }
        rows
    }

    fn search_chunk(
        &mut self,
        search: &mut InstanceSearch,
        chunk: &Chunk,
        reader: &InstanceReader<'_>,
    ) -> Option<Vec<u32>> {
        let index = reader.index();
        if search.can_skip(chunk, index) {
            return Some(Vec::new());
        }
        let instances = self.matching_instances(index);
        let instances = instances.unwrap_or_else(|| (0..index.instance_count() as u32).collect());
        search.rows(chunk, reader, &instances)
    }

    /// The instances that pass the filter on keys. `None` if there is no such filter, or it fails.
    fn matching_instances(&mut self, index: &Arc<InstanceIndex>) -> Option<Rc<[u32]>> {
        self.matcher.as_mut()?.instances(index)
    }

    /// The stored names of the topic's key columns. `None` if it has none, as after a change of its
    /// type.
    fn key_names(&self) -> Option<Vec<&'a str>> {
        let layout = &self.topic.layout;
        let names =
            TopicBatchBuilder::new(layout, &layout.key_columns()).flat_leaf_names(layout)?;
        (!names.is_empty()).then_some(names)
    }
}

fn union(mut rows: Vec<u32>, more: Vec<u32>) -> Vec<u32> {
    rows.extend(more);
    rows.sort_unstable();
    rows.dedup();
    rows
}
