//! Bounds the memory of operators that repeat values: joins, `unnest` and window functions.
//!
//! DataFusion limits their output by rows, not by bytes, and does not count it in the memory pool.
//! So their input is measured, and the memory for the largest output that it allows is reserved
//! before they see it.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result, resources_err};
use datafusion::config::ConfigOptions;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::window::WindowExpr;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::joins::{
    CrossJoinExec, HashJoinExec, NestedLoopJoinExec, PiecewiseMergeJoinExec, SortMergeJoinExec,
    SymmetricHashJoinExec,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::unnest::UnnestExec;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{TryStreamExt, stream};

use super::Restart;
use super::output_size::{WindowInput, unnest_bytes, widest_value};
use crate::sql::asof::AsOfJoinExec;
use crate::sql::shortcuts::RangeJoinExec;
use crate::sql::walk::WalkDyn;

/// An operator may make this much output of one batch without a reservation or smaller batches.
const UNRESERVED_BYTES: usize = 16 << 20;

/// A restarted join aims at output batches of this size. It leaves room, since rows that are still
/// to come may be wider.
const RESTARTED_BATCH_BYTES: usize = UNRESERVED_BYTES / 4;

/// Puts a [`MemoryGuard`] on the inputs of the operators that repeat values.
#[derive(Debug)]
pub(crate) struct BoundedFanOut;

impl PhysicalOptimizerRule for BoundedFanOut {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        plan.transform_up_dyn(|node| {
            let Some(fan_out) = FanOut::of(&*node) else { return Ok(Transformed::no(node)) };
            let guard = |input: &Arc<dyn ExecutionPlan>| -> Arc<dyn ExecutionPlan> {
                Arc::new(MemoryGuard { input: input.clone(), fan_out: fan_out.clone() })
            };
            let inputs = node.children().into_iter().map(guard).collect();
            node.with_new_children(inputs).map(Transformed::yes)
        })
        .data()
    }

    fn name(&self) -> &str {
        "BoundedFanOut"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn is_join(node: &dyn ExecutionPlan) -> bool {
    node.is::<HashJoinExec>()
        || node.is::<NestedLoopJoinExec>()
        || node.is::<CrossJoinExec>()
        || node.is::<SortMergeJoinExec>()
        || node.is::<PiecewiseMergeJoinExec>()
        || node.is::<SymmetricHashJoinExec>()
        || node.is::<AsOfJoinExec>()
        || node.is::<RangeJoinExec>()
}

/// How an operator repeats the values of its input.
#[derive(Clone, Debug)]
enum FanOut {
    /// Any one input row may be in all rows of an output batch.
    Join,
    /// Each row is repeated for each element of its lists, which are in the columns of these
    /// indices.
    Unnest(Vec<usize>),
    /// Each row gets a value of its partition, or a list of them. If the operator is buffered, all
    /// its output is one batch.
    Window { functions: Vec<Arc<dyn WindowExpr>>, is_buffered: bool },
}

impl FanOut {
    /// `None` for an operator that repeats nothing.
    fn of(node: &dyn ExecutionPlan) -> Option<Self> {
        if let Some(unnest) = node.downcast_ref::<UnnestExec>() {
            let lists = unnest.list_column_indices().iter();
            Some(Self::Unnest(lists.map(|list| list.index_in_input_schema).collect()))
        } else if let Some(window) = node.downcast_ref::<WindowAggExec>() {
            Some(Self::Window { functions: window.window_expr().to_vec(), is_buffered: true })
        } else if let Some(window) = node.downcast_ref::<BoundedWindowAggExec>() {
            Some(Self::Window { functions: window.window_expr().to_vec(), is_buffered: false })
        } else {
            is_join(node).then_some(Self::Join)
        }
    }
}

/// Passes its input on, in slices for whose output there is memory.
#[derive(Debug)]
struct MemoryGuard {
    input: Arc<dyn ExecutionPlan>,
    fan_out: FanOut,
}

impl DisplayAs for MemoryGuard {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for MemoryGuard {
    fn name(&self) -> &str {
        "MemoryGuard"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![true]
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let input = children.into_iter().next().unwrap_or_else(|| self.input.clone());
        Ok(Arc::new(Self { input, fan_out: self.fan_out.clone() }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let meter = InputMeter {
            fan_out: self.fan_out.clone(),
            batch_size: context.session_config().batch_size(),
            restart: context.session_config().get_extension(),
            reservation: MemoryConsumer::new(self.name()).register(context.memory_pool()),
            pending: Vec::new(),
            window_input: WindowInput::default(),
        };
        let input = self.input.execute(partition, context)?;
        let slices = stream::try_unfold((input, meter), async |(mut input, mut meter)| {
            if meter.pending.is_empty() {
                meter.pending.extend(input.try_next().await?);
            }
            Ok(meter.next()?.map(|slice| (slice, (input, meter))))
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), slices)))
    }
}

/// The state of a [`MemoryGuard`] for one partition.
struct InputMeter {
    fan_out: FanOut,
    batch_size: usize,
    restart: Option<Arc<Restart>>,
    reservation: MemoryReservation,
    /// Slices of a batch, the next one last.
    pending: Vec<RecordBatch>,
    window_input: WindowInput,
}

impl InputMeter {
    /// Halves the pending batch until a slice is short enough, and reserves memory for its output.
    fn next(&mut self) -> Result<Option<RecordBatch>> {
        while let Some(batch) = self.pending.pop() {
            let rows = batch.num_rows();
            let bytes = match &self.fan_out {
                FanOut::Join => self.join_bytes(&batch)?,
                FanOut::Unnest(lists) => unnest_bytes(&batch, lists),
                FanOut::Window { functions, is_buffered } => {
                    self.window_input.add(&batch, functions, *is_buffered)?
                }
            };
            let is_too_long = match self.fan_out {
                FanOut::Join => rows > self.batch_size,
                FanOut::Unnest(_) => bytes > UNRESERVED_BYTES && rows > 1,
                FanOut::Window { .. } => false,
            };
            if is_too_long {
                self.pending.push(batch.slice(rows / 2, rows - rows / 2));
                self.pending.push(batch.slice(0, rows / 2));
                continue;
            }

            if bytes > UNRESERVED_BYTES.max(self.reservation.size()) {
                self.reservation.try_resize(bytes)?;
            }
            return Ok(Some(batch));
        }
        Ok(None)
    }

    /// The bytes of an output batch that consists of the widest values of this input. If that is
    /// too much and the query can still restart with smaller batches, an error ends this attempt.
    fn join_bytes(&self, batch: &RecordBatch) -> Result<usize> {
        let width: usize = batch.columns().iter().map(widest_value).sum();
        let bytes = width.saturating_mul(self.batch_size);
        if bytes > UNRESERVED_BYTES
            && self.batch_size > 1
            && let Some(restart) = &self.restart
        {
            let will_restart = restart.request((RESTARTED_BATCH_BYTES / width).max(1));
            if will_restart {
                return resources_err!("a join of rows of {width} bytes needs smaller batches");
            }
        }
        Ok(bytes)
    }
}
