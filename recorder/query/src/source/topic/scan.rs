//! Plans the SQL scan of a topic. The module `reader` then reads each of its partitions.
//!
//! The scan's *series* are the topic's collection points. A *chunk* is a block of samples of one
//! point. A chunk *by instance* is a large one whose samples are ordered by key, in *pages*, so
//! that single instances can be read (`docs/decisions/0036-blocks-by-instance.md`).

mod by_instance;
mod ends;
mod key_filter;
mod reader;
mod select;

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, StringArray};
use datafusion::catalog::Session;
use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use tidewire_store::{Chunk, Chunks, StoreError};

use super::context::TopicContext;
use super::summary::ChunkSummarizer;
use crate::source::{
    BatchScan, BatchSink, BlockSummary, ColumnRole, Extent, IndexFilter, Partition, ScanRequest,
    ValueBound, depends_only_on, matching_rows,
};
use key_filter::KeyFilter;
use reader::{TopicPartitionReader, external};
use select::RowSelector;

/// Applies filters on time and point exactly, and skips blocks by their statistics and instances by
/// their keys.
pub(super) struct TopicScan {
    topic: Arc<TopicContext>,
    filter: IndexFilter,
    bounds: Vec<ValueBound>,
    key_filter: Option<KeyFilter>,
    /// Indices into the topic's points.
    series: Vec<u32>,
    limit: Option<usize>,
}

impl TopicScan {
    pub(super) fn new(
        topic: Arc<TopicContext>,
        session: &dyn Session,
        request: &ScanRequest,
    ) -> Self {
        let mut filter = IndexFilter::all_exact(&request.filters);
        let mut bounds = Vec::new();
        // Bounds are floats, to which a decimal may have been rounded either way.
        let is_decimal = |name: &str| {
            topic
                .layout
                .schema
                .field_with_name(name)
                .is_ok_and(|field| field.data_type().is_decimal())
        };
        for expr in request.filters.iter().filter(|expr| IndexFilter::exact(expr).is_none()) {
            bounds.extend(
                ValueBound::of(expr).into_iter().filter(|bound| !is_decimal(&bound.column)),
            );
            if let Some(points) = matching_points(&topic, session, expr) {
                filter = filter.and(IndexFilter::of_points(points));
            }
        }

        let series = series_numbers(&topic, &filter);
        let key_filter = KeyFilter::new(&topic.layout, session, &request.filters);
        Self { topic, filter, bounds, key_filter, series, limit: request.limit }
    }

    /// The chunks of some series, in storage order.
    fn chunks(&self, series: &[u32], times: &RangeInclusive<i64>) -> Result<Chunks, StoreError> {
        // A damaged file may have points that the topic does not list. To report it, a read of all
        // series does not name them one by one.
        let points = if series.len() == self.series.len() {
            self.filter.points.clone()
        } else {
            Some(series.iter().map(|series| self.topic.points[*series as usize].clone()).collect())
        };
        self.topic.chunks(points, times)
    }

    /// The chunks that can be listed. Reading reports the others.
    fn intact_chunks(
        &self,
        series: &[u32],
        times: &RangeInclusive<i64>,
    ) -> impl Iterator<Item = Chunk> + use<> {
        self.chunks(series, times).into_iter().flatten().flatten()
    }

    /// Summarises a chunk by instance in parts: in slices of time if only the time is read and the
    /// chunk `is_outermost`, or in pages if values are read.
    fn part_summaries(
        &self,
        summarizer: &mut ChunkSummarizer<'_>,
        chunk: &Chunk,
        columns: &[usize],
        is_outermost: bool,
    ) -> Option<Vec<BlockSummary>> {
        // Without slices, the newest ten rows would be sorted out of a whole block by instance.
        if is_outermost && let Some(slices) = summarizer.of_slices(chunk) {
            return Some(slices);
        }
        if columns.iter().all(|column| self.topic.layout.role(*column) == ColumnRole::Time) {
            return None;
        }
        summarizer.of_pages(chunk, &self.topic.snapshot.by_instance(chunk)?)
    }
}

pub(super) fn is_on_point(filter: &Expr) -> bool {
    depends_only_on(filter, |column| column == "point")
}

/// The collection points that pass a filter, if it depends on `point` alone.
fn matching_points(
    topic: &TopicContext,
    session: &dyn Session,
    filter: &Expr,
) -> Option<Vec<String>> {
    if !is_on_point(filter) {
        return None;
    }
    let points = |_: &str| Arc::new(StringArray::from_iter_values(&topic.points)) as ArrayRef;
    // The plan applies this filter again, and reports an error if a row causes one.
    let rows = matching_rows(session, filter, points).ok()?;
    Some(rows.into_iter().map(|row| topic.points[row].clone()).collect())
}

/// The indices of the collection points that a filter allows.
fn series_numbers(topic: &TopicContext, filter: &IndexFilter) -> Vec<u32> {
    let numbers = 0..topic.points.len() as u32;
    let Some(allowed) = &filter.points else { return numbers.collect() };
    let allowed: HashSet<&String> = allowed.iter().collect();
    numbers.filter(|number| allowed.contains(&topic.points[*number as usize])).collect()
}

impl BatchScan for TopicScan {
    fn name(&self) -> &'static str {
        "TopicScan"
    }

    fn explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.filter.explain(&self.bounds, f)?;
        if let Some(filter) = &self.key_filter {
            write!(f, " keys=[{filter}]")?;
        }
        Ok(())
    }

    fn series(&self) -> &[u32] {
        &self.series
    }

    fn tag(&self, _: usize, series: &[u32]) -> ArrayRef {
        let points = series
            .iter()
            .map(|series| self.topic.points.get(*series as usize).map_or("", |point| point));
        Arc::new(StringArray::from_iter_values(points))
    }

    fn times(&self) -> (i64, i64) {
        self.filter.times().into_inner()
    }

    fn extent(&self) -> Option<Extent> {
        let skips_rows = !self.bounds.is_empty() || self.key_filter.is_some();
        (self.filter.is_everything() && !skips_rows).then_some(self.topic.extent)
    }

    fn estimate(&self) -> Vec<(i64, i64, u64)> {
        let chunks = self.intact_chunks(&self.series, &self.filter.times());
        let size = |chunk: Chunk| {
            let header = chunk.header();
            (header.min_time, header.max_time, header.alive.into())
        };
        chunks.map(size).collect()
    }

    /// Late samples are in chunks of their own, which overlap earlier ones.
    fn can_order(&self) -> bool {
        let mut ends = HashMap::new();
        self.intact_chunks(&self.series, &self.filter.times()).all(|chunk| {
            let previous_end = ends.insert(chunk.point().clone(), chunk.header().max_time);
            previous_end.is_none_or(|previous_end| previous_end <= chunk.header().min_time)
        })
    }

    /// Only chunks by instance can leave rows out, so most rows must be in such chunks.
    fn finds_instance_ends(&self) -> bool {
        let mut all_rows = 0;
        let mut rows_by_instance = 0;
        for chunk in self.intact_chunks(&self.series, &self.filter.times()) {
            let rows = u64::from(chunk.header().alive);
            all_rows += rows;
            rows_by_instance += if chunk.is_by_instance() { rows } else { 0 };
        }
        rows_by_instance * 2 > all_rows
    }

    fn summaries(
        &self,
        partition: &Partition,
        columns: &[usize],
        visit: &mut dyn FnMut(&BlockSummary) -> bool,
    ) {
        let mut summarizer = ChunkSummarizer::new(&self.topic, columns);
        let chunks: Vec<Chunk> = self.intact_chunks(&partition.series, &partition.times).collect();
        let first = chunks.iter().map(|chunk| chunk.header().min_time).min();
        let last = chunks.iter().map(|chunk| chunk.header().max_time).max();
        for chunk in &chunks {
            let header = chunk.header();
            let is_outermost = Some(header.min_time) == first || Some(header.max_time) == last;
            let parts = self.part_summaries(&mut summarizer, chunk, columns, is_outermost);
            let wants_more = match parts {
                Some(parts) => parts.iter().all(&mut *visit),
                None => summarizer.of(chunk).is_none_or(|block| visit(&block)),
            };
            if !wants_more {
                return;
            }
        }
    }

    fn read(
        &self,
        partition: &Partition,
        columns: &[usize],
        sink: &mut dyn BatchSink,
    ) -> Result<()> {
        let selector = RowSelector::new(&self.topic, self.key_filter.as_ref(), &self.bounds);
        let mut reader = TopicPartitionReader::new(
            &self.topic,
            selector,
            columns,
            partition.is_ordered,
            self.limit,
            sink,
        );

        // The store lists chunks in storage order, so an ordered read asks for each series alone.
        let scans: Vec<&[u32]> = if partition.is_ordered {
            partition.series.chunks(1).collect()
        } else {
            vec![&partition.series]
        };
        for series in scans {
            let chunks = self.chunks(series, &partition.times).map_err(external)?;
            if !reader.read(chunks)? {
                break;
            }
        }
        reader.finish()
    }
}
