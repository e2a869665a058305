//! The plan node that reads a table.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::Session;
use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchReceiverStreamBuilder;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties,
};

use crate::source::{BatchScan, BatchSink, Extent, Role, ScanRequest, TableSource, time_literal};

/// Batches that a partition reads ahead of its consumer.
const PREFETCH_BATCHES: usize = 2;

pub(crate) struct ScanExec {
    pub table: Arc<dyn TableSource>,
    pub request: ScanRequest,
    pub scan: Arc<dyn BatchScan>,
    properties: Arc<PlanProperties>,
}

impl ScanExec {
    pub fn new(
        table: Arc<dyn TableSource>,
        session: &dyn Session,
        request: ScanRequest,
    ) -> Result<Self> {
        let schema = Arc::new(table.schema().project(&request.projection)?);
        let scan: Arc<dyn BatchScan> = table.scan(session, &request)?.into();
        Ok(Self { properties: properties(&schema, scan.partitions()), table, request, scan })
    }

    /// Adds empty partitions up to [`ScanRequest::max_partitions`], for a plan that another recorder has made.
    pub fn padded(self) -> Self {
        Self { properties: properties(&self.schema(), self.request.max_partitions), ..self }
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
        let columns: Vec<&str> = schema.fields().iter().map(|it| it.name().as_str()).collect();
        write!(f, "{}: \"{}\" columns=[{}]", self.name(), self.table.name(), columns.join(", "))?;
        self.scan.explain(f)?;
        self.request.limit.map_or(Ok(()), |limit| write!(f, " limit={limit}"))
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
        if partition < self.scan.partitions() {
            let (scan, batch_rows) = (self.scan.clone(), context.session_config().batch_size());
            let sink = BatchSink { schema: self.schema(), batch_rows, sender: stream.tx() };
            // Reading and decoding block, so they must not run on an async worker.
            stream.spawn_blocking(move || scan.read(partition, &sink));
        }
        Ok(stream.build())
    }

    /// With these statistics `count(*)`, `min(time)` and `max(time)` read no block.
    fn partition_statistics(&self, partition: Option<usize>) -> Result<Arc<Statistics>> {
        let schema = self.schema();
        let mut statistics = Statistics::new_unknown(&schema);
        let is_whole = partition.is_none() || self.properties.partitioning.partition_count() == 1;
        if is_whole
            && self.request.limit.is_none()
            && let Some(Extent { rows, times }) = self.scan.extent()
        {
            statistics.num_rows =
                rows.map_or(Precision::Absent, |rows| Precision::Exact(rows as usize));
            for (at, column) in statistics.column_statistics.iter_mut().enumerate() {
                if !schema.field(at).is_nullable() {
                    column.null_count = Precision::Exact(0);
                }
                if let (Role::Time, Some((first, last))) =
                    (self.table.role_at(self.request.projection[at]), times)
                {
                    column.min_value = Precision::Exact(time_literal(first));
                    column.max_value = Precision::Exact(time_literal(last));
                }
            }
        }
        Ok(Arc::new(statistics))
    }
}
