//! Answers the requests of one query on a snapshot of this replica group's tables.
//!
//! The recorder that runs the query, its *coordinator*, opens things here and then refers to them
//! by number: *plans* of scans for SQL, and *readers* of series for InfluxQL. Every reply carries
//! the damage and the warnings found so far.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::ipc::writer::StreamWriter;
use datafusion::common::{DFSchema, exec_err};
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::SessionState;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::filter::batch_filter;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use datafusion_proto::bytes::Serializeable;
use parking_lot::Mutex;
use serde::Serialize;
use tidewire_influxql::{SourceError, Table};

use super::pages;
use crate::rollup::{self, WithRollups};
use crate::source::shards::protocol::{
    DefinedTable, RemoteDamage, RemotePlan, RemoteTopK, ScanMessage, SeriesList, SeriesRequest,
    SessionNotes, ShareSummary, SnapshotCall, TopicCounts, WorkerFailure, WorkerReply,
};
use crate::source::shards::{WorkerConnection, encode};
use crate::source::{Catalog, ScanRequest, TableId, TableSource};
use crate::sql::ScanExec;

/// The coordinator gets the row counts of a scan in at most this many time ranges.
const MAX_ESTIMATE_PARTS: usize = 64;

#[derive(Clone)]
struct PlannedScan {
    scan: ScanExec,
    /// The filters that the scan does not apply exactly, joined by AND.
    residual_filter: Option<Arc<dyn PhysicalExpr>>,
}

type SharedReader = Arc<Mutex<Box<dyn Table + Send>>>;

pub(super) struct PinnedSnapshot {
    catalog: Catalog,
    state: Arc<SessionState>,
    /// The tables that were opened for reading, whose warnings go into the replies.
    tables: Mutex<Vec<Arc<dyn TableSource>>>,
    plans: Mutex<Vec<PlannedScan>>,
    readers: Mutex<Vec<SharedReader>>,
}

/// An error of Arrow counts as the query's fault. After any other, a replica may still succeed.
fn to_failure(error: DataFusionError) -> WorkerFailure {
    match error.find_root() {
        DataFusionError::External(error) => WorkerFailure::unavailable(error),
        DataFusionError::ArrowError(error, _) => WorkerFailure::Invalid(error.to_string()),
        other => WorkerFailure::unavailable(other.message()),
    }
}

fn not_in_snapshot() -> WorkerFailure {
    WorkerFailure::unavailable("its snapshot lacks what the query refers to")
}

impl PinnedSnapshot {
    pub fn new(catalog: Catalog, state: Arc<SessionState>) -> Self {
        Self {
            catalog,
            state,
            tables: Mutex::default(),
            plans: Mutex::default(),
            readers: Mutex::default(),
        }
    }

    /// Answers a call. The reply is already encoded, because its type depends on the call.
    pub fn call(&self, call: SnapshotCall) -> WorkerReply<Vec<u8>> {
        let table = |id: &TableId| self.catalog.open(id).ok_or_else(not_in_snapshot);
        match call {
            SnapshotCall::Notes => self.reply(()),
            SnapshotCall::Topics => self.reply(self.topics().map_err(WorkerFailure::unavailable)?),
            SnapshotCall::Summary(id) => self.reply(summary(&*table(&id)?)?),
            SnapshotCall::Extent(id) => self.reply(table(&id)?.extent()),
            SnapshotCall::EndTime { table: None, .. } => {
                self.reply(self.catalog.last_sample_time())
            }
            SnapshotCall::EndTime { table: Some(id), now } => {
                self.reply(self.catalog.open(&id).and_then(|table| table.end_time(now)))
            }
            SnapshotCall::Rollups(table) => {
                let coverage = rollup::coverage(&*self.open_share(&table)?, &self.catalog);
                self.reply(coverage.map_err(WorkerFailure::unavailable)?)
            }
            SnapshotCall::Plan { table, projection, filters, limit } => {
                let table = self.open_share(&table)?;
                self.reply(self.plan_scan(table, projection, &filters, limit).map_err(to_failure)?)
            }
            SnapshotCall::Series(request) => {
                let table = self.open_share(&request.table)?;
                self.reply(self.open_reader(&*table, &request).map_err(WorkerFailure::unavailable)?)
            }
            SnapshotCall::Page { reader, request, series } => {
                self.reply(self.with_reader(reader, |table| pages::read(table, &request, &series))?)
            }
            SnapshotCall::Miss { reader, request, mut series } => {
                series.sort_unstable();
                self.with_reader(reader, |table| table.miss(&request.scan(&series)))?;
                self.reply(())
            }
        }
    }

    fn reply(&self, value: impl Serialize) -> WorkerReply<Vec<u8>> {
        encode(&WorkerReply::Ok((value, self.notes()?))).map_err(WorkerFailure::unavailable)
    }

    fn notes(&self) -> WorkerReply<SessionNotes> {
        let diagnostics = &self.catalog.diagnostics;
        let tables = self.tables.lock();
        diagnostics.check().map_err(to_failure)?;
        let of_tables = tables
            .iter()
            .filter_map(|table| table.warning().map(|warning| (table.id(), warning)))
            .collect();
        Ok(SessionNotes {
            damaged: diagnostics.damaged(),
            warnings: diagnostics.warnings(),
            of_tables,
        })
    }

    /// Opens this group's rows of a table, with the columns that the table has in all groups
    /// together.
    fn open_share(&self, table: &DefinedTable) -> WorkerReply<Arc<dyn TableSource>> {
        let share = self.catalog.open_share(table).ok_or_else(not_in_snapshot)?;
        self.tables.lock().push(share.clone());
        Ok(share)
    }

    fn topics(&self) -> Result<Vec<TopicCounts>, SourceError> {
        let mut topics = Vec::new();
        for topic in self.catalog.topic_summaries()? {
            let mut counts = TopicCounts {
                name: topic.meta.name.clone(),
                samples: topic.samples,
                alive: topic.alive,
                bytes: topic.bytes,
                times: topic.first.zip(topic.last),
                points: topic.points,
            };
            // The index also counts the samples that are being moved here, which another group
            // still owns. The table hides them.
            if let Some(table) = self.catalog.open(&TableId::Topic(counts.name.clone()))
                && self.catalog.copies.is_some()
            {
                let owned_rows = table.summary()?.rows?;
                counts.bytes =
                    (counts.bytes as f64 * owned_rows as f64 / counts.alive.max(1) as f64) as u64;
                counts.samples = counts.samples - counts.alive + owned_rows;
                counts.alive = owned_rows;
            }
            topics.push(counts);
        }
        Ok(topics)
    }

    fn plan_scan(
        &self,
        table: Arc<dyn TableSource>,
        projection: Vec<usize>,
        filters: &[Vec<u8>],
        limit: Option<usize>,
    ) -> Result<RemotePlan> {
        let filters: Vec<Expr> =
            filters.iter().map(|bytes| Expr::from_bytes(bytes)).collect::<Result<_>>()?;
        let inexact = filters
            .iter()
            .filter(|filter| table.push_down(filter) != TableProviderFilterPushDown::Exact);
        let residual = conjunction(inexact.cloned());
        // The scan cannot count towards a limit if some of its rows are rejected afterwards.
        let limit = if residual.is_none() { limit } else { None };

        let threads = self.state.config().target_partitions();
        let request = ScanRequest { projection, filters, limit, max_partitions: threads };
        let scan = ScanExec::new(table, &*self.state, request)?;
        let schema = DFSchema::try_from(scan.schema())?;
        let residual_filter =
            residual.map(|filter| self.state.create_physical_expr(filter, &schema)).transpose()?;

        let estimate = coarsened(scan.scan.estimate());
        let partitions = (&scan as &dyn ExecutionPlan).output_partitioning().partition_count();
        let extent = scan.scan.extent();
        let mut plans = self.plans.lock();
        plans.push(PlannedScan { scan, residual_filter });
        Ok(RemotePlan { plan: plans.len() - 1, partitions, threads, extent, estimate })
    }

    /// A planned scan, or a part of its time range. It may return rows that its inexact filters
    /// reject.
    pub fn scan(&self, plan: usize, times: Option<(i64, i64)>) -> Result<ScanExec> {
        let Some(PlannedScan { scan, .. }) = self.plans.lock().get(plan).cloned() else {
            return exec_err!("there is no plan {plan}");
        };
        let Some(times) = times else { return Ok(scan) };
        ScanExec::new(scan.table, &*self.state, scan.request.within(times))
    }

    /// Sends the batches of one partition of a plan. With `top`, the query needs only the first
    /// rows of a sort, so the scan may skip others.
    pub fn stream_partition(
        &self,
        plan: usize,
        partition: usize,
        batch_rows: usize,
        top: Option<RemoteTopK>,
        connection: &mut WorkerConnection,
    ) -> WorkerReply<SessionNotes> {
        let PlannedScan { mut scan, residual_filter } =
            self.plans.lock().get(plan).cloned().ok_or_else(not_in_snapshot)?;
        if let Some(top) = top {
            scan = scan.with_top_k(top.into());
        }

        let send = &mut |mut batch: RecordBatch| {
            if let Some(filter) = &residual_filter {
                batch = batch_filter(&batch, filter)?;
            }
            if batch.num_rows() > 0 {
                send_batch(&batch, connection)?;
            }
            let wants_more = true;
            Ok(wants_more)
        };
        let is_cancelled = || false;
        scan.read(partition, batch_rows.max(1), send, &is_cancelled).map_err(to_failure)?;
        self.notes()
    }

    /// Opens a reader, and lists those of its series that have the requested tag values.
    fn open_reader(
        &self,
        table: &dyn TableSource,
        request: &SeriesRequest,
    ) -> Result<SeriesList, SourceError> {
        let reader = if request.with_rollups {
            WithRollups::open(table, &self.catalog, request.memory)?
        } else {
            table.series(request.memory)?
        };
        let reader = reader.ok_or("a table has been dropped")?;
        let (first, last) = request.times;
        reader.prepare(&(first..=last))?;

        let mut series = reader.alive();
        for (name, values) in &request.conditions {
            if let Some(tag) = reader.tags().iter().position(|tag| tag == name) {
                let values: HashSet<&str> = values.iter().map(String::as_str).collect();
                series.retain(|series| values.contains(reader.tag(*series, tag)));
            }
        }
        let series =
            series.into_iter().map(|series| (series, tag_values(&*reader, series))).collect();

        let mut readers = self.readers.lock();
        readers.push(Arc::new(Mutex::new(reader)));
        Ok(SeriesList { reader: readers.len() - 1, series })
    }

    fn with_reader<T>(
        &self,
        reader: usize,
        read: impl FnOnce(&dyn Table) -> Result<T, SourceError>,
    ) -> WorkerReply<T> {
        let reader = self.readers.lock().get(reader).cloned().ok_or_else(not_in_snapshot)?;
        read(&**reader.lock()).map_err(WorkerFailure::unavailable)
    }
}

fn send_batch(batch: &RecordBatch, connection: &mut WorkerConnection) -> Result<()> {
    let mut writer = StreamWriter::try_new(Vec::new(), &batch.schema())?;
    writer.write(batch)?;
    let bytes = writer.into_inner()?;
    connection.send(&WorkerReply::Ok(ScanMessage::Batch))?;
    connection.send_bytes(&bytes)?;
    Ok(())
}

fn tag_values(table: &dyn Table, series: usize) -> Vec<String> {
    (0..table.tags().len()).map(|tag| table.tag(series, tag).to_owned()).collect()
}

/// Merges neighbouring blocks, each a first time, a last time and a row count, into a few parts.
fn coarsened(mut blocks: Vec<(i64, i64, u64)>) -> Vec<(i64, i64, u64)> {
    blocks.sort_unstable();
    let blocks_per_part = blocks.len().div_ceil(MAX_ESTIMATE_PARTS).max(1);
    let parts = blocks.chunks(blocks_per_part).filter_map(|blocks| {
        blocks.iter().copied().reduce(|(first, last, rows), (_, next_last, next_rows)| {
            (first, last.max(next_last), rows + next_rows)
        })
    });
    parts.collect()
}

fn summary(table: &dyn TableSource) -> WorkerReply<ShareSummary> {
    let summary = table.summary().map_err(WorkerFailure::unavailable)?;
    Ok(ShareSummary {
        type_name: summary.type_name,
        rows: summary.rows.map_err(|error| RemoteDamage(error.to_string())),
        bytes: summary.bytes,
        times: summary.times,
        points: summary.points,
        was_written: table.was_written(),
    })
}
