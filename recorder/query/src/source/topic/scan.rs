//! Scans a topic into Arrow batches, chunk by chunk.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use datafusion::arrow::array::{ArrayRef, StringArray};
use datafusion::catalog::Session;
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::Expr;
use tidewire_idl::InstanceState;
use tidewire_store::{Chunk, Leaves, Scan};

use super::Topic;
use super::batch::{BatchBuilder, Selection};
use super::schema::Variants;
use crate::source::{
    BatchScan, BatchSink, Bound, Extent, Filter, ScanRequest, depends_only_on, matching_rows,
};

/// A batch ends when its payloads exceed this size, so that large images do not fill memory.
pub(crate) const MAX_BATCH_BYTES: usize = 32 << 20;

/// Applies filters on time and point exactly, and skips blocks by their statistics.
pub(super) struct TopicScan {
    topic: Arc<Topic>,
    projection: Vec<usize>,
    filter: Filter,
    bounds: Vec<Bound>,
    /// The points that each partition reads; `None` reads all.
    partitions: Vec<Option<Vec<String>>>,
    limit: Option<usize>,
}

impl TopicScan {
    pub(super) fn new(topic: Arc<Topic>, session: &dyn Session, request: &ScanRequest) -> Self {
        let (mut filter, mut bounds) = (Filter::all_exact(&request.filters), Vec::new());
        for expr in request.filters.iter().filter(|expr| Filter::exact(expr).is_none()) {
            bounds.extend(Bound::of(expr));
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
        let partitions = partitions(&topic.points, &filter, request.max_partitions);
        Self {
            topic,
            projection: request.projection.clone(),
            filter,
            bounds,
            partitions,
            limit: request.limit,
        }
    }

    fn store_scan(&self, points: Option<Vec<String>>) -> Scan {
        // The store's end is exclusive; nothing comes after the last ns of an i64.
        let (start, end) = (self.filter.start, self.filter.end.and_then(|end| end.checked_add(1)));
        Scan { topic: self.topic.layout.topic.clone(), start, end, points }
    }
}

pub(super) fn is_on_point(filter: &Expr) -> bool {
    depends_only_on(filter, |column| column == "point")
}

/// Assigns the points to at most `max` partitions. The chunks of a point stay together.
fn partitions(points: &[String], filter: &Filter, max: usize) -> Vec<Option<Vec<String>>> {
    let is_selected =
        |point: &&String| filter.points.as_ref().is_none_or(|all| all.contains(point));
    let points: Vec<&String> = points.iter().filter(is_selected).collect();
    let count = max.min(points.len());
    if count <= 1 {
        return vec![filter.points.clone()];
    }
    let every_nth =
        |first| points.iter().skip(first).step_by(count).map(|it| (*it).clone()).collect();
    (0..count).map(|first| Some(every_nth(first))).collect()
}

impl BatchScan for TopicScan {
    fn name(&self) -> &'static str {
        "TopicScan"
    }

    fn explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.filter.explain(&self.bounds, f)
    }

    fn partitions(&self) -> usize {
        self.partitions.len()
    }

    fn times(&self) -> (i64, i64) {
        self.filter.times().into_inner()
    }

    fn extent(&self) -> Option<Extent> {
        (self.filter.is_everything() && self.bounds.is_empty()).then_some(self.topic.extent)
    }

    fn estimate(&self) -> Vec<(i64, i64, u64)> {
        let scan = self.store_scan(self.filter.points.clone());
        let chunks = self.topic.snapshot.scan(&scan).into_iter().flatten().flatten();
        let size = |chunk: Chunk| {
            let header = chunk.header();
            (header.min_time, header.max_time, header.alive.into())
        };
        chunks.map(size).collect()
    }

    fn read(&self, partition: usize, sink: &BatchSink) -> Result<()> {
        let job = Job {
            topic: self.topic.clone(),
            scan: self.store_scan(self.partitions[partition].clone()),
            bounds: self.bounds.clone(),
            left: self.limit.unwrap_or(usize::MAX),
            bytes: 0,
            batch_rows: sink.batch_rows,
            rows: BatchBuilder::new(
                self.topic.layout.clone(),
                sink.schema.clone(),
                &self.projection,
            ),
        };
        job.run(sink)
    }
}

struct Job {
    topic: Arc<Topic>,
    scan: Scan,
    bounds: Vec<Bound>,
    left: usize,
    /// Payload bytes in the current batch.
    bytes: usize,
    batch_rows: usize,
    rows: BatchBuilder,
}

impl Job {
    fn run(mut self, sink: &BatchSink) -> Result<()> {
        let failed = |e| DataFusionError::External(Box::new(e));
        let topic = self.topic.clone();
        let mut variants = Variants::default();
        let names = self.rows.leaves(&topic.layout);
        // With payloads below this size, the row count alone ends a batch.
        let small = (MAX_BATCH_BYTES - 1) / self.batch_rows;
        'chunks: for chunk in topic.snapshot.scan(&self.scan).map_err(failed)? {
            let diagnostics = &topic.snapshot.diagnostics;
            let Some(chunk) = diagnostics.skip_damaged(chunk).map_err(failed)? else { continue };
            if self.left == 0 || sink.is_closed() {
                break;
            }
            if !self.may_hold(&chunk) {
                continue;
            }
            if chunk.is_whole() && !self.rows.needs_samples() {
                let count = (chunk.header().alive as usize).min(self.left);
                self.rows.count(count);
                self.left -= count;
                continue;
            }
            let variant = variants.of(&topic.layout, chunk.topic());
            let names = names.as_ref().filter(|_| variant.is_none());
            if let Some(leaves) = names.and_then(|n| topic.snapshot.leaves(&chunk, n, small)) {
                match self.fill(&chunk, &leaves, sink)? {
                    true => continue,
                    false => break,
                }
            }
            let samples = diagnostics.skip_damaged(chunk.samples()).map_err(failed)?;
            for sample in samples.iter().flatten() {
                if sample.info.state != InstanceState::Alive {
                    continue;
                }
                self.rows.push(sample, variant);
                self.bytes += sample.payload.len();
                self.left -= 1;
                if self.left == 0 {
                    break 'chunks;
                }
                if !self.send_if_full(sink)? {
                    break 'chunks;
                }
            }
        }
        if self.rows.rows() > 0 {
            sink.send(self.rows.finish()?);
        }
        let undecodable = self.rows.undecodable();
        self.topic.undecodable.fetch_add(undecodable, Ordering::Relaxed);
        if undecodable > 0 {
            // A worker cannot return warnings, so the coordinator must run the query itself.
            topic.snapshot.diagnostics.report_if_strict("some samples did not decode");
        }
        topic.snapshot.diagnostics.check()
    }

    /// Returns `false` if the consumer wants no more.
    fn send_if_full(&mut self, sink: &BatchSink) -> Result<bool> {
        if self.rows.rows() < self.batch_rows && self.bytes < MAX_BATCH_BYTES {
            return Ok(true);
        }
        self.bytes = 0;
        Ok(sink.send(self.rows.finish()?))
    }

    /// Appends a chunk's rows from its leaves. Returns `false` if no more are wanted.
    fn fill(&mut self, chunk: &Chunk, leaves: &Leaves, sink: &BatchSink) -> Result<bool> {
        let header = chunk.header();
        let size = header.payload_bytes as usize / header.count.max(1) as usize;
        let mut rows = Selection::Range(0..leaves.times.len());
        while rows.len() > 0 {
            let free = self.batch_rows.saturating_sub(self.rows.rows()).max(1);
            let some = rows.take(free.min(self.left));
            self.rows.fill(chunk.point(), &leaves.times, &leaves.values, &some);
            self.bytes += some.len() * size;
            self.left -= some.len();
            if self.left == 0 || !self.send_if_full(sink)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether a row may pass, by the chunk's statistics.
    fn may_hold(&self, chunk: &Chunk) -> bool {
        if self.bounds.is_empty() {
            return true;
        }
        let stats = chunk.stats();
        self.bounds.iter().all(|bound| {
            let stat = stats.iter().find(|(name, _)| *name == bound.column);
            stat.is_none_or(|(_, stat)| bound.may_hold(stat.min, stat.max))
        })
    }
}
