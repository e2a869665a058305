//! A topic as a table: each data sample is a row, decoded when it is read.
//!
//! [`TopicSource`] is its [`TableSource`]. Data samples are called *alive*; the others, such as
//! disposes, are no rows. The *layout*, from `schema`, maps the members of the topic's type to
//! columns. `scan` reads them for SQL and `series` for InfluxQL, and both decode with `batch`.

mod batch;
mod context;
mod earlier_types;
mod instances;
mod scan;
mod schema;
mod series;
mod summary;
mod value_column;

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

pub(super) use batch::TopicBatchBuilder;
use context::TopicContext;
use scan::{TopicScan, is_on_point};
pub(super) use schema::TopicSchema;
use series::TopicSeries;
pub(super) use series::tags_and_fields;

use crate::source::{
    BatchScan, ColumnRole, Extent, IndexFilter, ScanRequest, Snapshot, TableId, TableSource,
    TableSummary, ValueBound,
};

pub(super) struct TopicSource {
    summary: TopicSummary,
    snapshot: Arc<Snapshot>,
    /// The types that all replica groups have recorded, if this is a share of a sharded topic.
    types: Option<Vec<Arc<TopicMeta>>>,
    context: OnceLock<Arc<TopicContext>>,
}

impl TopicSource {
    pub(super) fn new(summary: TopicSummary, snapshot: Arc<Snapshot>) -> Self {
        Self { summary, snapshot, types: None, context: OnceLock::new() }
    }

    /// Makes the topic a share of a sharded one, so that all groups return the same columns.
    pub(super) fn with_types(self, types: Vec<Arc<TopicMeta>>) -> Self {
        Self { types: Some(types), ..self }
    }

    fn context(&self) -> &Arc<TopicContext> {
        self.context.get_or_init(|| {
            let TopicSummary { samples, alive, first, last, points, .. } = &self.summary;
            // With an unreadable file the extent is unknown, so that a scan runs and reports it.
            let is_readable = self.snapshot.require_whole(self.name()).is_ok();
            // The first or last sample may be a dispose, which is no row.
            let times = if is_readable && alive == samples { first.zip(*last) } else { None };
            let types = self.types.clone().unwrap_or_else(|| self.snapshot.types(self.name()));
            Arc::new(TopicContext {
                layout: Arc::new(TopicSchema::new(&types)),
                snapshot: self.snapshot.clone(),
                points: points.clone(),
                extent: Extent { rows: is_readable.then_some(*alive), times },
                undecodable: AtomicU64::default(),
            })
        })
    }
}

/// How much of a filter the scan of a topic with this layout applies.
pub(super) fn push_down(layout: &TopicSchema, filter: &Expr) -> TableProviderFilterPushDown {
    if IndexFilter::exact(filter).is_some() {
        TableProviderFilterPushDown::Exact
    } else if is_on_point(filter) || layout.is_on_keys(filter) || !ValueBound::of(filter).is_empty()
    {
        // Earlier releases ignore other filters on `point`, so these cannot be exact. Filters on
        // keys apply only to blocks that are ordered by instance.
        TableProviderFilterPushDown::Inexact
    } else {
        TableProviderFilterPushDown::Unsupported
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
        self.context().layout.schema.clone()
    }

    fn scan_schema(&self) -> SchemaRef {
        self.context().layout.scan_schema.clone()
    }

    fn role_at(&self, column: usize) -> ColumnRole {
        self.context().layout.role(column)
    }

    fn identifies_series(&self, column: usize) -> bool {
        self.context().layout.identifies_series(column)
    }

    fn has_points_of_writers(&self) -> bool {
        !self.context().layout.has_point_in_key()
    }

    fn push_down(&self, filter: &Expr) -> TableProviderFilterPushDown {
        push_down(&self.context().layout, filter)
    }

    fn scan(&self, session: &dyn Session, request: &ScanRequest) -> Result<Box<dyn BatchScan>> {
        Ok(Box::new(TopicScan::new(self.context().clone(), session, request)))
    }

    fn series(&self, memory: usize) -> Result<Option<Box<dyn SeriesReader + Send>>, StoreError> {
        Ok(Some(Box::new(TopicSeries::new(self.context().clone(), memory))))
    }

    fn summary(&self) -> Result<TableSummary, StoreError> {
        let topic = &self.summary;
        let readable = self.snapshot.require_whole(self.name());
        Ok(TableSummary {
            type_name: Some(topic.meta.type_name.clone()),
            bytes: readable.is_ok().then_some(topic.bytes),
            times: if readable.is_ok() { topic.first.zip(topic.last) } else { None },
            points: Some(topic.points.join(" ")),
            rows: readable.map(|()| topic.alive).map_err(Into::into),
        })
    }

    fn extent(&self) -> Extent {
        self.context().extent
    }

    fn was_written(&self) -> bool {
        self.summary.samples > 0
    }

    /// Topics are recorded together, so all end with the recording.
    fn end_time(&self, _now: i64) -> Option<i64> {
        self.snapshot.last_sample_time()
    }

    fn warning(&self) -> Option<String> {
        let count = self.context.get()?.undecodable.load(Ordering::Relaxed);
        let name = self.name();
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
