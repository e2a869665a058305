//! Reads a topic by series, for InfluxQL and the rollup builder.
//!
//! The collection point and the key members are tags, and the other members are fields. A block has
//! the samples of one point, and so may mix many series. [`Table::prepare`] finds the series by
//! reading the keys. A scan then makes a [`MergePass`] over the blocks of a point, and keeps the
//! rows of the point's other series in a [`Prefetch`] until they are requested.

mod chunk;
mod float;
mod keys;
mod merge;
mod prefetch;
mod summaries;

use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use tidewire_idl::InstanceState;
use tidewire_idl::cdr::ColumnType;
use tidewire_influxql::{Field, FieldType, Scan, SourceError, Table, Take, TakePiece};
use tidewire_store::Chunk as Block;

use super::context::TopicContext;
use super::schema::{TopicColumn, TopicSchema};
use crate::source::table::{IsInOneWindow, rows_only};
use chunk::emit;
use keys::KeyDecoder;
use merge::MergePass;
use prefetch::Prefetch;

pub(super) struct TopicSeries {
    topic: Arc<TopicContext>,
    /// The memory for prefetched rows, in bytes.
    memory: usize,
    columns: SeriesColumns,
    /// The series in the prepared time range, ascending. A series' number is its index here.
    series: OnceLock<Vec<SeriesKey>>,
    prefetch: Mutex<Prefetch>,
}

/// Series are ordered by point first, so that those which share blocks are neighbours.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct SeriesKey {
    point: String,
    tags: Vec<String>,
}

/// A topic's tags and fields, each ascending by name, and their columns in its SQL schema.
struct SeriesColumns {
    tags: Vec<String>,
    tag_columns: Vec<usize>,
    fields: Vec<Field>,
    field_columns: Vec<usize>,
}

impl SeriesColumns {
    fn new(layout: &TopicSchema) -> Self {
        let mut tags = Vec::new();
        let mut fields = Vec::new();
        for (column, field) in layout.schema.fields().iter().enumerate() {
            if layout.identifies_series(column) {
                tags.push((field.name().clone(), column));
            } else if let Some(kind) = field_type(layout, column) {
                fields.push((Field::new(field.name(), kind), column));
            }
        }
        tags.sort_unstable();
        fields.sort_unstable_by(|(a, _), (b, _)| a.name.cmp(&b.name));

        let (tags, tag_columns) = tags.into_iter().unzip();
        let (fields, field_columns) = fields.into_iter().unzip();
        Self { tags, tag_columns, fields, field_columns }
    }
}

/// The type of a column as an InfluxQL field, if it can be one.
fn field_type(layout: &TopicSchema, column: usize) -> Option<FieldType> {
    match layout.source(column) {
        TopicColumn::Size => Some(FieldType::Integer),
        TopicColumn::Value(value) => match layout.values[value].ty {
            ColumnType::Bool => Some(FieldType::Boolean),
            ColumnType::I64 => Some(FieldType::Integer),
            ColumnType::U64 => Some(FieldType::Unsigned),
            ColumnType::F32 | ColumnType::F64 => Some(FieldType::Float),
            ColumnType::Text | ColumnType::Json => Some(FieldType::String),
            // InfluxQL has no type for bytes.
            ColumnType::Bytes => None,
        },
        _ => None,
    }
}

pub(crate) fn tags_and_fields(layout: &TopicSchema) -> (Vec<String>, Vec<Field>) {
    let SeriesColumns { tags, fields, .. } = SeriesColumns::new(layout);
    (tags, fields)
}

impl TopicSeries {
    pub(super) fn new(topic: Arc<TopicContext>, memory: usize) -> Self {
        let columns = SeriesColumns::new(&topic.layout);
        Self { topic, memory, columns, series: OnceLock::new(), prefetch: Mutex::default() }
    }

    /// Whether a collection point is one series.
    fn has_only_point_key(&self) -> bool {
        self.columns.tags.len() == 1
    }

    fn series_keys(&self) -> &[SeriesKey] {
        self.series.get().map(Vec::as_slice).unwrap_or_default()
    }

    /// The blocks of a point in a time range, including the journal's. Without a point it only
    /// reports damage.
    fn blocks(
        &self,
        point: Option<&str>,
        times: &RangeInclusive<i64>,
    ) -> Result<Vec<Block>, SourceError> {
        let points = point.into_iter().map(str::to_owned).collect();
        let diagnostics = &self.topic.snapshot.diagnostics;
        let blocks =
            self.topic.chunks(Some(points), times)?.map(|block| diagnostics.skip_damaged(block));
        Ok(blocks.filter_map(Result::transpose).collect::<Result<_, _>>()?)
    }

    /// Finds the series of a time range. The index has the points, but other keys must be read.
    fn find_series(&self, times: &RangeInclusive<i64>) -> Result<Vec<SeriesKey>, SourceError> {
        // An unreadable file may have samples of any point.
        self.blocks(None, times)?;

        let mut found = HashSet::new();
        for point in &self.topic.points {
            if self.has_only_point_key() {
                found.insert(SeriesKey { point: point.clone(), tags: vec![point.clone()] });
            } else {
                self.find_series_of_point(point, times, &mut found)?;
            }
        }

        let mut found: Vec<SeriesKey> = found.into_iter().collect();
        found.sort_unstable();
        Ok(found)
    }

    fn find_series_of_point(
        &self,
        point: &str,
        times: &RangeInclusive<i64>,
        found: &mut HashSet<SeriesKey>,
    ) -> Result<(), SourceError> {
        let snapshot = &self.topic.snapshot;
        let mut keys = self.key_decoder();
        let key_names = keys.leaf_names();
        // The decoder calls this for each new instance. The series have no numbers yet.
        let mut add_series = |tags| {
            found.insert(SeriesKey { point: point.to_owned(), tags });
            Some(0)
        };

        for block in self.blocks(Some(point), times)? {
            // Where possible, only the stored columns of the keys are read.
            if let Some(names) = &key_names
                && keys.is_present_type(block.topic())
                && let Some(leaves) = snapshot.leaves(&block, names, usize::MAX)
            {
                keys.series_of_rows(point, &leaves.times, &leaves.values, &mut add_series);
                continue;
            }
            let samples = snapshot.diagnostics.skip_damaged(block.samples())?;
            for sample in samples.iter().flatten() {
                if sample.info.state == InstanceState::Alive {
                    keys.series_of_sample(sample, block.topic(), &mut add_series);
                }
            }
        }
        self.topic.undecodable.fetch_add(keys.undecodable(), Ordering::Relaxed);
        Ok(())
    }

    fn key_decoder(&self) -> KeyDecoder<'_> {
        KeyDecoder::new(&self.topic, &self.columns.tag_columns)
    }

    /// Reads the series of a scan. Summaries may replace rows if `is_in_one_window` is given.
    fn read(
        &self,
        scan: &Scan<'_>,
        is_in_one_window: Option<&IsInOneWindow<'_>>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        for (position, &series) in scan.series.iter().enumerate() {
            if self.has_only_point_key() {
                MergePass::new(self, scan, vec![series], 0)?.run(is_in_one_window, take)?;
                continue;
            }

            // The lock is released here, before any rows are passed on.
            let prefetched = self.prefetch().take(scan, series);
            if let Some(batches) = prefetched {
                // `Break` ends only this series.
                let _ = batches.iter().try_for_each(|rows| emit(series, rows, take));
                continue;
            }

            let (wanted, memory) = self.plan_pass(series, &scan.series[position + 1..]);
            let others = MergePass::new(self, scan, wanted, memory)?.run(is_in_one_window, take)?;
            let mut prefetch = self.prefetch();
            for (series, rows) in others {
                prefetch.put(series, rows);
            }
        }
        Ok(())
    }

    fn prefetch(&self) -> MutexGuard<'_, Prefetch> {
        // The buffer is consistent whenever the lock is free.
        self.prefetch.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The series to read in one pass with this one, and their memory limit: the next ones of its
    /// point that the scan wants, else some that later scans may want.
    fn plan_pass(&self, series: usize, next: &[usize]) -> (Vec<usize>, usize) {
        let keys = self.series_keys();
        let prefetch = self.prefetch();
        let can_join =
            |other: &usize| keys[*other].point == keys[series].point && !prefetch.has(*other);
        let mut wanted = vec![series];
        wanted.extend(next.iter().copied().filter(can_join));
        if wanted.len() == 1 && prefetch.pays_off() {
            wanted.extend((series + 1..keys.len()).filter(can_join));
        }
        (wanted, self.memory.saturating_sub(prefetch.bytes()))
    }
}

impl Table for TopicSeries {
    fn tags(&self) -> &[String] {
        &self.columns.tags
    }

    fn fields(&self) -> &[Field] {
        &self.columns.fields
    }

    fn prepare(&self, times: &RangeInclusive<i64>) -> Result<(), SourceError> {
        if self.series.get().is_none() {
            let found = self.find_series(times)?;
            self.series.get_or_init(|| found);
        }
        Ok(())
    }

    fn series(&self) -> usize {
        self.series_keys().len()
    }

    fn tag(&self, series: usize, tag: usize) -> &str {
        &self.series_keys()[series].tags[tag]
    }

    fn scan(&self, scan: &Scan<'_>, take: &mut Take<'_>) -> Result<(), SourceError> {
        self.read(scan, None, &mut rows_only(take))
    }

    fn scan_summed(
        &self,
        scan: &Scan<'_>,
        is_in_one_window: &IsInOneWindow<'_>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        // Statistics are of a block, which may hold several series of a point.
        self.read(scan, self.has_only_point_key().then_some(is_in_one_window), take)
    }
}
