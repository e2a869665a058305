//! The operator that evaluates frames, and the rule that puts it into a plan.
//!
//! DataFusion has two window operators: a *buffered* one, which collects its whole input, and one
//! that streams. [`FrameExec`] takes over the marked calls of either, and leaves the other
//! functions, such as `row_number`, in an operator of the same kind below it.

use std::fmt;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::config::ConfigOptions;
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::window::WindowExpr;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, InputOrderMode, PlanProperties,
};
use futures::stream;

use super::stream::{FrameStream, FramedColumn};
use crate::sql::walk::WalkDyn;

/// Moves the functions that use a frame from DataFusion's window operators to a [`FrameExec`].
///
/// It must run last: the rules that place sorts, limits and memory guards know only DataFusion's
/// operators.
#[derive(Debug)]
pub struct EvaluateFrames;

impl PhysicalOptimizerRule for EvaluateFrames {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        plan.transform_up_dyn(|node| {
            Ok(match FrameExec::replacing(&node)? {
                Some(frames) => Transformed::yes(Arc::new(frames) as Arc<dyn ExecutionPlan>),
                None => Transformed::no(node),
            })
        })
        .data()
    }

    fn name(&self) -> &str {
        "EvaluateFrames"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// Adds columns to its input, which is sorted by partition and order.
#[derive(Clone, Debug)]
struct FrameExec {
    input: Arc<dyn ExecutionPlan>,
    columns: Vec<FramedColumn>,
    /// Whether the memory guard below the replaced operator already reserves memory for the whole
    /// input, as it does for a buffered one.
    is_input_reserved: bool,
    properties: Arc<PlanProperties>,
    metrics: ExecutionPlanMetricsSet,
}

impl FrameExec {
    /// `None` if the node is no window operator, or none of its functions uses a frame.
    fn replacing(node: &Arc<dyn ExecutionPlan>) -> Result<Option<Self>> {
        let (functions, input, is_buffered) =
            if let Some(window) = node.downcast_ref::<WindowAggExec>() {
                (window.window_expr(), window.input(), true)
            } else if let Some(window) = node.downcast_ref::<BoundedWindowAggExec>()
                && window.input_order_mode == InputOrderMode::Sorted
            {
                (window.window_expr(), window.input(), false)
            } else {
                return Ok(None);
            };

        // The results follow the columns of the input, and each has to keep its index.
        let first_index = input.schema().fields().len();
        let mut columns = Vec::new();
        let mut unframed = Vec::new();
        for (position, function) in functions.iter().enumerate() {
            match FramedColumn::of(function, first_index + position) {
                Some(column) => columns.push(column),
                None => unframed.push(function.clone()),
            }
        }
        if columns.is_empty() {
            return Ok(None);
        }
        Ok(Some(Self {
            input: with_functions(input.clone(), unframed, is_buffered)?,
            columns,
            is_input_reserved: is_buffered,
            properties: node.properties().clone(),
            metrics: ExecutionPlanMetricsSet::new(),
        }))
    }
}

/// Lets DataFusion compute the functions without a frame first.
fn with_functions(
    input: Arc<dyn ExecutionPlan>,
    functions: Vec<Arc<dyn WindowExpr>>,
    is_buffered: bool,
) -> Result<Arc<dyn ExecutionPlan>> {
    Ok(if functions.is_empty() {
        input
    } else if is_buffered {
        Arc::new(WindowAggExec::try_new(functions, input, true)?)
    } else {
        Arc::new(BoundedWindowAggExec::try_new(functions, input, InputOrderMode::Sorted, true)?)
    })
}

impl DisplayAs for FrameExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.columns.iter().map(|column| column.function.name()).collect();
        write!(f, "{}: {}", self.name(), names.join(", "))
    }
}

impl ExecutionPlan for FrameExec {
    fn name(&self) -> &str {
        "FrameExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![true]
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false]
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let input = children.into_iter().next().unwrap_or_else(|| self.input.clone());
        let metrics = ExecutionPlanMetricsSet::new();
        Ok(Arc::new(Self { input, metrics, ..Self::clone(&self) }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let reservation = MemoryConsumer::new(self.name()).register(context.memory_pool());
        let frames = FrameStream::new(
            self.input.execute(partition, context)?,
            &self.columns,
            self.schema(),
            reservation,
            self.is_input_reserved,
            BaselineMetrics::new(&self.metrics, partition),
        )?;
        let batches = stream::try_unfold(frames, async |mut frames| {
            Ok(frames.next().await?.map(|batch| (batch, frames)))
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
