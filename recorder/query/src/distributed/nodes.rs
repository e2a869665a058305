//! The plan nodes that stand for work on other recorders, in the plan of the recorder that
//! coordinates a query. Neither computes anything itself.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::{internal_err, plan_err};
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::Expr;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};

use super::assign::Span;
use crate::source::TableId;
use crate::sql::properties;

/// Passes its input through. It marks a plan as distributed, and names the recorders for `EXPLAIN`.
#[derive(Debug)]
pub struct RecordersExec {
    pub addresses: Vec<String>,
    pub input: Arc<dyn ExecutionPlan>,
}

impl DisplayAs for RecordersExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Recorders: {}", self.addresses.join(", "))
    }
}

impl ExecutionPlan for RecordersExec {
    fn name(&self) -> &str {
        "Recorders"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        match (children.pop(), children.pop()) {
            (Some(input), None) => Ok(Arc::new(Self { addresses: self.addresses.clone(), input })),
            _ => plan_err!("RecordersExec needs one child"),
        }
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        self.input.execute(partition, context)
    }
}

/// The part of a scan that one recorder runs.
#[derive(Clone, Debug)]
pub(crate) struct RemoteScan {
    pub table: TableId,
    pub columns: Vec<String>,
    pub filters: Vec<Expr>,
    /// First and last time, in ns since the Unix epoch.
    pub times: Span,
    /// Further spans, all later and with gaps between them.
    pub more: Vec<Span>,
    /// The coordinator's plan expects exactly this many partitions.
    pub partitions: usize,
}

impl RemoteScan {
    /// All time ranges to read, ascending.
    pub fn spans(&self) -> impl Iterator<Item = Span> {
        std::iter::once(self.times).chain(self.more.iter().copied())
    }
}

/// The placeholder for a [`RemoteScan`] in the coordinator's plan.
#[derive(Debug)]
pub struct RemoteScanExec {
    pub remote: RemoteScan,
    properties: Arc<PlanProperties>,
}

impl RemoteScanExec {
    pub fn new(remote: RemoteScan, schema: SchemaRef) -> Self {
        let properties = properties(&schema, remote.partitions);
        Self { remote, properties }
    }
}

impl DisplayAs for RemoteScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Part:")?;
        for (index, (first, last)) in self.remote.spans().enumerate() {
            let separator = if index == 0 { "" } else { " or" };
            write!(f, "{separator} time>={first} time<={last}")?;
        }
        Ok(())
    }
}

impl ExecutionPlan for RemoteScanExec {
    fn name(&self) -> &str {
        "Part"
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

    fn execute(&self, _: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        internal_err!("a remote scan cannot run on the coordinator")
    }
}
