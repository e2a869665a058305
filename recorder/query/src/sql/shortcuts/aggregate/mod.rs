//! A partial aggregate that runs on the scan's threads, for groups by tags, keys of topics and time buckets.
//!
//! A scan delivers runs: rows of one series in time order. So the group changes only at the end of a run or bucket, and is looked up
//! there, not for each row. The accumulators and the final aggregate are DataFusion's.

mod buckets;
mod ends;
mod function;
mod sink;

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::utils::reassign_expr_columns;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::stream::RecordBatchReceiverStreamBuilder;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use tidewire_influxql::calendar::Buckets;

use function::Function;
use sink::AggregateSink;

use super::pipeline::{Expr, Pipeline};
use super::{Shortcut, Shortcuts};
use crate::source::{BatchScan, Partition, Role};
use crate::sql::ScanExec;

/// The index of `time` in every table.
const TIME: usize = 0;

/// Few series with at least this many rows are split by time, so that all threads have work.
const MIN_ROWS_TO_SPLIT: u64 = 1 << 16;
const MIN_SERIES_PER_THREAD: usize = 4;

/// Replaces an aggregate over a scan, if each of its keys is constant within a run and bucket.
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

/// What all partitions compute.
struct Aggregation {
    input: ScanExec,
    /// The columns of the table that are read for each row. The filter and the functions refer to these.
    columns: Vec<usize>,
    /// Whether each of them is needed after the filter.
    is_kept: Vec<bool>,
    filter: Option<Expr>,
    functions: Vec<Function>,
    /// The columns of the table that are read once for each run. The keys refer to these.
    key_columns: Vec<usize>,
    /// Those of them that are in the payload.
    run_keys: Vec<usize>,
    key_schema: SchemaRef,
    keys: Vec<Expr>,
    /// Those of each key that depends on time. If there are any, the time is the first of `columns`.
    buckets: Vec<Buckets>,
    /// The keys, then the states of the functions.
    schema: SchemaRef,
}

impl RunAggregateExec {
    fn new(old: &AggregateExec, shortcuts: &Shortcuts) -> Option<Self> {
        let input = Pipeline::of(old.input()).filter(|input| input.hash.is_none())?;
        if input.scan.sharded().is_some() {
            // Its batches have no runs. The workers apply this shortcut.
            return None;
        }
        let table = &input.scan.table;
        let keys = old.group_expr().expr().iter().map(|(key, _)| input.resolve(key));
        let keys: Vec<Expr> = keys.collect::<Option<_>>()?;
        let is_tag = |column: &usize| matches!(table.role_at(*column), Role::Tag | Role::Key);
        let by_time = keys.iter().filter(|key| !input.table_columns(key).iter().all(is_tag));
        let buckets: Vec<_> = by_time.map(|key| buckets::of(key, &input)).collect::<Option<_>>()?;
        let functions = old.aggr_expr().iter().zip(old.filter_expr());
        let functions = functions.map(|(it, filter)| Function::of(it, filter.as_ref(), &input));
        let mut functions: Vec<Function> = functions.collect::<Option<_>>()?;

        let columns_of = |exprs: &mut dyn Iterator<Item = &Expr>, with_time: bool| {
            let all = exprs.flat_map(|expr| input.table_columns(expr));
            let mut all: Vec<usize> = all.chain(with_time.then_some(TIME)).collect();
            all.sort_unstable();
            all.dedup();
            all
        };
        let exprs = || functions.iter().flat_map(Function::exprs);
        let kept = columns_of(&mut exprs(), !buckets.is_empty());
        let columns = columns_of(&mut exprs().chain(&input.filter), !buckets.is_empty());
        let key_columns = columns_of(&mut keys.iter(), false);
        let run_keys: Vec<usize> =
            key_columns.iter().copied().filter(|it| table.role_at(*it) == Role::Key).collect();
        let schema = table.scan_schema().project(&columns).ok()?;
        let key_schema = Arc::new(table.scan_schema().project(&key_columns).ok()?);
        let keys = keys.into_iter().map(|key| reassign_expr_columns(key, &key_schema).ok());
        let keys = keys.collect::<Option<_>>()?;
        for function in &mut functions {
            function.bind(
                &schema,
                shortcuts.has(Shortcut::Statistics),
                shortcuts.has(Shortcut::Ends),
            )?;
        }
        let filter = input.filter.clone().map(|it| reassign_expr_columns(it, &schema));
        let plan = Aggregation {
            input: input.scan.clone(),
            is_kept: columns.iter().map(|column| kept.binary_search(column).is_ok()).collect(),
            columns,
            filter: filter.transpose().ok()?,
            functions,
            key_columns,
            run_keys,
            key_schema,
            keys,
            buckets,
            schema: old.schema(),
        };
        let properties = old.properties().clone();
        let partitions = split(&*input.scan.scan, properties.partitioning.partition_count());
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
        let keys: Vec<String> = plan.keys.iter().map(ToString::to_string).collect();
        let functions: Vec<&str> = plan.functions.iter().map(|it| it.call.name()).collect();
        write!(f, "{}: gby=[{}], aggr=[{}]", self.name(), keys.join(", "), functions.join(", "))?;
        plan.filter.iter().try_for_each(|filter| write!(f, ", filter={filter}"))?;
        let blocks = match () {
            () if plan.needs_only_ends() => ", blocks=ends",
            () if plan.uses_statistics() => ", blocks=statistics",
            () => "",
        };
        write!(f, "{blocks}, partitions={} of ", self.partitions.len())?;
        plan.input.fmt_as(format, f)
    }
}

impl Aggregation {
    /// Whether all functions can be computed from the statistics of a block.
    fn uses_statistics(&self) -> bool {
        self.filter.is_none()
            && self.run_keys.is_empty()
            && self.functions.iter().all(|it| it.statistic.is_some())
    }

    /// Whether only the first and last rows of each series matter.
    fn needs_only_ends(&self) -> bool {
        let all = !self.functions.is_empty() && self.functions.iter().all(|it| it.end.is_some());
        all && self.filter.is_none() && self.buckets.is_empty() && self.run_keys.is_empty()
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
