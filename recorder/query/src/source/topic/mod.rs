//! A topic as a table: each data sample is a row, decoded when it is read.

mod batch;
mod instances;
mod scan;
mod schema;
mod series;
mod summary;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::Session;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use tidewire_influxql::Table as SeriesReader;
use tidewire_store::rollups::{Coverage, Windows};
use tidewire_store::{Rollup, Scan, StoreError, TopicMeta, TopicSummary};

pub(super) use batch::BatchBuilder;
use scan::{TopicScan, is_on_point};
pub(super) use schema::TopicSchema;
use series::TopicSeries;
pub(super) use series::tags_and_fields;

use crate::source::{
    BatchScan, Bound, Extent, Filter, Role, ScanRequest, Snapshot, TableId, TableSource,
    TableSummary,
};

pub(super) struct TopicSource {
    summary: TopicSummary,
    snapshot: Arc<Snapshot>,
    /// Those of all groups, if it is a share of a sharded topic.
    types: Option<Vec<Arc<TopicMeta>>>,
    topic: OnceLock<Arc<Topic>>,
}

/// The state that the readers of a topic share.
struct Topic {
    layout: Arc<TopicSchema>,
    snapshot: Arc<Snapshot>,
    points: Vec<String>,
    extent: Extent,
    /// Samples read so far that did not decode as the recorded type.
    undecodable: AtomicU64,
}

impl TopicSource {
    pub(super) fn new(summary: TopicSummary, snapshot: Arc<Snapshot>) -> Self {
        Self { summary, snapshot, types: None, topic: OnceLock::new() }
    }

    pub(super) fn with_types(self, types: Vec<Arc<TopicMeta>>) -> Self {
        Self { types: Some(types), ..self }
    }

    fn topic(&self) -> &Arc<Topic> {
        self.topic.get_or_init(|| {
            let TopicSummary { samples, alive, first, last, points, .. } = &self.summary;
            // Only a scan reports the rows of a file that cannot be read.
            let is_whole = self.snapshot.require_whole(self.name()).is_ok();
            // The first or last sample may be a dispose, which is no row.
            let times = first.zip(*last).filter(|_| is_whole && alive == samples);
            let types = self.types.clone().unwrap_or_else(|| self.snapshot.types(self.name()));
            Arc::new(Topic {
                layout: Arc::new(TopicSchema::new(&types)),
                snapshot: self.snapshot.clone(),
                points: points.clone(),
                extent: Extent { rows: is_whole.then_some(*alive), times },
                undecodable: AtomicU64::default(),
            })
        })
    }
}

pub(super) fn push_down(layout: &TopicSchema, filter: &Expr) -> TableProviderFilterPushDown {
    match Filter::exact(filter) {
        Some(_) => TableProviderFilterPushDown::Exact,
        // Earlier releases ignore other filters on `point`, so these cannot be exact. Nor is every block ordered by instance.
        None if is_on_point(filter)
            || layout.is_on_keys(filter)
            || !Bound::of(filter).is_empty() =>
        {
            TableProviderFilterPushDown::Inexact
        }
        None => TableProviderFilterPushDown::Unsupported,
    }
}

impl TableSource for TopicSource {
    fn id(&self) -> TableId {
        TableId::Topic(self.name().to_owned())
    }

    fn name(&self) -> &str {
        &self.summary.meta.name
    }

    fn row_noun(&self) -> &'static str {
        "sample"
    }

    fn schema(&self) -> SchemaRef {
        self.topic().layout.schema.clone()
    }

    fn scan_schema(&self) -> SchemaRef {
        self.topic().layout.scan_schema.clone()
    }

    fn role_at(&self, column: usize) -> Role {
        self.topic().layout.role(column)
    }

    fn identifies_series(&self, column: usize) -> bool {
        self.topic().layout.identifies_series(column)
    }

    fn push_down(&self, filter: &Expr) -> TableProviderFilterPushDown {
        push_down(&self.topic().layout, filter)
    }

    fn scan(&self, session: &dyn Session, request: &ScanRequest) -> Result<Box<dyn BatchScan>> {
        Ok(Box::new(TopicScan::new(self.topic().clone(), session, request)))
    }

    fn series(&self, memory: usize) -> Result<Option<Box<dyn SeriesReader + Send>>, StoreError> {
        Ok(Some(Box::new(TopicSeries::new(self.topic().clone(), memory))))
    }

    fn summary(&self) -> Result<TableSummary, StoreError> {
        let (topic, whole) = (&self.summary, self.snapshot.require_whole(self.name()));
        Ok(TableSummary {
            type_name: Some(topic.meta.type_name.clone()),
            bytes: whole.is_ok().then_some(topic.bytes),
            times: topic.first.zip(topic.last).filter(|_| whole.is_ok()),
            points: Some(topic.points.join(" ")),
            rows: whole.map(|()| topic.alive).map_err(Into::into),
        })
    }

    fn extent(&self) -> Extent {
        self.topic().extent
    }

    fn was_written(&self) -> bool {
        self.summary.samples > 0
    }

    /// Topics are recorded together, so all end with the recording.
    fn end_time(&self, _now: i64) -> Option<i64> {
        self.snapshot.last_sample_time()
    }

    fn warning(&self) -> Option<String> {
        let (count, name) = (self.topic.get()?.undecodable.load(Ordering::Relaxed), self.name());
        (count > 0).then(|| {
            format!("{count} samples of \"{name}\" did not decode as the recorded type: NULL")
        })
    }

    fn rollups(&self) -> Result<Vec<Coverage>, StoreError> {
        self.snapshot.coverage(self.name())
    }

    fn changed_windows(&self, rollup: &Rollup, open: i64) -> Result<Windows, StoreError> {
        self.snapshot.changed(self.name(), rollup, open)
    }

    fn windows(&self, every: i64, times: Range<i64>) -> Result<Windows, StoreError> {
        self.snapshot.windows(self.name(), every, times)
    }

    fn sql_row_counts(
        &self,
        rollup: &Rollup,
        times: &Range<i64>,
    ) -> Result<BTreeMap<i64, u64>, StoreError> {
        let mut counts = BTreeMap::new();
        let scan =
            Scan { start: Some(times.start), end: Some(times.end), ..Scan::topic(self.name()) };
        for chunk in self.snapshot.scan(&scan)? {
            for time in chunk?.times()?.iter().filter(|time| times.contains(time)) {
                *counts.entry(rollup.window(*time)).or_default() += 1;
            }
        }
        Ok(counts)
    }
}
