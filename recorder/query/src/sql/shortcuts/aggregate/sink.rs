//! Aggregates the rows of one partition.

use std::iter::repeat_n;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, TimestampNanosecondArray,
    UInt32Array,
};
use datafusion::arrow::compute::{FilterBuilder, prep_null_mask_filter, take_arrays};
use datafusion::arrow::datatypes::{SchemaRef, TimestampNanosecondType};
use datafusion::common::cast::as_boolean_array;
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::logical_expr::EmitTo;
use datafusion::physical_plan::aggregates::group_values::{GroupValues, new_group_values};
use datafusion::physical_plan::aggregates::order::GroupOrdering;
use tokio::sync::mpsc::Sender;

use super::ends::Ends;
use super::function::{Accumulator, End};
use super::{Aggregation, TIME, buckets};
use crate::source::{BatchSink, BlockSummary, Partition, Run, time_type};
use crate::sql::shortcuts::pipeline::Expr;

/// With more groups, their states go to the final aggregate, which can spill.
const MAX_GROUPS: usize = 1 << 16;

pub(super) struct AggregateSink<'p> {
    plan: &'p Aggregation,
    sender: Sender<Result<RecordBatch>>,
    batch_rows: usize,
    state: State,
    reservation: MemoryReservation,
    ends: Option<Ends>,
    /// Blocks that are not merged yet: series, first time, and the states of all functions.
    blocks: Vec<(u32, i64, Vec<ScalarValue>)>,
    /// The group of each row of a batch.
    row_groups: Vec<usize>,
}

struct State {
    /// `None` without `GROUP BY`.
    groups: Option<Box<dyn GroupValues>>,
    accumulators: Vec<Accumulator>,
}

impl State {
    fn new(plan: &Aggregation) -> Result<Self> {
        let is_grouped = !plan.keys.is_empty();
        let keys = Arc::new(plan.schema.project(&Vec::from_iter(0..plan.keys.len()))?);
        let groups =
            is_grouped.then(|| new_group_values(keys, &GroupOrdering::None)).transpose()?;
        let accumulators = plan.functions.iter().map(|it| Accumulator::new(&it.call, is_grouped));
        Ok(Self { groups, accumulators: accumulators.collect::<Result<_>>()? })
    }

    fn len(&self) -> usize {
        self.groups.as_ref().map_or(1, |groups| groups.len())
    }

    fn size(&self) -> usize {
        let groups = self.groups.as_ref().map_or(0, |groups| groups.size());
        groups + self.accumulators.iter().map(Accumulator::size).sum::<usize>()
    }
}

impl<'p> AggregateSink<'p> {
    pub fn new(
        plan: &'p Aggregation,
        context: &TaskContext,
        sender: Sender<Result<RecordBatch>>,
    ) -> Result<Self> {
        let consumer = MemoryConsumer::new("RunAggregate").with_can_spill(!plan.keys.is_empty());
        Ok(Self {
            plan,
            sender,
            batch_rows: context.session_config().batch_size(),
            state: State::new(plan)?,
            reservation: consumer.register(context.memory_pool()),
            ends: None,
            blocks: Vec::new(),
            row_groups: Vec::new(),
        })
    }

    pub fn run(mut self, partition: &Partition) -> Result<()> {
        let plan = self.plan;
        self.ends = plan.needs_only_ends().then(|| Ends::new(plan, partition));
        plan.input.scan.read(partition, &plan.columns, &mut self)?;
        self.merge_blocks()?;
        self.emit()
    }

    /// The rows that pass the filter, with their runs.
    fn filtered(&self, batch: RecordBatch, runs: &[Run]) -> Result<(RecordBatch, Vec<Run>)> {
        let Some(filter) = &self.plan.filter else { return Ok((batch, runs.to_vec())) };
        let passes = evaluate(filter, &batch)?;
        let passes = match as_boolean_array(&passes)? {
            passes if passes.null_count() > 0 => prep_null_mask_filter(passes),
            passes => passes.clone(),
        };
        let (mut kept, mut start, mut rows) = (Vec::new(), 0, 0);
        for run in runs {
            rows += passes.values().slice(start, run.end - start).count_set_bits();
            if rows > kept.last().map_or(0, |last: &Run| last.end) {
                kept.push(Run { end: rows, ..*run });
            }
            start = run.end;
        }
        let passes = FilterBuilder::new(&passes).build();
        let columns = batch.columns().iter().zip(&self.plan.is_kept).map(|(column, is_kept)| {
            // Nothing reads the values of the other columns.
            if *is_kept { passes.filter(column) } else { Ok(column.slice(0, rows)) }
        });
        Ok((new_batch(batch.schema(), columns.collect::<Result<_, _>>()?, rows)?, kept))
    }

    /// Splits runs at the ends of buckets. Also returns the first time of each.
    fn split(&self, batch: &RecordBatch, runs: Vec<Run>) -> (Vec<Run>, Vec<i64>) {
        if self.plan.buckets.is_empty() {
            return (runs, Vec::new());
        }
        let times = batch.column(0).as_primitive::<TimestampNanosecondType>().values();
        let (mut pieces, mut first_times, mut start) = (Vec::new(), Vec::new(), 0);
        for run in runs {
            while start < run.end {
                let (own, last) =
                    (&times[start..run.end], buckets::last(&self.plan.buckets, times[start]));
                debug_assert!(own.len() < 2 || own[0] <= own[1], "a run ascends by time");
                // Buckets may be short or long, so the search begins near the start.
                let mut bound = 1;
                while bound < own.len() && own[bound] <= last {
                    bound *= 2;
                }
                start += own[..bound.min(own.len())].partition_point(|time| *time <= last).max(1);
                pieces.push(Run { end: start, ..run });
                first_times.push(own[0]);
            }
        }
        (pieces, first_times)
    }

    /// The groups of some series at some times. `times` may be empty if no key depends on them. `keys` are the run keys.
    fn groups_of(
        &mut self,
        series: &[u32],
        times: Vec<i64>,
        keys: &[ArrayRef],
    ) -> Result<Vec<usize>> {
        let (plan, mut found) = (self.plan, Vec::new());
        let Some(groups) = &mut self.state.groups else { return Ok(vec![0; series.len()]) };
        let times: ArrayRef =
            Arc::new(TimestampNanosecondArray::from(times).with_data_type(time_type()));
        let columns = plan.key_columns.iter().map(|column| match *column {
            TIME => times.clone(),
            column => match plan.run_keys.binary_search(&column) {
                Ok(key) => keys[key].clone(),
                Err(_) => plan.input.scan.tag(column, series),
            },
        });
        let batch = new_batch(plan.key_schema.clone(), columns.collect(), series.len())?;
        groups.intern(&evaluate_all(&plan.keys, &batch)?, &mut found)?;
        Ok(found)
    }

    fn update(&mut self, batch: &RecordBatch, runs: Vec<Run>, keys: &[ArrayRef]) -> Result<()> {
        let (runs, times) = self.split(batch, runs);
        let series: Vec<u32> = runs.iter().map(|run| run.series).collect();
        let keys = take_arrays(
            keys,
            &UInt32Array::from_iter_values(runs.iter().map(|run| run.key)),
            None,
        )?;
        let groups = self.groups_of(&series, times, &keys)?;
        let total = self.state.len();
        self.row_groups.clear();
        if self.state.groups.is_some() && self.plan.functions.iter().any(|it| it.end.is_none()) {
            for (run, group) in runs.iter().zip(&groups) {
                self.row_groups.extend(repeat_n(*group, run.end - self.row_groups.len()));
            }
        }
        for (function, accumulator) in self.plan.functions.iter().zip(&mut self.state.accumulators)
        {
            let args = evaluate_all(&function.args, batch)?;
            if let Some(end) = &function.end {
                let args = take_arrays(&args, &end_rows(end, &args[0], &runs), None)?;
                accumulator.update(&args, None, &groups, total)?;
                continue;
            }
            let passes = function.filter.as_ref().map(|it| evaluate(it, batch)).transpose()?;
            let passes = passes.as_deref().map(as_boolean_array).transpose()?;
            accumulator.update(&args, passes, &self.row_groups, total)?;
        }
        self.limit_memory()
    }

    fn merge_blocks(&mut self) -> Result<()> {
        let blocks = std::mem::take(&mut self.blocks);
        if blocks.is_empty() {
            return Ok(());
        }
        let (series, times): (Vec<u32>, Vec<i64>) = blocks.iter().map(|it| (it.0, it.1)).unzip();
        let groups = self.groups_of(&series, times, &[])?;
        let (total, mut next) = (self.state.len(), 0);
        for (function, accumulator) in self.plan.functions.iter().zip(&mut self.state.accumulators)
        {
            let fields = next..next + function.call.state_fields()?.len();
            next = fields.end;
            let states = fields
                .map(|at| ScalarValue::iter_to_array(blocks.iter().map(|it| it.2[at].clone())));
            accumulator.merge(&states.collect::<Result<Vec<_>>>()?, &groups, total)?;
        }
        self.limit_memory()
    }

    fn limit_memory(&mut self) -> Result<()> {
        match self.reservation.try_resize(self.state.size()) {
            Ok(()) if self.state.len() < MAX_GROUPS => Ok(()),
            Err(error) if self.state.groups.is_none() => Err(error),
            _ => self.emit(),
        }
    }

    /// Sends the states of all groups, and starts again.
    fn emit(&mut self) -> Result<()> {
        let mut state = std::mem::replace(&mut self.state, State::new(self.plan)?);
        let rows = state.len();
        if rows > 0 {
            let keys = state.groups.as_mut().map(|groups| groups.emit(EmitTo::All));
            let mut columns = keys.transpose()?.unwrap_or_default();
            for accumulator in &mut state.accumulators {
                columns.extend(accumulator.state()?);
            }
            let all = new_batch(self.plan.schema.clone(), columns, rows)?;
            for start in (0..rows).step_by(self.batch_rows) {
                // If the receiver is gone, `is_closed` ends the scan.
                let _ = self
                    .sender
                    .blocking_send(Ok(all.slice(start, self.batch_rows.min(rows - start))));
            }
        }
        self.reservation.free();
        Ok(())
    }
}

impl BatchSink for AggregateSink<'_> {
    fn batch_rows(&self) -> usize {
        self.batch_rows
    }

    fn run_keys(&self) -> &[usize] {
        &self.plan.run_keys
    }

    fn send(&mut self, batch: RecordBatch, runs: &[Run], keys: &[ArrayRef]) -> Result<bool> {
        let (batch, runs) = self.filtered(batch, runs)?;
        if batch.num_rows() > 0 {
            self.update(&batch, runs, keys)?;
        }
        Ok(!self.is_closed())
    }

    fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    fn takes_summaries(&self) -> bool {
        self.ends.is_some() || self.plan.uses_statistics()
    }

    fn offer(&mut self, block: &BlockSummary) -> Result<bool> {
        if let Some(ends) = &self.ends {
            return Ok(ends.excludes(block));
        }
        if buckets::last(&self.plan.buckets, block.first) < block.last {
            return Ok(false);
        }
        let states = self.plan.functions.iter().map(|it| it.statistic.as_ref()?.state(block));
        let Some(states) = states.collect::<Option<Vec<_>>>() else { return Ok(false) };
        self.blocks.push((block.series, block.first, states.concat()));
        if self.blocks.len() * self.plan.functions.len().max(1) >= self.batch_rows {
            self.merge_blocks()?;
        }
        Ok(true)
    }
}

/// The row of each run that has its first or last value.
fn end_rows(end: &End, values: &ArrayRef, runs: &[Run]) -> UInt32Array {
    let nulls = values.logical_nulls().filter(|_| end.ignores_nulls);
    let counts = |row: &usize| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(*row));
    let mut start = 0;
    let rows = runs.iter().map(|run| {
        let mut rows = std::mem::replace(&mut start, run.end)..run.end;
        let row = if end.is_first { rows.find(counts) } else { rows.rfind(counts) };
        row.unwrap_or(run.end - 1) as u32
    });
    UInt32Array::from_iter_values(rows)
}

fn evaluate(expr: &Expr, batch: &RecordBatch) -> Result<ArrayRef> {
    expr.evaluate(batch)?.into_array(batch.num_rows())
}

fn evaluate_all(exprs: &[Expr], batch: &RecordBatch) -> Result<Vec<ArrayRef>> {
    exprs.iter().map(|expr| evaluate(expr, batch)).collect()
}

fn new_batch(schema: SchemaRef, columns: Vec<ArrayRef>, rows: usize) -> Result<RecordBatch> {
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    Ok(RecordBatch::try_new_with_options(schema, columns, &options)?)
}
