//! A filter such as `row_number() OVER (PARTITION BY machine ORDER BY time DESC) = 1` needs only
//! the last rows of each series.
//!
//! The scan then leaves out rows that cannot pass. Whatever it sends beyond that sorts later and
//! fails the filter, as before.
//!
//! Tags identify a series. In a topic, one series may hold several *instances*, which differ in
//! their key members. A window may be partitioned by either.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::functions_window::rank::rank_udwf;
use datafusion::functions_window::row_number::row_number_udwf;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, Literal};
use datafusion::physical_expr::split_conjunction;
use datafusion::physical_expr::window::{StandardWindowExpr, WindowExpr};
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::stream::RecordBatchReceiverStreamBuilder;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowUDFExpr};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use tokio::sync::mpsc::Sender;

use super::ends::{EndSearch, EndSink, SeriesCounts, SeriesEnd};
use super::pipeline::{Expr, Pipeline, passing_rows, replace_scan};
use crate::source::{BatchSink, BlockSummary, ColumnRole, Partition, SeriesRun, WantedEnds};
use crate::sql::ScanExec;

/// The same filter over a scan that reads only one end of each series, if the filter limits a rank
/// by time.
pub(super) fn from_ends(node: &Arc<dyn ExecutionPlan>) -> Option<Arc<dyn ExecutionPlan>> {
    let filter = node.downcast_ref::<FilterExec>()?;
    let mut limits = split_conjunction(filter.predicate()).into_iter().filter_map(upper_limit);
    let ends = limits.find_map(|(column, rows)| {
        let window = window_of(filter.input(), column)?;
        SeriesEndsExec::below(window, rows)
    })?;
    replace_scan(node, Arc::new(ends))
}

/// The column of a condition such as `n <= 3`, and a number that it does not exceed.
fn upper_limit(condition: &Expr) -> Option<(usize, u64)> {
    let comparison = condition.downcast_ref::<BinaryExpr>()?;
    if !matches!(comparison.op(), Operator::Eq | Operator::Lt | Operator::LtEq) {
        return None;
    }
    let column = comparison.left().downcast_ref::<Column>()?;
    let limit = comparison.right().downcast_ref::<Literal>()?.value();
    match limit.cast_to(&DataType::UInt64).ok()? {
        ScalarValue::UInt64(Some(limit)) => Some((column.index(), limit)),
        _ => None,
    }
}

/// The window operator that computes a column of a plan, if no row is dropped on the way.
fn window_of(plan: &Arc<dyn ExecutionPlan>, column: usize) -> Option<&BoundedWindowAggExec> {
    if let Some(window) = plan.downcast_ref::<BoundedWindowAggExec>() {
        let is_computed_here = column >= window.input().schema().fields().len();
        return is_computed_here.then_some(window);
    }
    if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        let below = projection.expr()[column].expr.downcast_ref::<Column>()?;
        return window_of(projection.input(), below.index());
    }
    window_of(plan.downcast_ref::<RepartitionExec>()?.input(), column)
}

/// Whether it is `row_number` or `rank`. Their value is more than the number of rows that sort
/// before the row.
fn is_rank(function: &dyn WindowExpr) -> bool {
    let standard = function.as_any().downcast_ref::<StandardWindowExpr>();
    let call = standard.and_then(|standard| {
        standard.get_standard_func_expr().as_any().downcast_ref::<WindowUDFExpr>()
    });
    call.is_some_and(|call| [row_number_udwf(), rank_udwf()].contains(call.fun()))
}

/// The input of a window operator before it is sorted.
fn unsorted(plan: &Arc<dyn ExecutionPlan>) -> &Arc<dyn ExecutionPlan> {
    let only_sorts = plan.is::<SortExec>() || plan.is::<SortPreservingMergeExec>();
    if only_sorts && plan.fetch().is_none() { unsorted(plan.children()[0]) } else { plan }
}

/// A scan that sends at least the first or last `rows` rows of each series that pass a filter.
#[derive(Clone)]
struct SeriesEndsExec {
    input: ScanExec,
    /// The condition below the window. It only decides which rows count here, and an operator above
    /// still applies it.
    filter: Option<Expr>,
    side: SeriesEnd,
    rows: u64,
    /// Whether the rows are counted for each instance of a topic. Only the scan knows the
    /// instances, so it does the search.
    is_by_instance: bool,
    partitions: Arc<[Partition]>,
}

impl SeriesEndsExec {
    /// The scan for a window that needs the ranks up to `rows`. `None` unless its only function is
    /// a rank by time over whole series or instances.
    fn below(window: &BoundedWindowAggExec, rows: u64) -> Option<Self> {
        let [function] = window.window_expr() else { return None };
        let input = Pipeline::of(unsorted(window.input()))?;
        let order = function.order_by().first()?;
        let keys = function.partition_by().iter().map(|key| input.resolve(key));
        let keys: Vec<Expr> = keys.collect::<Option<_>>()?;

        let is_by_instance = !keys.iter().all(|key| input.depends_only_on(key, &[ColumnRole::Tag]));
        let mut keys_and_filter = keys.iter().chain(&input.filter);
        let keeps_whole_instances = keys_and_filter
            .all(|expr| input.depends_only_on(expr, &[ColumnRole::Tag, ColumnRole::Key]));
        let applies = is_rank(&**function)
            && input.scan.sharded().is_none()
            && input.is_time(&input.resolve(&order.expr)?)
            && (!is_by_instance || keeps_whole_instances);
        if !applies {
            return None;
        }

        let scan = &*input.scan.scan;
        let count = input.scan.properties().partitioning.partition_count();
        Some(Self {
            input: input.scan.clone(),
            filter: input.filter.clone(),
            side: SeriesEnd::at_start_of_order(order.options.descending),
            rows: rows.max(1),
            is_by_instance,
            partitions: Partition::shares(scan, scan.series(), count).into(),
        })
    }

    fn read(
        &self,
        partition: &Partition,
        batch_rows: usize,
        sender: Sender<Result<RecordBatch>>,
    ) -> Result<()> {
        let scan = &*self.input.scan;
        let columns = &self.input.request.projection;
        let counts = SeriesCounts::new(partition);
        let mut sink = CountingSink { plan: self, batch_rows, sender, counts };
        match EndSearch::new(scan, partition, self.rows) {
            Some(search) if !self.is_by_instance => search.read(self.side, columns, &mut sink),
            _ => scan.read(partition, columns, &mut sink),
        }
    }
}

impl fmt::Debug for SeriesEndsExec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fmt_as(DisplayFormatType::Default, f)
    }
}

impl DisplayAs for SeriesEndsExec {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let side = match self.side {
            SeriesEnd::First => "first",
            SeriesEnd::Last => "last",
        };
        write!(f, "{}: {side}={} of ", self.name(), self.rows)?;
        self.input.fmt_as(format, f)
    }
}

impl ExecutionPlan for SeriesEndsExec {
    fn name(&self) -> &str {
        "SeriesEnds"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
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
        let mut stream = RecordBatchReceiverStreamBuilder::new(self.schema(), 1);
        if let Some(partition) = self.partitions.get(partition).cloned() {
            let plan = self.clone();
            let batch_rows = context.session_config().batch_size();
            let sender = stream.tx();
            stream.spawn_blocking(move || plan.read(&partition, batch_rows, sender));
        }
        Ok(stream.build())
    }
}

/// Passes batches on, and counts the rows of each series that pass the filter.
struct CountingSink<'a> {
    plan: &'a SeriesEndsExec,
    batch_rows: usize,
    sender: Sender<Result<RecordBatch>>,
    counts: SeriesCounts,
}

impl BatchSink for CountingSink<'_> {
    fn batch_rows(&self) -> usize {
        self.batch_rows
    }

    fn wanted_ends(&self) -> Option<WantedEnds> {
        let SeriesEndsExec { side, rows, is_by_instance, .. } = *self.plan;
        let wanted =
            WantedEnds { first: side == SeriesEnd::First, last: side == SeriesEnd::Last, rows };
        is_by_instance.then_some(wanted)
    }

    fn send(&mut self, batch: RecordBatch, runs: &[SeriesRun], _: &[ArrayRef]) -> Result<bool> {
        let batch = self.plan.input.packed(batch)?;
        let filter = self.plan.filter.as_ref();
        let passes = filter.map(|filter| passing_rows(filter, &batch)).transpose()?;
        for (run, rows) in SeriesRun::with_rows(runs) {
            let count = match &passes {
                Some(passes) => passes.slice(rows.start, rows.len()).count_set_bits(),
                None => rows.len(),
            };
            self.counts.add(run.series, count as u64);
        }
        Ok(self.sender.blocking_send(Ok(batch)).is_ok())
    }

    fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    fn takes_summaries(&self) -> bool {
        false
    }

    fn offer(&mut self, _: &BlockSummary) -> Result<bool> {
        Ok(false)
    }
}

impl EndSink for CountingSink<'_> {
    fn has_enough(&self, series: u32) -> bool {
        self.counts.get(series) >= self.plan.rows
    }
}
