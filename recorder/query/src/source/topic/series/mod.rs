//! Reads a topic by series: `point` and the key members are tags.

mod chunk;
mod keys;
mod merge;
mod prefetch;
mod summaries;

use std::collections::HashSet;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use tidewire_idl::InstanceState;
use tidewire_idl::cdr::ColumnType;
use tidewire_influxql::{Field, FieldType, Piece, SourceError, Table, Take, TakePiece};
use tidewire_store::{Chunk as Block, Scan};

use super::Topic;
use super::schema::{ColumnSource, TopicSchema};
use crate::source::table::Together;
use chunk::emit;
use keys::Keys;
use merge::MergePass;
use prefetch::Prefetch;

pub(super) struct TopicSeries {
    topic: Arc<Topic>,
    /// The memory for prefetched rows, in bytes.
    memory: usize,
    /// Ascending, `point` among them.
    tags: Vec<String>,
    /// Columns of the tags.
    keys: Vec<usize>,
    fields: Vec<Field>,
    /// Columns of the fields.
    columns: Vec<usize>,
    series: OnceLock<Vec<Series>>,
    prefetch: Mutex<Prefetch>,
}

/// In the order of points, then of tags.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Series {
    point: String,
    tags: Vec<String>,
}

/// Tags or fields, ascending by name, each with its column.
type Columns<T> = Vec<(T, usize)>;

fn columns(layout: &TopicSchema) -> (Columns<String>, Columns<Field>) {
    let values = &layout.values;
    let (mut tags, mut fields) = (Vec::new(), Vec::new());
    for (at, (column, source)) in layout.schema.fields().iter().zip(&layout.sources).enumerate() {
        let kind = match source {
            ColumnSource::Point => None,
            ColumnSource::Size => Some(FieldType::Integer),
            ColumnSource::Value(value) if values[*value].key => None,
            ColumnSource::Value(value) => Some(match values[*value].ty {
                ColumnType::Bool => FieldType::Boolean,
                ColumnType::I64 => FieldType::Integer,
                ColumnType::U64 => FieldType::Unsigned,
                ColumnType::F32 | ColumnType::F64 => FieldType::Float,
                ColumnType::Text | ColumnType::Json => FieldType::String,
                // InfluxQL has no type for them.
                ColumnType::Bytes => continue,
            }),
            _ => continue,
        };
        match kind {
            Some(kind) => fields.push((Field::new(column.name(), kind), at)),
            None => tags.push((column.name().clone(), at)),
        }
    }
    tags.sort_unstable();
    fields.sort_unstable_by(|(a, _), (b, _)| a.name.cmp(&b.name));
    (tags, fields)
}

pub(crate) fn tags_and_fields(layout: &TopicSchema) -> (Vec<String>, Vec<Field>) {
    let (tags, fields) = columns(layout);
    (tags.into_iter().map(|it| it.0).collect(), fields.into_iter().map(|it| it.0).collect())
}

impl TopicSeries {
    pub(super) fn new(topic: Arc<Topic>, memory: usize) -> Self {
        let (tags, fields) = columns(&topic.layout);
        let (tags, keys) = tags.into_iter().unzip();
        let (fields, columns) = fields.into_iter().unzip();
        Self {
            topic,
            memory,
            tags,
            keys,
            fields,
            columns,
            series: OnceLock::new(),
            prefetch: Mutex::default(),
        }
    }

    /// Whether a collection point is one series.
    fn has_only_point_key(&self) -> bool {
        self.keys.len() == 1
    }

    fn all(&self) -> &[Series] {
        self.series.get().map(Vec::as_slice).unwrap_or_default()
    }

    /// The blocks of a point in a time range, including the journal's. Without a point it only reports damage.
    fn blocks(
        &self,
        point: Option<&str>,
        times: &RangeInclusive<i64>,
    ) -> Result<Vec<Block>, SourceError> {
        let scan = Scan {
            topic: self.topic.layout.topic.clone(),
            start: Some(*times.start()),
            // The store's end is exclusive; nothing comes after the last ns of an i64.
            end: times.end().checked_add(1),
            points: Some(point.into_iter().map(str::to_owned).collect()),
        };
        let diagnostics = &self.topic.snapshot.diagnostics;
        let blocks = self.topic.snapshot.scan(&scan)?.map(|block| diagnostics.skip_damaged(block));
        Ok(blocks.filter_map(Result::transpose).collect::<Result<_, _>>()?)
    }

    /// The index has the points. Other keys must be read from the samples.
    fn find(&self, times: &RangeInclusive<i64>) -> Result<Vec<Series>, SourceError> {
        // An unreadable file may have samples of any point.
        self.blocks(None, times)?;
        let mut found = HashSet::new();
        for point in &self.topic.points {
            if self.has_only_point_key() {
                found.insert(Series { point: point.clone(), tags: vec![point.clone()] });
                continue;
            }
            let mut keys = Keys::new(self);
            let leaves = keys.leaves();
            for block in self.blocks(Some(point), times)? {
                let own = leaves.as_ref().filter(|_| keys.is_present_type(block.topic()));
                let own =
                    own.and_then(|names| self.topic.snapshot.leaves(&block, names, usize::MAX));
                if let Some(own) = own {
                    keys.numbers(point, &own.times, &own.values, &mut |tags| {
                        found.insert(Series { point: point.clone(), tags });
                        Some(0)
                    });
                    continue;
                }
                let samples = self.topic.snapshot.diagnostics.skip_damaged(block.samples())?;
                for sample in samples.iter().flatten() {
                    if sample.info.state == InstanceState::Alive {
                        keys.number(sample, block.topic(), &mut |tags| {
                            found.insert(Series { point: point.clone(), tags });
                            Some(0)
                        });
                    }
                }
            }
            self.topic.undecodable.fetch_add(keys.undecodable(), Ordering::Relaxed);
        }
        let mut found: Vec<Series> = found.into_iter().collect();
        found.sort_unstable();
        Ok(found)
    }

    fn read(
        &self,
        scan: &tidewire_influxql::Scan<'_>,
        together: Option<&Together<'_>>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        for (at, &series) in scan.series.iter().enumerate() {
            if self.has_only_point_key() {
                MergePass::new(self, scan, vec![series], 0)?.run(together, take)?;
                continue;
            }
            let known = self.prefetch().take(scan, series);
            if let Some(batches) = known {
                let _ = batches.iter().try_for_each(|rows| emit(series, rows, take));
                continue;
            }
            let (wanted, memory) = self.with(series, &scan.series[at + 1..]);
            let others = MergePass::new(self, scan, wanted, memory)?.run(together, take)?;
            let mut prefetch = self.prefetch();
            others.into_iter().for_each(|(series, rows)| prefetch.put(series, rows));
        }
        Ok(())
    }

    fn prefetch(&self) -> MutexGuard<'_, Prefetch> {
        // The buffer is consistent whenever the lock is free.
        self.prefetch.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The series to read in one pass with this one, and their memory limit: the next ones of its point that the scan wants, else some
    /// that later scans may want.
    fn with(&self, series: usize, next: &[usize]) -> (Vec<usize>, usize) {
        let all = self.all();
        let prefetch = self.prefetch();
        let fits = |other: &usize| all[*other].point == all[series].point && !prefetch.has(*other);
        let mut wanted = vec![series];
        wanted.extend(next.iter().copied().filter(fits));
        if wanted.len() == 1 && prefetch.pays_off() {
            wanted.extend((series + 1..all.len()).filter(fits));
        }
        (wanted, self.memory.saturating_sub(prefetch.bytes()))
    }
}

impl Table for TopicSeries {
    fn tags(&self) -> &[String] {
        &self.tags
    }

    fn fields(&self) -> &[Field] {
        &self.fields
    }

    fn prepare(&self, times: &RangeInclusive<i64>) -> Result<(), SourceError> {
        if self.series.get().is_none() {
            let found = self.find(times)?;
            self.series.get_or_init(|| found);
        }
        Ok(())
    }

    fn series(&self) -> usize {
        self.all().len()
    }

    fn tag(&self, series: usize, tag: usize) -> &str {
        &self.all()[series].tags[tag]
    }

    fn scan(
        &self,
        scan: &tidewire_influxql::Scan<'_>,
        take: &mut Take<'_>,
    ) -> Result<(), SourceError> {
        self.read(scan, None, &mut |series, piece| match piece {
            Piece::Rows(chunk) => take(series, chunk),
            Piece::Summaries(_) => ControlFlow::Break(()),
        })
    }

    fn scan_summed(
        &self,
        scan: &tidewire_influxql::Scan<'_>,
        together: &Together<'_>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        // Statistics are of a block, which may hold several series of a point.
        self.read(scan, Some(together).filter(|_| self.has_only_point_key()), take)
    }
}
