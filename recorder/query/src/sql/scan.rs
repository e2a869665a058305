//! The plan node that reads a table.
//!
//! [`ScanExec`] is the leaf of a physical plan. It divides the table's series into *partitions*,
//! and reads each on a blocking thread. Optimiser rules may then give it an order, or tell it which
//! rows can be among the first of a sort ([`TopK`]).
//!
//! Of a wide table it may return *bundles*: struct columns that each hold many stored columns.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::Session;
use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, PhysicalSortExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchReceiverStreamBuilder;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties,
};

use super::top_k::{Threshold, TopK};
use super::wide::Packing;
use crate::source::shards::ShardScan;
use crate::source::{
    BatchScan, BatchSink, BlockSummary, ColumnRole, Extent, Partition, ScanRequest, SeriesRun,
    TableSource, time_literal,
};

/// Batches that a partition reads ahead of its consumer.
const PREFETCH_BATCHES: usize = 2;
/// Each partition of a sharded table takes a thread and a connection.
const MAX_SHARD_PARTITIONS: usize = 64;

#[derive(Clone)]
pub(crate) struct ScanExec {
    pub table: Arc<dyn TableSource>,
    pub request: ScanRequest,
    pub scan: Arc<dyn BatchScan>,
    /// `properties` may declare more partitions than these. The further ones are empty.
    partitions: Arc<[Partition]>,
    top_k: Option<TopK>,
    properties: Arc<PlanProperties>,
}

impl ScanExec {
    pub fn new(
        table: Arc<dyn TableSource>,
        session: &dyn Session,
        request: ScanRequest,
    ) -> Result<Self> {
        let schema = Arc::new(table.scan_schema().project(&request.projection)?);
        Self::with_schema(table, session, request, &schema)
    }

    /// Plans a scan that may return bundles. The request's projection and `schema` must come from
    /// one [`Packing`].
    pub fn with_schema(
        table: Arc<dyn TableSource>,
        session: &dyn Session,
        request: ScanRequest,
        schema: &SchemaRef,
    ) -> Result<Self> {
        let scan: Arc<dyn BatchScan> = table.scan(session, &request)?.into();
        // The groups of a cluster read at once, however few threads this recorder has.
        let max_partitions = if (&*scan as &dyn Any).is::<ShardScan>() {
            MAX_SHARD_PARTITIONS.max(request.max_partitions)
        } else {
            request.max_partitions
        };
        let partitions: Arc<[_]> = Partition::shares(&*scan, scan.series(), max_partitions).into();
        let properties = properties(schema, partitions.len());
        Ok(Self { table, request, scan, partitions, top_k: None, properties })
    }

    /// Whether it returns some of the columns that it reads in bundles.
    pub fn has_bundles(&self) -> bool {
        self.schema().fields().len() < self.request.projection.len()
    }

    /// Gives a batch that was read from the table the schema of this plan.
    pub fn packed(&self, batch: RecordBatch) -> Result<RecordBatch> {
        if self.has_bundles() { Packing::pack(&batch, self.schema()) } else { Ok(batch) }
    }

    /// Whether it reads all rows that its filters allow, in no particular order.
    pub fn is_plain(&self) -> bool {
        self.request.limit.is_none()
            && self.top_k.is_none()
            && self.properties.output_ordering().is_none()
    }

    /// About how many rows its filters on time and series allow.
    pub fn estimated_rows(&self) -> u64 {
        self.scan.estimate().iter().map(|(_, _, rows)| rows).sum()
    }

    /// A copy that may leave out rows that are not among the first of a sort.
    pub fn with_top_k(&self, top_k: TopK) -> Self {
        Self { top_k: Some(top_k), ..self.clone() }
    }

    /// A copy that reads these partitions, and declares how they are split and ordered.
    pub fn with_order(
        &self,
        partitions: Vec<Partition>,
        partitioning: Partitioning,
        order: Vec<PhysicalSortExpr>,
    ) -> Self {
        let properties = PlanProperties::clone(&self.properties)
            .with_eq_properties(EquivalenceProperties::new_with_orderings(self.schema(), [order]))
            .with_partitioning(partitioning);
        Self { partitions: partitions.into(), properties: Arc::new(properties), ..self.clone() }
    }

    /// Adds empty partitions up to this number, for a plan that another recorder has made.
    pub fn padded(self, partitions: usize) -> Self {
        Self { properties: properties(&self.schema(), partitions), ..self }
    }

    /// The underlying scan, if it reads from the replica groups of a cluster.
    pub fn sharded(&self) -> Option<&ShardScan> {
        (&*self.scan as &dyn Any).downcast_ref()
    }

    /// Reads a partition on this thread, until `send` returns `false` or the consumer `is_closed`.
    pub fn read(
        &self,
        partition: usize,
        batch_rows: usize,
        send: &mut dyn FnMut(RecordBatch) -> Result<bool>,
        is_closed: &dyn Fn() -> bool,
    ) -> Result<()> {
        let Some(mut partition) = self.partitions.get(partition).cloned() else { return Ok(()) };
        let columns = &self.request.projection;
        let threshold =
            self.top_k.and_then(|top_k| top_k.threshold(&*self.scan, &partition, columns));
        if let Some(threshold) = &threshold {
            threshold.narrow(&mut partition);
        }

        let send = &mut |batch| send(self.packed(batch)?);
        let sink = &mut ChannelSink { batch_rows, send, is_closed, threshold };
        match self.sharded() {
            Some(scan) => scan.read_top(&partition, self.top_k.map(Into::into), sink),
            None => self.scan.read(&partition, columns, sink),
        }
    }
}

/// The properties of a bounded stream without order or known partitioning.
pub(crate) fn properties(schema: &SchemaRef, partitions: usize) -> Arc<PlanProperties> {
    Arc::new(PlanProperties::new(
        EquivalenceProperties::new(schema.clone()),
        Partitioning::UnknownPartitioning(partitions),
        EmissionType::Incremental,
        Boundedness::Bounded,
    ))
}

impl fmt::Debug for ScanExec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fmt_as(DisplayFormatType::Default, f)
    }
}

impl DisplayAs for ScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let schema = self.schema();
        let columns: Vec<&str> =
            schema.fields().iter().map(|field| field.name().as_str()).collect();
        write!(f, "{}: \"{}\" columns=[{}]", self.name(), self.table.name(), columns.join(", "))?;
        self.scan.explain(f)?;
        if let Some(top_k) = &self.top_k {
            write!(f, " top={} by {}", top_k.rows, columns[top_k.column])?;
        }
        if let Some(order) = self.properties.output_ordering() {
            write!(f, " order=[{order}]")?;
        }
        if let Some(limit) = self.request.limit {
            write!(f, " limit={limit}")?;
        }
        Ok(())
    }
}

impl ExecutionPlan for ScanExec {
    fn name(&self) -> &str {
        self.scan.name()
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn with_new_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let mut stream = RecordBatchReceiverStreamBuilder::new(self.schema(), PREFETCH_BATCHES);
        if partition < self.partitions.len() {
            let scan = self.clone();
            let batch_rows = context.session_config().batch_size();
            let sender = stream.tx();
            // Reading and decoding block, so they must not run on an async worker.
            stream.spawn_blocking(move || {
                let send = &mut |batch| Ok(sender.blocking_send(Ok(batch)).is_ok());
                scan.read(partition, batch_rows, send, &|| sender.is_closed())
            });
        }
        Ok(stream.build())
    }

    /// With these statistics `count(*)`, `min(time)` and `max(time)` read no block.
    fn partition_statistics(&self, partition: Option<usize>) -> Result<Arc<Statistics>> {
        let schema = self.schema();
        let mut statistics = Statistics::new_unknown(&schema);
        // The extent describes all rows of the scan, and so says nothing about a part of them.
        let is_whole = partition.is_none() || self.properties.partitioning.partition_count() == 1;
        if is_whole
            && self.request.limit.is_none()
            && self.top_k.is_none()
            && let Some(Extent { rows, times }) = self.scan.extent()
        {
            statistics.num_rows =
                rows.map_or(Precision::Absent, |rows| Precision::Exact(rows as usize));
            for (index, column) in statistics.column_statistics.iter_mut().enumerate() {
                if !schema.field(index).is_nullable() {
                    column.null_count = Precision::Exact(0);
                }
                if self.table.role_at(self.request.projection[index]) == ColumnRole::Time
                    && let Some((first, last)) = times
                {
                    column.min_value = Precision::Exact(time_literal(first));
                    column.max_value = Precision::Exact(time_literal(last));
                }
            }
        }
        Ok(Arc::new(statistics))
    }
}

/// Passes batches to the next operator, and declines the blocks that a top-k threshold excludes.
struct ChannelSink<'a> {
    batch_rows: usize,
    send: &'a mut dyn FnMut(RecordBatch) -> Result<bool>,
    is_closed: &'a dyn Fn() -> bool,
    threshold: Option<Threshold>,
}

impl BatchSink for ChannelSink<'_> {
    fn batch_rows(&self) -> usize {
        self.batch_rows
    }

    fn send(&mut self, batch: RecordBatch, _: &[SeriesRun], _: &[ArrayRef]) -> Result<bool> {
        (self.send)(batch)
    }

    fn is_closed(&self) -> bool {
        (self.is_closed)()
    }

    fn takes_summaries(&self) -> bool {
        self.threshold.is_some()
    }

    fn offer(&mut self, block: &BlockSummary) -> Result<bool> {
        Ok(self.threshold.as_ref().is_some_and(|threshold| threshold.excludes(block)))
    }
}
