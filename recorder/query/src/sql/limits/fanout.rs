//! Operators that repeat values: joins, `unnest` and window functions.
//!
//! DataFusion limits their output by rows, not by bytes, and does not count it in the memory pool. So their input is measured, and the
//! memory for the largest output that it allows is reserved before they see it.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, OffsetSizeTrait, RecordBatch};
use datafusion::arrow::compute::partition;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::common::{Result, resources_err};
use datafusion::config::ConfigOptions;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{WindowFrameBound, WindowFrameUnits};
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
use crate::sql::asof::AsOfJoinExec;
use crate::sql::batch_bytes;
use crate::sql::frames::aggregate_of;

/// The aggregates whose result has all values of a frame.
const COLLECTING_FUNCTIONS: [&str; 2] = ["array_agg", "string_agg"];

/// Output of one operator for one batch that needs neither a reservation nor smaller batches.
const FREE_BYTES: usize = 16 << 20;

/// Puts a [`Guard`] on the inputs of the operators that repeat values.
#[derive(Debug)]
pub(crate) struct BoundedFanOut;

impl PhysicalOptimizerRule for BoundedFanOut {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        plan.transform_up(|node| {
            let window = |functions: &[Arc<dyn WindowExpr>], is_buffered| FanOut::Window {
                functions: functions.to_vec(),
                is_buffered,
            };
            let fan_out = if let Some(unnest) = node.downcast_ref::<UnnestExec>() {
                let lists = unnest.list_column_indices().iter();
                FanOut::Unnest(lists.map(|list| list.index_in_input_schema).collect())
            } else if let Some(it) = node.downcast_ref::<WindowAggExec>() {
                window(it.window_expr(), true)
            } else if let Some(it) = node.downcast_ref::<BoundedWindowAggExec>() {
                window(it.window_expr(), false)
            } else if is_join(&*node) {
                FanOut::Join
            } else {
                return Ok(Transformed::no(node));
            };
            let guard = |input: &Arc<dyn ExecutionPlan>| -> Arc<dyn ExecutionPlan> {
                Arc::new(Guard { input: input.clone(), fan_out: fan_out.clone() })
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
}

/// How an operator repeats the values of its input.
#[derive(Clone, Debug)]
enum FanOut {
    /// Any row, for each row of an output batch.
    Join,
    /// Each row, for each element of its lists in these columns.
    Unnest(Vec<usize>),
    /// A value of the partition, or a list of them, for each row. If it is buffered, all output is one batch.
    Window { functions: Vec<Arc<dyn WindowExpr>>, is_buffered: bool },
}

/// Passes its input on, in slices for whose output there is memory.
#[derive(Debug)]
struct Guard {
    input: Arc<dyn ExecutionPlan>,
    fan_out: FanOut,
}

impl DisplayAs for Guard {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for Guard {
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
        let meter = Meter {
            fan_out: self.fan_out.clone(),
            batch_size: context.session_config().batch_size(),
            restart: context.session_config().get_extension(),
            reservation: MemoryConsumer::new(self.name()).register(context.memory_pool()),
            pending: Vec::new(),
            seen: Seen::default(),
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

struct Meter {
    fan_out: FanOut,
    batch_size: usize,
    restart: Option<Arc<Restart>>,
    reservation: MemoryReservation,
    /// Slices of a batch, the next one last.
    pending: Vec<RecordBatch>,
    seen: Seen,
}

/// The input of window functions so far.
#[derive(Default)]
struct Seen {
    rows: usize,
    bytes: usize,
    /// The widest arguments of a function.
    width: usize,
    longest_partition: usize,
    last_partition: usize,
    last_key: Vec<ArrayRef>,
}

impl Meter {
    fn next(&mut self) -> Result<Option<RecordBatch>> {
        while let Some(batch) = self.pending.pop() {
            let rows = batch.num_rows();
            let (bytes, is_too_long) = match &self.fan_out {
                FanOut::Join => (self.of_join(&batch)?, rows > self.batch_size),
                FanOut::Unnest(lists) => {
                    let bytes = of_unnest(&batch, lists);
                    (bytes, bytes > FREE_BYTES && rows > 1)
                }
                FanOut::Window { functions, is_buffered } => {
                    (self.seen.add(&batch, functions, *is_buffered)?, false)
                }
            };
            if is_too_long {
                self.pending.push(batch.slice(rows / 2, rows - rows / 2));
                self.pending.push(batch.slice(0, rows / 2));
                continue;
            }
            if bytes > FREE_BYTES.max(self.reservation.size()) {
                self.reservation.try_resize(bytes)?;
            }
            return Ok(Some(batch));
        }
        Ok(None)
    }

    fn of_join(&self, batch: &RecordBatch) -> Result<usize> {
        let width: usize = batch.columns().iter().map(widest).sum();
        let bytes = width.saturating_mul(self.batch_size);
        // Rows that are still to come may be wider.
        let request = |restart: &Arc<Restart>| restart.request((FREE_BYTES / 4 / width).max(1));
        if bytes > FREE_BYTES && self.batch_size > 1 && self.restart.as_ref().is_some_and(request) {
            return resources_err!("a join of rows of {width} bytes needs smaller batches");
        }
        Ok(bytes)
    }
}

fn of_unnest(batch: &RecordBatch, lists: &[usize]) -> usize {
    let columns = batch.columns().iter().enumerate();
    let others = columns.filter(|(at, _)| !lists.contains(at));
    let width = others.map(|(_, column)| widest(column) + 8).sum::<usize>();
    width.saturating_mul(lists.iter().map(|at| elements(batch.column(*at))).sum())
}

impl Seen {
    /// Takes a batch in, and returns the bytes of the largest output, which has the input's columns too.
    fn add(
        &mut self,
        batch: &RecordBatch,
        functions: &[Arc<dyn WindowExpr>],
        is_buffered: bool,
    ) -> Result<usize> {
        self.rows += batch.num_rows();
        self.bytes += batch_bytes(batch);
        let (mut row_bytes, mut has_partitions) = (0usize, false);
        for function in functions {
            if function.field()?.data_type().is_primitive() {
                row_bytes += 8;
                continue;
            }
            let arguments = function.evaluate_args(batch)?;
            self.width = self.width.max(arguments.iter().map(|it| widest(it) + 8).sum());
            let collects = aggregate_of(&**function)
                .is_some_and(|call| COLLECTING_FUNCTIONS.contains(&call.fun().name()));
            if collects && !std::mem::replace(&mut has_partitions, true) {
                self.follow_partitions(batch, &**function)?;
            }
            let values =
                if collects { self.longest_partition.min(frame_rows(&**function)) } else { 1 };
            row_bytes = row_bytes.saturating_add(self.width.saturating_mul(values));
        }
        Ok(match is_buffered {
            true => row_bytes.saturating_mul(self.rows).saturating_add(self.bytes),
            false => row_bytes.saturating_mul(batch.num_rows()).saturating_add(batch_bytes(batch)),
        })
    }

    /// The input is sorted by partition.
    fn follow_partitions(&mut self, batch: &RecordBatch, function: &dyn WindowExpr) -> Result<()> {
        let rows = batch.num_rows();
        let keys = function.partition_by().iter().map(|key| key.evaluate(batch)?.into_array(rows));
        let keys = keys.collect::<Result<Vec<_>>>()?;
        let whole = std::iter::once(0..rows).collect();
        for range in if keys.is_empty() { whole } else { partition(&keys)?.ranges() } {
            let key: Vec<ArrayRef> = keys.iter().map(|key| key.slice(range.start, 1)).collect();
            let before = if key == self.last_key { self.last_partition } else { 0 };
            (self.last_partition, self.last_key) = (before + range.len(), key);
            self.longest_partition = self.longest_partition.max(self.last_partition);
        }
        Ok(())
    }
}

/// The most rows that the frame of a window function has.
fn frame_rows(function: &dyn WindowExpr) -> usize {
    let frame = function.get_window_frame();
    let distance = |bound: &WindowFrameBound| match bound {
        WindowFrameBound::CurrentRow => Some(0),
        WindowFrameBound::Preceding(rows) | WindowFrameBound::Following(rows) => {
            u64::try_from(rows.clone()).ok()
        }
    };
    match (frame.units, distance(&frame.start_bound), distance(&frame.end_bound)) {
        (WindowFrameUnits::Rows, Some(before), Some(after)) => {
            before.saturating_add(after).saturating_add(1) as usize
        }
        _ => usize::MAX,
    }
}

/// At least the bytes of the largest value of a column; 0 for numbers and times.
fn widest(array: &ArrayRef) -> usize {
    fn longest<O: OffsetSizeTrait>(offsets: &[O]) -> usize {
        offsets.windows(2).map(|ends| (ends[1] - ends[0]).as_usize()).max().unwrap_or(0)
    }
    fn of_list<O: OffsetSizeTrait>(offsets: &[O], values: &ArrayRef) -> usize {
        let element = widest(values) + values.data_type().primitive_width().unwrap_or(4);
        longest(offsets).saturating_mul(element).min(values.get_buffer_memory_size())
    }
    let of_views =
        |views: &[u128]| views.iter().map(|view| *view as u32).max().unwrap_or(0) as usize;
    match array.data_type() {
        DataType::Utf8 => longest(array.as_string::<i32>().offsets()),
        DataType::LargeUtf8 => longest(array.as_string::<i64>().offsets()),
        DataType::Binary => longest(array.as_binary::<i32>().offsets()),
        DataType::LargeBinary => longest(array.as_binary::<i64>().offsets()),
        DataType::Utf8View => of_views(array.as_string_view().views()),
        DataType::BinaryView => of_views(array.as_binary_view().views()),
        DataType::List(_) => {
            of_list(array.as_list::<i32>().offsets(), array.as_list::<i32>().values())
        }
        DataType::LargeList(_) => {
            of_list(array.as_list::<i64>().offsets(), array.as_list::<i64>().values())
        }
        DataType::Struct(_) => array.as_struct().columns().iter().map(|it| widest(it) + 8).sum(),
        DataType::Dictionary(..) => widest(array.as_any_dictionary().values()),
        DataType::Boolean | DataType::Null => 0,
        other if other.is_primitive() => 0,
        _ => array.get_buffer_memory_size(),
    }
}

/// At least the rows that a column becomes when it is unnested to any depth.
fn elements(array: &ArrayRef) -> usize {
    fn of_list<O: OffsetSizeTrait>(offsets: &[O], values: &ArrayRef) -> usize {
        let (first, end) = (offsets[0].as_usize(), offsets[offsets.len() - 1].as_usize());
        elements(&values.slice(first, end - first))
    }
    array.len().max(match array.data_type() {
        DataType::List(_) => {
            of_list(array.as_list::<i32>().offsets(), array.as_list::<i32>().values())
        }
        DataType::LargeList(_) => {
            of_list(array.as_list::<i64>().offsets(), array.as_list::<i64>().values())
        }
        DataType::FixedSizeList(..) => elements(array.as_fixed_size_list().values()),
        _ => 0,
    })
}
