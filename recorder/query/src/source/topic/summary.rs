//! Summaries of a topic's chunks, for SQL.

use std::cell::LazyCell;
use std::collections::HashMap;

use tidewire_idl::cdr::ColumnType;
use tidewire_store::{Chunk, InstanceReader, Stats};

use super::Topic;
use super::schema::{ColumnSource, Variants};
use crate::source::summary::MAX_EXACT_INTEGER;
use crate::source::{BlockSummary, ColumnSummary};

/// About the rows of an ordinary block.
const SLICE_ROWS: usize = 1024;

pub(super) struct Summaries<'a> {
    topic: &'a Topic,
    /// Indices into the topic's schema.
    columns: &'a [usize],
    series: HashMap<&'a str, u32>,
    variants: Variants,
}

impl<'a> Summaries<'a> {
    pub fn new(topic: &'a Topic, columns: &'a [usize]) -> Self {
        let series = topic.points.iter().map(String::as_str).zip(0..).collect();
        Self { topic, columns, series, variants: Variants::default() }
    }

    /// The index of a chunk's point among those of the topic.
    pub fn series(&self, chunk: &Chunk) -> u32 {
        self.series.get(&**chunk.point()).copied().unwrap_or(u32::MAX)
    }

    /// Summaries of consecutive slices of a large chunk, if only the time is asked for. Unlike [`Self::of`], this decodes the times.
    pub fn of_slices(&self, chunk: &Chunk) -> Option<Vec<BlockSummary>> {
        let [column] = self.columns else { return None };
        if !chunk.is_by_instance() || self.topic.layout.source(*column) != ColumnSource::Time {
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

    /// `None` if some of its samples are no rows of the scan.
    pub fn of(&mut self, chunk: &Chunk) -> Option<BlockSummary> {
        self.of_rows(chunk, chunk.header().count, &|name| chunk.stat(name))
    }

    /// As [`Self::of`], for each page of a chunk by instance. Their first and last times are those of the chunk.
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
        let (header, layout) = (chunk.header(), &self.topic.layout);
        if !chunk.is_whole() || header.alive != header.count || header.count == 0 {
            return None;
        }
        let first = header.min_time;
        let last = header.max_time;
        let rows = u64::from(count);
        let has_present_type = self.variants.of(layout, chunk.topic()).is_none();
        let decodes = LazyCell::new(|| chunk.decodes());
        let without_nulls = ColumnSummary { count: rows, ..ColumnSummary::default() };
        let column = |at: &usize| match layout.source(*at) {
            ColumnSource::Time if count == header.count => {
                Some(ColumnSummary::of_times(rows, first, last))
            }
            ColumnSource::Value(value) if has_present_type => {
                // Columns after those of the present type are NULL here, whatever their name.
                let own = layout.own.as_ref()?.columns().get(value)?;
                // A type whose blocks decode from their columns has no optional member.
                let column = &layout.values[value];
                if column.ty != own.ty || column.is_decimal() || !*decodes {
                    return None;
                }
                let stats = stat(&own.name).filter(|stats| stats.count == count);
                match (own.ty, stats) {
                    (ColumnType::F32 | ColumnType::F64, Some(stats)) => {
                        Some(ColumnSummary::of_floats(rows, stats.min, stats.max, stats.sum))
                    }
                    (ColumnType::I64 | ColumnType::U64, Some(stats))
                        if stats.min.abs().max(stats.max.abs()) < MAX_EXACT_INTEGER =>
                    {
                        Some(ColumnSummary::of_integers(
                            rows,
                            stats.min as i128,
                            stats.max as i128,
                            stats.sum,
                        ))
                    }
                    _ => Some(without_nulls),
                }
            }
            ColumnSource::List(value) if has_present_type => layout
                .own
                .as_ref()?
                .columns()
                .get(value)
                .filter(|_| *decodes)
                .map(|_| without_nulls),
            _ => None,
        };
        let columns = self.columns.iter().map(column).collect();
        Some(BlockSummary { series: self.series(chunk), first, last, rows, columns })
    }
}
