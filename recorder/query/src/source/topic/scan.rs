//! Scans a topic into Arrow batches, chunk by chunk.

mod by_instance;
mod ends;
mod key_filter;
mod select;

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use datafusion::arrow::array::{ArrayRef, StringArray};
use datafusion::catalog::Session;
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::Expr;
use tidewire_idl::{InstanceState, Sample};
use tidewire_store::{Chunk, Chunks, Scan, SharedLeaves, StoreError};

use super::Topic;
use super::batch::{BatchBuilder, Selection};
use super::instances::{by_group, groups};
use super::schema::{Variant, Variants};
use super::summary::Summaries;
use crate::source::{
    BatchScan, BatchSink, BlockSummary, Bound, Extent, Filter, Partition, Role, Run, ScanRequest,
    depends_only_on, matching_rows,
};
use key_filter::KeyFilter;
use select::RowSelector;

/// A batch ends when its payloads exceed this size, so that large images do not fill memory.
pub(crate) const MAX_BATCH_BYTES: usize = 32 << 20;

/// Applies filters on time and point exactly, and skips blocks by their statistics and instances by their keys.
pub(super) struct TopicScan {
    topic: Arc<Topic>,
    filter: Filter,
    bounds: Vec<Bound>,
    key_filter: Option<KeyFilter>,
    /// Indices into the topic's points.
    series: Vec<u32>,
    limit: Option<usize>,
}

impl TopicScan {
    pub(super) fn new(topic: Arc<Topic>, session: &dyn Session, request: &ScanRequest) -> Self {
        let (mut filter, mut bounds) = (Filter::all_exact(&request.filters), Vec::new());
        // Bounds are floats, to which a decimal may have been rounded either way.
        let is_decimal = |name: &str| {
            topic.layout.schema.field_with_name(name).is_ok_and(|it| it.data_type().is_decimal())
        };
        for expr in request.filters.iter().filter(|expr| Filter::exact(expr).is_none()) {
            bounds.extend(Bound::of(expr).into_iter().filter(|bound| !is_decimal(&bound.column)));
            let points =
                |_: &str| Arc::new(StringArray::from_iter_values(&topic.points)) as ArrayRef;
            // The plan applies this filter again, and reports an error if a row causes one.
            if is_on_point(expr)
                && let Ok(rows) = matching_rows(session, expr, points)
            {
                let points = Some(rows.into_iter().map(|row| topic.points[row].clone()).collect());
                filter = filter.and(Filter { points, ..Filter::default() });
            }
        }
        let selected: Option<HashSet<&String>> =
            filter.points.as_ref().map(|it| it.iter().collect());
        let series = (0..).zip(&topic.points);
        let series =
            series.filter(|(_, point)| selected.as_ref().is_none_or(|all| all.contains(point)));
        let series = series.map(|(at, _)| at).collect();
        let key_filter = KeyFilter::new(&topic.layout, session, &request.filters);
        Self { topic, filter, bounds, key_filter, series, limit: request.limit }
    }

    /// The chunks of some series, in storage order.
    fn chunks(&self, series: &[u32], times: &RangeInclusive<i64>) -> Result<Chunks, StoreError> {
        // A damaged file may have points that the topic does not list.
        let points = match series.len() == self.series.len() {
            true => self.filter.points.clone(),
            false => {
                Some(series.iter().map(|at| self.topic.points[*at as usize].clone()).collect())
            }
        };
        // The store's end is exclusive; nothing comes after the last ns of an i64.
        let (start, end) = (Some(*times.start()), times.end().checked_add(1));
        self.topic.snapshot.scan(&Scan {
            topic: self.topic.layout.topic.clone(),
            start,
            end,
            points,
        })
    }

    /// The chunks that can be listed. Reading reports the others.
    fn intact_chunks(
        &self,
        series: &[u32],
        times: &RangeInclusive<i64>,
    ) -> impl Iterator<Item = Chunk> + use<> {
        self.chunks(series, times).into_iter().flatten().flatten()
    }
}

pub(super) fn is_on_point(filter: &Expr) -> bool {
    depends_only_on(filter, |column| column == "point")
}

impl BatchScan for TopicScan {
    fn name(&self) -> &'static str {
        "TopicScan"
    }

    fn explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.filter.explain(&self.bounds, f)?;
        self.key_filter.iter().try_for_each(|filter| write!(f, " keys=[{filter}]"))
    }

    fn series(&self) -> &[u32] {
        &self.series
    }

    fn tag(&self, _: usize, series: &[u32]) -> ArrayRef {
        let points =
            series.iter().map(|at| self.topic.points.get(*at as usize).map_or("", |it| it));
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
            let end = ends.insert(chunk.point().clone(), chunk.header().max_time);
            end.is_none_or(|end| end <= chunk.header().min_time)
        })
    }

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
        let mut summaries = Summaries::new(&self.topic, columns);
        let chunks: Vec<Chunk> = self.intact_chunks(&partition.series, &partition.times).collect();
        let first = chunks.iter().map(|chunk| chunk.header().min_time).min();
        let last = chunks.iter().map(|chunk| chunk.header().max_time).max();
        for chunk in &chunks {
            // Without slices, the newest ten rows would be sorted out of a whole block by instance.
            let header = chunk.header();
            let is_outermost = Some(header.min_time) == first || Some(header.max_time) == last;
            let slices = if is_outermost { summaries.of_slices(chunk) } else { None };
            let parts = slices.or_else(|| {
                let has_values = columns.iter().any(|at| self.topic.layout.role(*at) != Role::Time);
                let reader = has_values.then(|| self.topic.snapshot.by_instance(chunk))??;
                summaries.of_pages(chunk, &reader)
            });
            let wants_more = match parts {
                Some(parts) => parts.iter().all(&mut *visit),
                None => summaries.of(chunk).is_none_or(|block| visit(&block)),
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
        let topic = &*self.topic;
        let mut job = Job {
            topic,
            bounds: &self.bounds,
            selector: RowSelector::new(topic, self.key_filter.as_ref(), &self.bounds),
            summaries: Summaries::new(topic, columns),
            variants: Variants::default(),
            is_ordered: partition.is_ordered,
            left: self.limit.unwrap_or(usize::MAX),
            bytes: 0,
            rows: BatchBuilder::of(&topic.layout, columns),
            keys: BatchBuilder::of(&topic.layout, sink.run_keys()),
            series: 0,
            runs: Vec::new(),
            sink,
        };
        let scans: Vec<&[u32]> = match partition.is_ordered {
            true => partition.series.chunks(1).collect(),
            false => vec![&partition.series],
        };
        for series in scans {
            if !job.read(self.chunks(series, &partition.times).map_err(failed)?)? {
                break;
            }
        }
        job.finish()
    }
}

fn failed(error: StoreError) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}

fn mean_payload_bytes(chunk: &Chunk) -> usize {
    chunk.header().payload_bytes as usize / chunk.header().count.max(1) as usize
}

/// The leaves that a scan reads: those of its columns, then those of the keys of its runs.
struct LeafNames<'a> {
    all: Vec<&'a str>,
    first_key: usize,
}

struct Job<'a> {
    topic: &'a Topic,
    bounds: &'a [Bound],
    selector: RowSelector<'a>,
    summaries: Summaries<'a>,
    variants: Variants,
    is_ordered: bool,
    left: usize,
    /// Payload bytes in the current batch.
    bytes: usize,
    rows: BatchBuilder,
    /// A row for each run, if the sink wants runs by key.
    keys: BatchBuilder,
    /// Of the current chunk.
    series: u32,
    runs: Vec<Run>,
    sink: &'a mut dyn BatchSink,
}

/// The methods return `false` if no more rows are wanted.
impl Job<'_> {
    fn read(&mut self, chunks: Chunks) -> Result<bool> {
        let topic = self.topic;
        let [values, keys] = [&self.rows, &self.keys].map(|it| it.leaves_with_lists(&topic.layout));
        let names = values.as_ref().zip(keys.as_ref()).map(|(values, keys)| LeafNames {
            all: values.iter().chain(keys).map(|name| &**name).collect(),
            first_key: values.len(),
        });
        let diagnostics = &topic.snapshot.diagnostics;
        let chunks = chunks.filter_map(|chunk| diagnostics.skip_damaged(chunk).transpose());
        let Some(wanted) = self.sink.wanted_ends() else {
            for chunk in chunks {
                if !self.read_chunk(&chunk.map_err(failed)?, names.as_ref(), None)? {
                    return Ok(false);
                }
            }
            return Ok(true);
        };
        let chunks: Vec<Chunk> = chunks.collect::<Result<_, _>>().map_err(failed)?;
        for (chunk, end_rows) in chunks.iter().zip(self.selector.end_rows(&chunks, wanted)) {
            if !self.read_chunk(chunk, names.as_ref(), end_rows)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// `names` is `None` if the columns need whole samples. With `end_rows`, only those rows of the chunk are wanted.
    fn read_chunk(
        &mut self,
        chunk: &Chunk,
        names: Option<&LeafNames<'_>>,
        end_rows: Option<Vec<u32>>,
    ) -> Result<bool> {
        if self.left == 0 || self.sink.is_closed() {
            return Ok(false);
        }
        if !self.may_hold(chunk) || (end_rows.is_none() && self.is_summarised(chunk)?) {
            return Ok(true);
        }
        Run::close(&mut self.runs, self.series, self.rows.rows());
        self.series = self.summaries.series(chunk);
        if chunk.is_whole() && !self.rows.needs_samples() && !self.keys.needs_samples() {
            let count = (chunk.header().alive as usize).min(self.left);
            self.rows.count(count);
            return self.added(count, 0);
        }
        let topic = self.topic;
        if let Some(variant) = self.variants.of(&topic.layout, chunk.topic()).cloned() {
            return self.read_samples(chunk, Some(&variant));
        }
        if chunk.is_by_instance()
            && let Some(wants_more) = self.read_by_instance(chunk, names, end_rows)?
        {
            return Ok(wants_more);
        }
        // With payloads below this size, the row count alone ends a batch. Lists are often longer, and slow to read from samples.
        let small = match self.rows.has_lists() {
            true => usize::MAX,
            false => (MAX_BATCH_BYTES - 1) / self.sink.batch_rows(),
        };
        if let Some(names) = names
            && let Some(leaves) = topic.snapshot.shared_leaves(chunk, &names.all, small)
        {
            return self.fill(chunk, &leaves, names.first_key);
        }
        self.read_samples(chunk, None)
    }

    fn read_samples(&mut self, chunk: &Chunk, variant: Option<&Variant>) -> Result<bool> {
        let diagnostics = &self.topic.snapshot.diagnostics;
        let samples = diagnostics.skip_damaged(chunk.samples()).map_err(failed)?;
        self.push(&samples.unwrap_or_default(), variant)
    }

    /// How many rows to append next: at least one.
    fn free_rows(&self) -> usize {
        self.sink.batch_rows().saturating_sub(self.rows.rows()).max(1).min(self.left)
    }

    fn finish(mut self) -> Result<()> {
        if self.rows.rows() > 0 {
            self.send()?;
        }
        let (undecodable, diagnostics) = (
            self.rows.undecodable().max(self.keys.undecodable()),
            &self.topic.snapshot.diagnostics,
        );
        self.topic.undecodable.fetch_add(undecodable, Ordering::Relaxed);
        if undecodable > 0 {
            // A worker cannot return warnings, so the coordinator must run the query itself.
            diagnostics.report_if_strict("some samples did not decode");
        }
        diagnostics.check()
    }

    /// Counts rows that were added to the batch, and sends it if it is full.
    fn added(&mut self, rows: usize, bytes: usize) -> Result<bool> {
        (self.left, self.bytes) = (self.left - rows, self.bytes + bytes);
        let is_full = self.rows.rows() >= self.sink.batch_rows() || self.bytes >= MAX_BATCH_BYTES;
        Ok(self.left > 0 && (!is_full || self.send()?))
    }

    fn send(&mut self) -> Result<bool> {
        Run::close(&mut self.runs, self.series, self.rows.rows());
        self.bytes = 0;
        let (batch, keys) = (self.rows.finish()?, self.keys.finish()?);
        self.sink.send(batch, &std::mem::take(&mut self.runs), keys.columns())
    }

    fn push(&mut self, samples: &[Sample], variant: Option<&Variant>) -> Result<bool> {
        for sample in samples.iter().filter(|it| it.info.state == InstanceState::Alive) {
            self.rows.push(sample, variant);
            if self.keys.needs_samples() {
                self.keys.push(sample, variant);
                Run::close(&mut self.runs, self.series, self.rows.rows());
            }
            if !self.added(1, sample.payload.len())? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Appends a chunk's rows from its leaves. Those of the keys begin at `first_key`.
    fn fill(&mut self, chunk: &Chunk, leaves: &SharedLeaves, first_key: usize) -> Result<bool> {
        let (values, keys) = leaves.values.split_at(first_key);
        let size = mean_payload_bytes(chunk);
        let by_key = self
            .keys
            .needs_samples()
            .then(|| by_group(&groups(keys, leaves.times.len()), leaves.rows.clone()));
        let mut start = 0;
        let runs = match &by_key {
            Some((rows, ends)) => ends
                .iter()
                .map(|end| Selection::Rows(&rows[std::mem::replace(&mut start, *end)..*end]))
                .collect(),
            None => vec![Selection::Range(leaves.rows.clone())],
        };
        for mut rows in runs {
            while rows.len() > 0 {
                let some = rows.take(self.free_rows());
                self.rows.fill(chunk.point(), &leaves.times, values, &some);
                if by_key.is_some() {
                    self.keys.fill(chunk.point(), &leaves.times, keys, &some.clone().take(1));
                    Run::close(&mut self.runs, self.series, self.rows.rows());
                }
                if !self.added(some.len(), some.len() * size)? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Whether the sink has taken the chunk's summary in place of its rows.
    fn is_summarised(&mut self, chunk: &Chunk) -> Result<bool> {
        let block = self.sink.takes_summaries().then(|| self.summaries.of(chunk)).flatten();
        block.map_or(Ok(false), |block| self.sink.offer(&block))
    }

    /// Whether a row may pass, by the chunk's statistics.
    fn may_hold(&self, chunk: &Chunk) -> bool {
        let may_hold = |bound: &Bound| {
            chunk.stat(&bound.column).is_none_or(|it| bound.may_hold(it.min, it.max))
        };
        self.bounds.iter().all(may_hold)
    }
}
