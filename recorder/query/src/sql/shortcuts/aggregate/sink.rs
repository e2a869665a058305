//! Aggregates the rows of one partition.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, RecordBatch, TimestampNanosecondArray, UInt32Array,
};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{FilterBuilder, take_arrays};
use datafusion::arrow::datatypes::TimestampNanosecondType;
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use tokio::sync::mpsc::Sender;

use super::buckets;
use super::ends::EndBlocks;
use super::function::{Accumulator, End};
use super::groups::Groups;
use super::plan::{Aggregation, TIME};
use super::run_states;
use crate::source::{BatchSink, BlockSummary, Partition, Run, WantedEnds, time_type};
use crate::sql::series::rows_with_value;
use crate::sql::shortcuts::ends::{EndSearch, EndSink, SeriesCounts, Side};
use crate::sql::shortcuts::pipeline::{evaluate_all, new_batch, passing_rows};

/// With more groups, their states go to the final aggregate, which can spill.
const MAX_GROUPS: usize = 1 << 16;

/// The same for groups by fields. Such a group recurs all over the scan, so sending it early would multiply the final aggregate's work.
const MAX_GROUPS_BY_FIELDS: usize = 1 << 20;

pub(super) struct AggregateSink<'p> {
    plan: &'p Aggregation,
    sender: Sender<Result<RecordBatch>>,
    batch_rows: usize,
    state: State,
    reservation: MemoryReservation,
    end_blocks: Option<EndBlocks>,
    /// While the series are read from one end: the functions of that end, each with how many values it has found in each series.
    searching: Vec<(usize, SeriesCounts)>,
    /// Blocks that are not merged yet: series, first time, and the states of all functions.
    blocks: Vec<(u32, i64, Vec<ScalarValue>)>,
    /// The group of each row of a batch.
    row_groups: Vec<usize>,
}

struct State {
    groups: Groups,
    accumulators: Vec<Accumulator>,
}

impl State {
    fn new(plan: &Aggregation) -> Result<Self> {
        let groups = Groups::new(&plan.schema, &plan.is_row_key)?;
        let accumulators =
            plan.functions.iter().map(|it| Accumulator::new(&it.call, plan.is_grouped()));
        Ok(Self { groups, accumulators: accumulators.collect::<Result<_>>()? })
    }

    fn size(&self) -> usize {
        self.groups.bytes() + self.accumulators.iter().map(Accumulator::size).sum::<usize>()
    }
}

impl<'p> AggregateSink<'p> {
    pub fn new(
        plan: &'p Aggregation,
        context: &TaskContext,
        sender: Sender<Result<RecordBatch>>,
    ) -> Result<Self> {
        let consumer = MemoryConsumer::new("RunAggregate").with_can_spill(plan.is_grouped());
        Ok(Self {
            plan,
            sender,
            batch_rows: context.session_config().batch_size(),
            state: State::new(plan)?,
            reservation: consumer.register(context.memory_pool()),
            end_blocks: None,
            searching: Vec::new(),
            blocks: Vec::new(),
            row_groups: Vec::new(),
        })
    }

    pub fn run(mut self, partition: &Partition) -> Result<()> {
        let plan = self.plan;
        if plan.needs_only_ends() && plan.run_keys.key_members.is_empty() {
            self.read_ends(partition)?;
        } else {
            plan.input.scan.read(partition, &plan.columns, &mut self)?;
        }
        self.merge_blocks()?;
        self.emit()
    }

    /// Reads each series from its ends until each function has a value. A row may come twice if they look at both ends, which does not matter to them.
    fn read_ends(&mut self, partition: &Partition) -> Result<()> {
        let plan = self.plan;
        let scan = &*plan.input.scan;
        self.end_blocks = EndBlocks::new(plan, partition);
        let Some(search) = EndSearch::new(scan, partition, 1) else {
            return scan.read(partition, &plan.columns, self);
        };
        for side in [Side::First, Side::Last] {
            let is_of_side =
                |at: &usize| plan.functions[*at].end.as_ref().is_some_and(|end| end.side == side);
            let functions = (0..plan.functions.len()).filter(is_of_side);
            self.searching = functions.map(|at| (at, SeriesCounts::new(partition))).collect();
            if !self.searching.is_empty() {
                search.read(side, &plan.columns, self)?;
            }
        }
        Ok(())
    }

    fn filter_and_update(
        &mut self,
        batch: RecordBatch,
        runs: &[Run],
        keys: &[ArrayRef],
    ) -> Result<()> {
        let (batch, runs) = self.filtered(batch, runs)?;
        if batch.num_rows() > 0 {
            self.update(&batch, runs, keys)?;
        }
        Ok(())
    }

    /// The rows that pass the filter, with their runs.
    fn filtered(&self, batch: RecordBatch, runs: &[Run]) -> Result<(RecordBatch, Vec<Run>)> {
        let Some(filter) = &self.plan.filter else { return Ok((batch, runs.to_vec())) };
        let passes = passing_rows(filter, &batch)?;
        let mut kept = Vec::new();
        let mut rows = 0;
        for (run, own) in Run::with_rows(runs) {
            let passing = passes.slice(own.start, own.len()).count_set_bits();
            rows += passing;
            if passing > 0 {
                kept.push(Run { end: rows, ..*run });
            }
        }
        let passes = FilterBuilder::new(&BooleanArray::new(passes, None)).build();
        let columns = batch.columns().iter().zip(&self.plan.is_kept).map(|(column, is_kept)| {
            // Nothing reads the values of the other columns.
            if *is_kept { passes.filter(column) } else { Ok(column.slice(0, rows)) }
        });
        Ok((new_batch(batch.schema(), columns.collect::<Result<_, _>>()?, rows)?, kept))
    }

    /// Splits runs at the ends of buckets. Also returns the first time of each.
    fn split(&self, batch: &RecordBatch, runs: Vec<Run>) -> (Vec<Run>, Vec<i64>) {
        if self.plan.run_keys.buckets.is_empty() {
            return (runs, Vec::new());
        }
        let times = batch.column(0).as_primitive::<TimestampNanosecondType>().values();
        let (mut pieces, mut first_times, mut start) = (Vec::new(), Vec::new(), 0);
        for run in runs {
            while start < run.end {
                let (own, last) = (
                    &times[start..run.end],
                    buckets::last(&self.plan.run_keys.buckets, times[start]),
                );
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

    /// Numbers the run keys of some series at some times. `times` may be empty if no key depends on them.
    fn number_runs(
        &mut self,
        series: &[u32],
        times: Vec<i64>,
        key_members: &[ArrayRef],
    ) -> Result<Vec<usize>> {
        let keys = &self.plan.run_keys;
        let times: ArrayRef =
            Arc::new(TimestampNanosecondArray::from(times).with_data_type(time_type()));
        let columns = keys.columns.iter().map(|column| match *column {
            TIME => times.clone(),
            column => match keys.key_members.binary_search(&column) {
                Ok(member) => key_members[member].clone(),
                Err(_) => self.plan.input.scan.tag(column, series),
            },
        });
        let batch = new_batch(keys.schema.clone(), columns.collect(), series.len())?;
        self.state.groups.number_runs(&evaluate_all(&keys.exprs, &batch)?, series.len())
    }

    fn update(&mut self, batch: &RecordBatch, runs: Vec<Run>, keys: &[ArrayRef]) -> Result<()> {
        let plan = self.plan;
        let (runs, times) = self.split(batch, runs);
        let series: Vec<u32> = runs.iter().map(|run| run.series).collect();
        let key_rows = UInt32Array::from_iter_values(runs.iter().map(|run| run.key));
        let run_numbers = self.number_runs(&series, times, &take_arrays(keys, &key_rows, None)?)?;
        self.row_groups.clear();
        if !plan.row_keys.is_empty() {
            let row_keys = evaluate_all(&plan.row_keys, batch)?;
            self.state.groups.number_rows(&row_keys, &runs, &run_numbers, &mut self.row_groups)?;
        }
        let total = self.state.groups.len();
        let has_groups_of_runs = plan.is_grouped() && plan.row_keys.is_empty();
        for (at, function) in plan.functions.iter().enumerate() {
            let args = evaluate_all(&function.args, batch)?;
            let passes = function.filter.as_ref().map(|it| passing_rows(it, batch)).transpose()?;
            let accumulator = &mut self.state.accumulators[at];
            let Some(end) = &function.end else {
                if has_groups_of_runs
                    && let Some(state) = &function.plain_state
                    && let Some(states) = run_states::of_runs(state, &args[0], &runs)
                {
                    accumulator.merge(&states, &run_numbers, total)?;
                    continue;
                }
                // The rows are numbered only once a function needs that.
                if has_groups_of_runs && self.row_groups.is_empty() {
                    self.state.groups.number_rows(
                        &[],
                        &runs,
                        &run_numbers,
                        &mut self.row_groups,
                    )?;
                }
                let passes = passes.map(|passes| BooleanArray::new(passes, None));
                accumulator.update(&args, passes.as_ref(), &self.row_groups, total)?;
                continue;
            };
            for rank in 0..end.rows() {
                let rows = end_rows(end, rank, &args[0], passes.as_ref(), &runs);
                let has_value: BooleanArray = rows.iter().map(|row| Some(row.is_some())).collect();
                let places =
                    UInt32Array::from_iter_values(rows.iter().map(|row| row.unwrap_or(0) as u32));
                let args = take_arrays(&args, &places, None)?;
                accumulator.update(&args, Some(&has_value), &run_numbers, total)?;
                if let Some((_, found)) = self.searching.iter_mut().find(|(own, _)| *own == at) {
                    for (series, row) in series.iter().zip(&rows) {
                        found.add(*series, row.is_some().into());
                    }
                }
            }
        }
        self.limit_memory()
    }

    fn merge_blocks(&mut self) -> Result<()> {
        let blocks = std::mem::take(&mut self.blocks);
        if blocks.is_empty() {
            return Ok(());
        }
        let (series, times): (Vec<u32>, Vec<i64>) = blocks.iter().map(|it| (it.0, it.1)).unzip();
        let groups = self.number_runs(&series, times, &[])?;
        let (total, mut next) = (self.state.groups.len(), 0);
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
        let max = if self.plan.row_keys.is_empty() { MAX_GROUPS } else { MAX_GROUPS_BY_FIELDS };
        match self.reservation.try_resize(self.state.size()) {
            Ok(()) if self.state.groups.len() < max => Ok(()),
            Err(error) if !self.plan.is_grouped() => Err(error),
            _ => self.emit(),
        }
    }

    /// Sends the states of all groups, and starts again.
    fn emit(&mut self) -> Result<()> {
        let mut state = std::mem::replace(&mut self.state, State::new(self.plan)?);
        let rows = state.groups.len();
        if rows > 0 {
            let mut columns = state.groups.into_columns()?;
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
        &self.plan.run_keys.key_members
    }

    fn wanted_ends(&self) -> Option<WantedEnds> {
        self.plan.instance_ends()
    }

    fn send(&mut self, batch: RecordBatch, runs: &[Run], keys: &[ArrayRef]) -> Result<bool> {
        match &self.plan.unnesting {
            Some(unnesting) => unnesting.expand(&batch, runs, &mut |batch, runs| {
                self.filter_and_update(batch, runs, keys)
            })?,
            None => self.filter_and_update(batch, runs, keys)?,
        }
        Ok(!self.is_closed())
    }

    fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    fn takes_summaries(&self) -> bool {
        self.end_blocks.is_some() || self.plan.uses_statistics()
    }

    fn offer(&mut self, block: &BlockSummary) -> Result<bool> {
        if let Some(end_blocks) = &self.end_blocks {
            return Ok(end_blocks.excludes(block));
        }
        if buckets::last(&self.plan.run_keys.buckets, block.first) < block.last {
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

impl EndSink for AggregateSink<'_> {
    fn has_enough(&self, series: u32) -> bool {
        self.searching.iter().all(|(at, found)| {
            found.get(series) as usize >= self.plan.functions[*at].end.as_ref().map_or(1, End::rows)
        })
    }
}

/// The row of each run whose value has this rank from one end, among those that pass a function's filter.
fn end_rows(
    end: &End,
    rank: usize,
    values: &ArrayRef,
    passes: Option<&BooleanBuffer>,
    runs: &[Run],
) -> Vec<Option<usize>> {
    let nulls = if end.lists_neighbours {
        Some(rows_with_value(values).into())
    } else if end.ignores_nulls {
        values.logical_nulls()
    } else {
        None
    };
    let counts = |row: &usize| {
        nulls.as_ref().is_none_or(|nulls| nulls.is_valid(*row))
            && passes.is_none_or(|passes| passes.value(*row))
    };
    let end_of = |rows: Range<usize>| match end.side {
        Side::First => rows.filter(counts).nth(rank),
        Side::Last => rows.filter(counts).nth_back(rank),
    };
    Run::with_rows(runs).map(|(_, rows)| end_of(rows)).collect()
}
