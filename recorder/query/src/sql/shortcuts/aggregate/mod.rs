//! A partial aggregate that runs on the scan's threads.
//!
//! A scan delivers runs: rows of one series in time order. So tags, keys of topics and time buckets are looked up once for a run,
//! not for each row. The accumulators and the final aggregate are DataFusion's.

mod buckets;
mod ends;
mod function;
mod groups;
mod plan;
mod run_states;
mod sink;
mod texts;
mod unnest;

use std::fmt;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::stream::RecordBatchReceiverStreamBuilder;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};

use plan::Aggregation;
use sink::AggregateSink;

use super::Shortcuts;
use crate::source::{BatchScan, Partition};

/// Few series with at least this many rows are split by time, so that all threads have work.
const MIN_ROWS_TO_SPLIT: u64 = 1 << 16;
const MIN_SERIES_PER_THREAD: usize = 4;

/// Replaces an aggregate over a scan.
pub(super) fn by_runs(
    old: &AggregateExec,
    shortcuts: &Shortcuts,
) -> Option<Arc<dyn ExecutionPlan>> {
    if old.group_expr().has_grouping_set() || old.limit_options().is_some() {
        return None;
    }
    let in_mode = |mode, groups, input| {
        let (functions, filters) = (old.aggr_expr().to_vec(), old.filter_expr().to_vec());
        AggregateExec::try_new(mode, groups, functions, filters, input, old.input_schema()).ok()
    };
    match old.mode() {
        AggregateMode::Partial => Some(Arc::new(RunAggregateExec::new(old, shortcuts)?)),
        AggregateMode::Single => {
            let partial =
                in_mode(AggregateMode::Partial, old.group_expr().clone(), old.input().clone())?;
            let partial = Arc::new(RunAggregateExec::new(&partial, shortcuts)?);
            let new = in_mode(AggregateMode::Final, old.group_expr().as_final(), partial)?;
            (new.schema() == old.schema()).then(|| Arc::new(new) as _)
        }
        _ => None,
    }
}

struct RunAggregateExec {
    plan: Arc<Aggregation>,
    partitions: Vec<Partition>,
    properties: Arc<PlanProperties>,
}

impl RunAggregateExec {
    fn new(old: &AggregateExec, shortcuts: &Shortcuts) -> Option<Self> {
        let plan = Aggregation::new(old, shortcuts)?;
        let properties = old.properties().clone();
        let scan = &*plan.input.scan;
        let count = properties.partitioning.partition_count();
        let partitions = if plan.instance_ends().is_some() && scan.finds_instance_ends() {
            // Each range of time would have the ends of all instances.
            Partition::shares(scan, scan.series(), count)
        } else {
            split(scan, count)
        };
        Some(Self { plan: Arc::new(plan), partitions, properties })
    }
}

/// At least one partition, and at most `count`.
fn split(scan: &dyn BatchScan, count: usize) -> Vec<Partition> {
    let series = scan.series();
    let has_few_series = count > 1 && series.len() < count * MIN_SERIES_PER_THREAD;
    let mut blocks = if has_few_series { scan.estimate() } else { Vec::new() };
    let rows: u64 = blocks.iter().map(|(.., rows)| rows).sum();
    if rows < MIN_ROWS_TO_SPLIT {
        return Partition::shares(scan, series, count);
    }
    blocks.sort_unstable();
    let (mut start, end) = scan.times();
    let (mut partitions, mut before) = (Vec::new(), 0);
    let part = |times| Partition { times, ..Partition::of(scan, series.to_vec()) };
    for (first, last, own) in blocks {
        // Rows are taken to be spread evenly over a block.
        while let share = rows * (partitions.len() as u64 + 1) / count as u64
            && share < before + own
            && partitions.len() + 1 < count
        {
            let length = i128::from(last) - i128::from(first);
            let cut = i128::from(first)
                + length * i128::from(share.saturating_sub(before)) / i128::from(own.max(1));
            let cut = (cut as i64).max(start).min(end - 1);
            partitions.push(part(start..=cut));
            start = start.max(cut + 1);
        }
        before += own;
    }
    partitions.push(part(start..=end));
    partitions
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
        let functions: Vec<&str> = plan.functions.iter().map(|it| it.call.name()).collect();
        write!(f, "{}: gby=[{}], aggr=[{}]", self.name(), keys.join(", "), functions.join(", "))?;
        plan.filter.iter().try_for_each(|filter| write!(f, ", filter={filter}"))?;
        for list in plan.unnesting.iter().flat_map(|unnesting| &unnesting.lists) {
            write!(f, ", unnest={list}")?;
        }
        let blocks = match () {
            () if plan.needs_only_ends() => ", blocks=ends",
            () if plan.uses_statistics() => ", blocks=statistics",
            () => "",
        };
        write!(f, "{blocks}, partitions={} of ", self.partitions.len())?;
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
            let (plan, sender) = (self.plan.clone(), stream.tx());
            stream.spawn_blocking(move || {
                AggregateSink::new(&plan, &context, sender)?.run(&partition)
            });
        }
        Ok(stream.build())
    }
}
