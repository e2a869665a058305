//! A partial aggregate that runs on the scan's threads.
//!
//! A scan delivers runs: rows of one series in time order. So tags, keys of topics and time buckets
//! are looked up once for a run, not for each row. The accumulators and the final aggregate are
//! DataFusion's.
//!
//! DataFusion aggregates in two steps: a *partial* aggregate reduces each partition to one state
//! per group, and a *final* one merges these states. [`RunAggregateExec`] replaces the first step
//! and all below it. `plan` decides what it needs, and `sink` computes that for one partition.
//!
//! The final step takes any number of states for a group. So `subtotals` can copy each state into
//! several groups, and `before_join` can join states in place of rows.

mod accumulator;
mod before_join;
mod buckets;
mod ends;
mod function;
mod groups;
mod plan;
mod run_states;
mod sink;
mod statistics;
mod subtotals;
mod texts;
mod unnest;

use std::fmt;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy};
use datafusion::physical_plan::stream::RecordBatchReceiverStreamBuilder;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};

pub(super) use before_join::before_join_below;
pub(super) use groups::KeyInterner;
use plan::Aggregation;
use sink::AggregateSink;

use super::Shortcuts;
use super::pipeline::Expr;
use crate::source::{BatchScan, Partition};

/// Few series with at least this many rows are split by time, so that all threads have work.
const MIN_ROWS_TO_SPLIT: u64 = 1 << 16;
/// A scan has few series if it has fewer than this many for each thread.
const MIN_SERIES_PER_THREAD: usize = 4;

/// Replaces an aggregate over a scan. Returns `None` if the shortcut does not apply.
pub(super) fn by_runs(
    original: &AggregateExec,
    shortcuts: &Shortcuts,
) -> Option<Arc<dyn ExecutionPlan>> {
    if original.limit_options().is_some() {
        return None;
    }
    let in_mode = |mode, groups, input| {
        let functions = original.aggr_expr().to_vec();
        let filters = original.filter_expr().to_vec();
        AggregateExec::try_new(mode, groups, functions, filters, input, original.input_schema())
            .ok()
    };
    match original.mode() {
        AggregateMode::Partial => partial_by_runs(original, shortcuts),
        // This does both steps at once, so it is taken apart first.
        AggregateMode::Single => {
            let partial = in_mode(
                AggregateMode::Partial,
                original.group_expr().clone(),
                original.input().clone(),
            )?;
            let partial = partial_by_runs(&partial, shortcuts)?;
            let new = in_mode(AggregateMode::Final, original.group_expr().as_final(), partial)?;
            (new.schema() == original.schema()).then(|| Arc::new(new) as _)
        }
        _ => None,
    }
}

fn partial_by_runs(
    partial: &AggregateExec,
    shortcuts: &Shortcuts,
) -> Option<Arc<dyn ExecutionPlan>> {
    if partial.group_expr().has_grouping_set() {
        return subtotals::from_finest_groups(partial, shortcuts);
    }
    Some(Arc::new(RunAggregateExec::new(partial, shortcuts)?))
}

/// A partial aggregate with the functions of another one, by other keys.
fn regrouped(
    original: &AggregateExec,
    keys: Vec<(Expr, String)>,
    input: Arc<dyn ExecutionPlan>,
) -> Option<AggregateExec> {
    let groups = PhysicalGroupBy::new_single(keys);
    let functions = original.aggr_expr().to_vec();
    let filters = original.filter_expr().to_vec();
    let schema = input.schema();
    AggregateExec::try_new(AggregateMode::Partial, groups, functions, filters, input, schema).ok()
}

struct RunAggregateExec {
    plan: Arc<Aggregation>,
    partitions: Vec<Partition>,
    properties: Arc<PlanProperties>,
}

impl RunAggregateExec {
    fn new(original: &AggregateExec, shortcuts: &Shortcuts) -> Option<Self> {
        let plan = Aggregation::new(original, shortcuts)?;
        let properties = original.properties().clone();
        let scan = &*plan.input.scan;
        let count = properties.partitioning.partition_count();
        let partitions = if plan.instance_ends().is_some() && scan.finds_instance_ends() {
            // Only the first or last rows of each instance of a topic are needed. A split by time
            // would have to find them again in each range.
            Partition::shares(scan, scan.series(), count)
        } else {
            split(scan, count)
        };
        Some(Self { plan: Arc::new(plan), partitions, properties })
    }
}

/// Divides a scan into at least one partition and at most `count`: by series, or by time if it has
/// few long ones.
fn split(scan: &dyn BatchScan, count: usize) -> Vec<Partition> {
    let series = scan.series();
    let has_few_series = count > 1 && series.len() < count * MIN_SERIES_PER_THREAD;
    if has_few_series && let Some(partitions) = split_by_time(scan, count) {
        return partitions;
    }
    Partition::shares(scan, series, count)
}

/// Cuts the scan's time into ranges with about equally many rows. `None` if it has too few rows.
fn split_by_time(scan: &dyn BatchScan, count: usize) -> Option<Vec<Partition>> {
    let mut blocks = scan.estimate();
    let total_rows: u64 = blocks.iter().map(|(.., rows)| rows).sum();
    if total_rows < MIN_ROWS_TO_SPLIT {
        return None;
    }
    blocks.sort_unstable();

    let all_series_in = |times| Partition { times, ..Partition::of(scan, scan.series().to_vec()) };
    let (mut start, end) = scan.times();
    let mut partitions = Vec::new();
    let mut rows_before = 0;
    for (first, last, block_rows) in blocks {
        while partitions.len() + 1 < count {
            let rows_until_cut = total_rows * (partitions.len() as u64 + 1) / count as u64;
            if rows_until_cut >= rows_before + block_rows {
                break;
            }
            // The cut is in this block, whose rows are taken to be spread evenly over its time.
            let rows_into_block = i128::from(rows_until_cut.saturating_sub(rows_before));
            let length = i128::from(last) - i128::from(first);
            let cut = i128::from(first) + length * rows_into_block / i128::from(block_rows.max(1));
            // Blocks may overlap, and may reach beyond the scan's times.
            let cut = (cut as i64).max(start).min(end - 1);
            partitions.push(all_series_in(start..=cut));
            start = start.max(cut + 1);
        }
        rows_before += block_rows;
    }
    partitions.push(all_series_in(start..=end));
    Some(partitions)
}

impl fmt::Debug for RunAggregateExec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fmt_as(DisplayFormatType::Default, f)
    }
}

impl DisplayAs for RunAggregateExec {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plan = &self.plan;
        let keys: Vec<String> =
            plan.run_keys.exprs.iter().chain(&plan.row_keys).map(ToString::to_string).collect();
        let functions: Vec<&str> =
            plan.functions.iter().map(|function| function.call.name()).collect();
        write!(f, "{}: gby=[{}], aggr=[{}]", self.name(), keys.join(", "), functions.join(", "))?;
        if let Some(filter) = &plan.filter {
            write!(f, ", filter={filter}")?;
        }
        for list in plan.unnesting.iter().flat_map(|unnesting| &unnesting.lists) {
            write!(f, ", unnest={list}")?;
        }
        if plan.needs_only_ends() {
            write!(f, ", blocks=ends")?;
        } else if plan.uses_statistics() {
            write!(f, ", blocks=statistics")?;
        }
        write!(f, ", partitions={} of ", self.partitions.len())?;
        plan.input.fmt_as(format, f)
    }
}

impl ExecutionPlan for RunAggregateExec {
    fn name(&self) -> &str {
        "RunAggregate"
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
        let mut stream = RecordBatchReceiverStreamBuilder::new(self.schema(), 1);
        if let Some(partition) = self.partitions.get(partition).cloned() {
            let plan = self.plan.clone();
            let sender = stream.tx();
            stream.spawn_blocking(move || {
                AggregateSink::new(&plan, &context, sender)?.run(&partition)
            });
        }
        Ok(stream.build())
    }
}
