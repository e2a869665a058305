//! Summarises a topic's chunks from their stored statistics, so that SQL need not decode them.
//!
//! A *chunk* is a block of samples of one collection point. A chunk *by instance* is a large one
//! whose samples are ordered by key, in *pages* that have statistics of their own.

use std::cell::LazyCell;
use std::collections::HashMap;

use tidewire_idl::cdr::ColumnType;
use tidewire_store::{Chunk, InstanceReader, Stats};

use super::context::TopicContext;
use super::earlier_types::EarlierTypes;
use super::schema::TopicColumn;
use crate::source::summary::MAX_EXACT_INTEGER;
use crate::source::{BlockSummary, ColumnSummary};

/// A slice has about as many rows as an ordinary block.
const SLICE_ROWS: usize = 1024;

pub(super) struct ChunkSummarizer<'a> {
    topic: &'a TopicContext,
    /// The columns to summarise, as indices into the topic's scan schema.
    columns: &'a [usize],
    /// The series number of each collection point.
    series: HashMap<&'a str, u32>,
    earlier_types: EarlierTypes,
}

impl<'a> ChunkSummarizer<'a> {
    pub fn new(topic: &'a TopicContext, columns: &'a [usize]) -> Self {
        let series = topic.points.iter().map(String::as_str).zip(0..).collect();
        Self { topic, columns, series, earlier_types: EarlierTypes::default() }
    }

    /// The series number of a chunk's point, or `u32::MAX` if the topic does not list that point.
    pub fn series(&self, chunk: &Chunk) -> u32 {
        self.series.get(&**chunk.point()).copied().unwrap_or(u32::MAX)
    }

    /// Summaries of consecutive slices of a large chunk, if only the time is asked for. Unlike
    /// [`Self::of`], this decodes the times.
    pub fn of_slices(&self, chunk: &Chunk) -> Option<Vec<BlockSummary>> {
        let [column] = self.columns else { return None };
        if !chunk.is_by_instance() || self.topic.layout.source(*column) != TopicColumn::Time {
            return None;
        }
        let leaves = self.topic.snapshot.shared_leaves(chunk, &[], usize::MAX)?;
        let slices = leaves.times[leaves.rows].chunks(SLICE_ROWS).map(|times| {
            let rows = times.len() as u64;
            let first = times[0];
            let last = times[times.len() - 1];
            let columns = vec![Some(ColumnSummary::of_times(rows, first, last))];
            BlockSummary { series: self.series(chunk), first, last, rows, columns }
        });
        Some(slices.collect())
    }

    /// The summary of a whole chunk. `None` if some of its samples are no rows of the scan, because
    /// they are outside its time range or are no data samples.
    pub fn of(&mut self, chunk: &Chunk) -> Option<BlockSummary> {
        self.of_rows(chunk, chunk.header().count, &|name| chunk.stat(name))
    }

    /// The summary of each page of a chunk by instance, if [`Self::of`] has one for the chunk.
    /// Their first and last times are those of the chunk.
    pub fn of_pages(
        &mut self,
        chunk: &Chunk,
        reader: &InstanceReader<'_>,
    ) -> Option<Vec<BlockSummary>> {
        let mut summaries = Vec::new();
        for (number, page) in reader.index().pages().iter().enumerate() {
            let count = page.rows.len() as u32;
            summaries.push(self.of_rows(chunk, count, &|name| reader.page_stat(number, name))?);
        }
        Some(summaries)
    }

    /// The summary of `count` rows of a chunk, which have these statistics.
    fn of_rows(
        &mut self,
        chunk: &Chunk,
        count: u32,
        stat: &dyn Fn(&str) -> Option<Stats>,
    ) -> Option<BlockSummary> {
        let header = chunk.header();
        let layout = &self.topic.layout;
        if !chunk.is_whole() || header.alive != header.count || header.count == 0 {
            return None;
        }

        let first = header.min_time;
        let last = header.max_time;
        let rows = u64::from(count);
        let has_present_type = self.earlier_types.of(layout, chunk.topic()).is_none();
        let members = layout.decoder.as_ref().map(|decoder| decoder.columns()).unwrap_or_default();
        // This may read the block. A type whose blocks decode from their columns has no optional
        // member, so if it holds, no member is NULL.
        let all_samples_decode = LazyCell::new(|| chunk.decodes());
        let without_nulls = ColumnSummary { count: rows, ..ColumnSummary::default() };

        let summarise = |column: &usize| match layout.source(*column) {
            TopicColumn::Time if count == header.count => {
                Some(ColumnSummary::of_times(rows, first, last))
            }
            TopicColumn::Value(value) if has_present_type => {
                // Columns after those of the present type are NULL here, whatever their name.
                let member = members.get(value)?;
                let column = &layout.values[value];
                if column.ty != member.ty || column.is_decimal() || !*all_samples_decode {
                    return None;
                }
                let stats = stat(&member.name).filter(|stats| stats.count == count);
                let numbers = stats.and_then(|stats| number_summary(member.ty, &stats));
                Some(numbers.unwrap_or(without_nulls))
            }
            TopicColumn::List(value) if has_present_type && value < members.len() => {
                all_samples_decode.then_some(without_nulls)
            }
            _ => None,
        };
        let columns = self.columns.iter().map(summarise).collect();
        Some(BlockSummary { series: self.series(chunk), first, last, rows, columns })
    }
}

/// Converts the statistics of a numeric member. They are floats, so those of large integers are of
/// no use.
fn number_summary(ty: ColumnType, stats: &Stats) -> Option<ColumnSummary> {
    let Stats { count, min, max, sum, .. } = *stats;
    match ty {
        ColumnType::F32 | ColumnType::F64 => {
            Some(ColumnSummary::of_floats(count.into(), min, max, sum))
        }
        ColumnType::I64 | ColumnType::U64 if min.abs().max(max.abs()) < MAX_EXACT_INTEGER => {
            Some(ColumnSummary::of_integers(count.into(), min as i128, max as i128, sum))
        }
        _ => None,
    }
}
