//! Aggregates the rows of one partition, on the thread that scans it.
//!
//! The scan sends batches that consist of *runs*: time-ordered rows of one series. Each batch is
//! unnested and filtered, its runs are cut at the borders of time buckets, and the pieces go to the
//! accumulators of their groups. *Run keys* are the group keys that are constant within such a
//! piece, and *row keys* the others.
//!
//! The scan may also offer the statistics of a stored block, which can stand in for its rows or
//! rule them out. The result is the states of the groups, which DataFusion's final aggregate
//! merges.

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

use super::accumulator::AnyAccumulator;
use super::ends::EndBlocks;
use super::function::EndFunction;
use super::groups::GroupNumbers;
use super::plan::{Aggregation, TIME_COLUMN};
use super::{buckets, run_states};
use crate::source::{BatchSink, BlockSummary, Partition, SeriesRun, WantedEnds, time_type};
use crate::sql::scalars::array_of;
use crate::sql::series::rows_with_value;
use crate::sql::shortcuts::ends::{EndSearch, EndSink, SeriesCounts, SeriesEnd};
use crate::sql::shortcuts::pipeline::{evaluate_all, new_batch, passing_rows};

/// With more groups, their states go to the final aggregate, which can spill.
const MAX_GROUPS: usize = 1 << 16;

/// The limit if there are row keys. Such a group recurs all over the scan, so sending it early
/// would multiply the final aggregate's work.
const MAX_GROUPS_BY_FIELDS: usize = 1 << 20;

pub(super) struct AggregateSink<'p> {
    plan: &'p Aggregation,
    sender: Sender<Result<RecordBatch>>,
    batch_rows: usize,
    state: GroupStates,
    reservation: MemoryReservation,
    end_blocks: Option<EndBlocks>,
    /// While the series are read from one end, this has the functions of that end.
    searching: Vec<EndProgress>,
    blocks: Vec<PendingBlock>,
    /// The group of each row of the current batch. It is empty until that is needed.
    row_groups: Vec<usize>,
}

/// How many values a function has found so far at its end of each series.
struct EndProgress {
    /// An index into [`Aggregation::functions`].
    function: usize,
    found: SeriesCounts,
}

/// A block whose statistics stand in for its rows, and are not merged yet.
struct PendingBlock {
    series: u32,
    first_time: i64,
    /// The state fields of all functions, one after the other.
    states: Vec<ScalarValue>,
}

/// The runs of a batch, none of which crosses the border of a bucket.
struct NumberedRuns {
    runs: Vec<SeriesRun>,
    /// The number of each run's keys. Without row keys, that is its group.
    numbers: Vec<usize>,
}

/// The groups since the last output, with an accumulator for each function.
struct GroupStates {
    groups: GroupNumbers,
    accumulators: Vec<AnyAccumulator>,
}

impl GroupStates {
    fn new(plan: &Aggregation) -> Result<Self> {
        let groups = GroupNumbers::new(&plan.schema, &plan.is_row_key)?;
        let accumulators = plan
            .functions
            .iter()
            .map(|function| AnyAccumulator::new(&function.call, plan.is_grouped()));
        Ok(Self { groups, accumulators: accumulators.collect::<Result<_>>()? })
    }

    fn size(&self) -> usize {
        self.groups.bytes() + self.accumulators.iter().map(AnyAccumulator::size).sum::<usize>()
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
            state: GroupStates::new(plan)?,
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

    /// Reads each series from its ends until each function has a value. A row may come twice if
    /// they look at both ends, which does not matter to them.
    fn read_ends(&mut self, partition: &Partition) -> Result<()> {
        let plan = self.plan;
        let scan = &*plan.input.scan;
        self.end_blocks = EndBlocks::new(plan, partition);
        let Some(search) = EndSearch::new(scan, partition, 1) else {
            return scan.read(partition, &plan.columns, self);
        };

        for side in [SeriesEnd::First, SeriesEnd::Last] {
            self.searching.clear();
            for (index, function) in plan.functions.iter().enumerate() {
                if function.end.as_ref().is_some_and(|end| end.side == side) {
                    let found = SeriesCounts::new(partition);
                    self.searching.push(EndProgress { function: index, found });
                }
            }
            if !self.searching.is_empty() {
                search.read(side, &plan.columns, self)?;
            }
        }
        Ok(())
    }

    fn filter_and_update(
        &mut self,
        batch: RecordBatch,
        runs: &[SeriesRun],
        keys: &[ArrayRef],
    ) -> Result<()> {
        let (batch, runs) = self.filtered(batch, runs)?;
        if batch.num_rows() > 0 {
            self.update(&batch, runs, keys)?;
        }
        Ok(())
    }

    /// The rows that pass the filter, with their runs.
    fn filtered(
        &self,
        batch: RecordBatch,
        runs: &[SeriesRun],
    ) -> Result<(RecordBatch, Vec<SeriesRun>)> {
        let Some(filter) = &self.plan.filter else { return Ok((batch, runs.to_vec())) };
        let passes = passing_rows(filter, &batch)?;
        let mut kept = Vec::new();
        let mut rows = 0;
        for (run, run_rows) in SeriesRun::with_rows(runs) {
            let passing = passes.slice(run_rows.start, run_rows.len()).count_set_bits();
            rows += passing;
            if passing > 0 {
                kept.push(SeriesRun { end: rows, ..*run });
            }
        }

        let passes = FilterBuilder::new(&BooleanArray::new(passes, None)).build();
        let columns = batch.columns().iter().zip(&self.plan.is_kept).map(|(column, is_kept)| {
            // Nothing reads the values of the other columns, so they only need the right length.
            if *is_kept { passes.filter(column) } else { Ok(column.slice(0, rows)) }
        });
        Ok((new_batch(batch.schema(), columns.collect::<Result<_, _>>()?, rows)?, kept))
    }

    /// Splits runs at the ends of buckets. Also returns the first time of each.
    fn split_at_buckets(
        &self,
        batch: &RecordBatch,
        runs: Vec<SeriesRun>,
    ) -> (Vec<SeriesRun>, Vec<i64>) {
        if self.plan.run_keys.buckets.is_empty() {
            return (runs, Vec::new());
        }
        let times = batch.column(0).as_primitive::<TimestampNanosecondType>().values();
        let mut pieces = Vec::new();
        let mut first_times = Vec::new();
        let mut start = 0;
        for run in runs {
            while start < run.end {
                let rest = &times[start..run.end];
                let last = buckets::last_time(&self.plan.run_keys.buckets, rest[0]);
                start += rows_until(rest, last).max(1);
                pieces.push(SeriesRun { end: start, ..run });
                first_times.push(rest[0]);
            }
        }
        (pieces, first_times)
    }

    /// Numbers the run keys of some series at some times. `times` may be empty if no key depends on
    /// them.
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
            TIME_COLUMN => times.clone(),
            column => match keys.key_members.binary_search(&column) {
                Ok(member) => key_members[member].clone(),
                Err(_) => self.plan.input.scan.tag(column, series),
            },
        });
        let batch = new_batch(keys.schema.clone(), columns.collect(), series.len())?;
        self.state.groups.number_runs(&evaluate_all(&keys.exprs, &batch)?, series.len())
    }

    /// Adds filtered rows to all accumulators. `keys` has the key members that the runs refer to.
    fn update(
        &mut self,
        batch: &RecordBatch,
        runs: Vec<SeriesRun>,
        keys: &[ArrayRef],
    ) -> Result<()> {
        let plan = self.plan;
        let (runs, times) = self.split_at_buckets(batch, runs);
        let series: Vec<u32> = runs.iter().map(|run| run.series).collect();
        let key_rows = UInt32Array::from_iter_values(runs.iter().map(|run| run.key));
        let numbers = self.number_runs(&series, times, &take_arrays(keys, &key_rows, None)?)?;

        self.row_groups.clear();
        if !plan.row_keys.is_empty() {
            let row_keys = evaluate_all(&plan.row_keys, batch)?;
            self.state.groups.number_rows(&row_keys, &runs, &numbers, &mut self.row_groups)?;
        }

        let runs = NumberedRuns { runs, numbers };
        for (index, function) in plan.functions.iter().enumerate() {
            let args = evaluate_all(&function.args, batch)?;
            let passes =
                function.filter.as_ref().map(|filter| passing_rows(filter, batch)).transpose()?;
            match &function.end {
                Some(end) => self.add_end_rows(index, end, &args, passes, &runs)?,
                None => self.add_all_rows(index, &args, passes, &runs)?,
            }
        }
        self.limit_memory()
    }

    /// Updates the function of this index with the rows that pass its `FILTER`.
    fn add_all_rows(
        &mut self,
        function: usize,
        args: &[ArrayRef],
        passes: Option<BooleanBuffer>,
        NumberedRuns { runs, numbers }: &NumberedRuns,
    ) -> Result<()> {
        let group_count = self.state.groups.len();
        let accumulator = &mut self.state.accumulators[function];
        let has_groups_of_runs = self.plan.is_grouped() && self.plan.row_keys.is_empty();
        if has_groups_of_runs {
            if let Some(state) = &self.plan.functions[function].plain_state
                && let Some(states) = run_states::of_runs(state, &args[0], runs)
            {
                return accumulator.merge(&states, numbers, group_count);
            }
            // The rows are numbered only once a function needs that.
            if self.row_groups.is_empty() {
                self.state.groups.number_rows(&[], runs, numbers, &mut self.row_groups)?;
            }
        }
        let passes = passes.map(|passes| BooleanArray::new(passes, None));
        accumulator.update(args, passes.as_ref(), &self.row_groups, group_count)
    }

    /// Updates the function of this index with only the first or last values of each run.
    fn add_end_rows(
        &mut self,
        function: usize,
        end: &EndFunction,
        args: &[ArrayRef],
        passes: Option<BooleanBuffer>,
        NumberedRuns { runs, numbers }: &NumberedRuns,
    ) -> Result<()> {
        let group_count = self.state.groups.len();
        let accumulator = &mut self.state.accumulators[function];
        let mut progress = self.searching.iter_mut().find(|progress| progress.function == function);
        for rank in 0..end.rows() {
            let rows = end_rows(end, rank, &args[0], passes.as_ref(), runs);
            // The accumulator has to see each new group. So a run without a value gets an arbitrary
            // row, which is filtered out.
            let has_value: BooleanArray = rows.iter().map(|row| Some(row.is_some())).collect();
            let places =
                UInt32Array::from_iter_values(rows.iter().map(|row| row.unwrap_or(0) as u32));
            let args = take_arrays(args, &places, None)?;
            accumulator.update(&args, Some(&has_value), numbers, group_count)?;

            if let Some(progress) = &mut progress {
                for (run, row) in runs.iter().zip(&rows) {
                    progress.found.add(run.series, row.is_some().into());
                }
            }
        }
        Ok(())
    }

    /// Merges the states of the pending blocks into the accumulators.
    fn merge_blocks(&mut self) -> Result<()> {
        let blocks = std::mem::take(&mut self.blocks);
        if blocks.is_empty() {
            return Ok(());
        }
        let series: Vec<u32> = blocks.iter().map(|block| block.series).collect();
        let times = blocks.iter().map(|block| block.first_time).collect();
        let groups = self.number_runs(&series, times, &[])?;
        let group_count = self.state.groups.len();

        let mut next_field = 0;
        for (function, accumulator) in self.plan.functions.iter().zip(&mut self.state.accumulators)
        {
            let fields = next_field..next_field + function.call.state_fields()?.len();
            next_field = fields.end;
            let states = fields
                .map(|field| array_of(blocks.iter().map(|block| block.states[field].clone())));
            accumulator.merge(&states.collect::<Result<Vec<_>>>()?, &groups, group_count)?;
        }
        self.limit_memory()
    }

    /// Emits the groups early if they are too many, or if the pool has no memory for them. Without
    /// `GROUP BY`, a lack of memory is an error.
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
        let mut state = std::mem::replace(&mut self.state, GroupStates::new(self.plan)?);
        let rows = state.groups.len();
        if rows > 0 {
            let mut columns = state.groups.into_columns()?;
            for accumulator in &mut state.accumulators {
                columns.extend(accumulator.state()?);
            }
            let output = new_batch(self.plan.schema.clone(), columns, rows)?;
            for start in (0..rows).step_by(self.batch_rows) {
                let batch = output.slice(start, self.batch_rows.min(rows - start));
                // If the receiver is gone, `is_closed` ends the scan.
                let _ = self.sender.blocking_send(Ok(batch));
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

    fn send(&mut self, batch: RecordBatch, runs: &[SeriesRun], keys: &[ArrayRef]) -> Result<bool> {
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

    /// Returns `true` if the scan need not read the rows of this block.
    fn offer(&mut self, block: &BlockSummary) -> Result<bool> {
        if let Some(end_blocks) = &self.end_blocks {
            return Ok(end_blocks.excludes(block));
        }

        // The statistics of a block that spans several buckets cannot be divided among them.
        if buckets::last_time(&self.plan.run_keys.buckets, block.first) < block.last {
            return Ok(false);
        }
        let states =
            self.plan.functions.iter().map(|function| function.statistic.as_ref()?.state(block));
        let Some(states) = states.collect::<Option<Vec<_>>>() else { return Ok(false) };
        self.blocks.push(PendingBlock {
            series: block.series,
            first_time: block.first,
            states: states.concat(),
        });
        if self.blocks.len() * self.plan.functions.len().max(1) >= self.batch_rows {
            self.merge_blocks()?;
        }
        Ok(true)
    }
}

impl EndSink for AggregateSink<'_> {
    fn has_enough(&self, series: u32) -> bool {
        self.searching.iter().all(|progress| {
            let needed =
                self.plan.functions[progress.function].end.as_ref().map_or(1, EndFunction::rows);
            progress.found.get(series) as usize >= needed
        })
    }
}

/// How many of the ascending `times` are at or before `last`.
#[inline]
fn rows_until(times: &[i64], last: i64) -> usize {
    debug_assert!(times.len() < 2 || times[0] <= times[1], "a run ascends by time");
    // Buckets may be short or long, so the search begins near the start and doubles its reach.
    let mut bound = 1;
    while bound < times.len() && times[bound] <= last {
        bound *= 2;
    }
    times[..bound.min(times.len())].partition_point(|time| *time <= last)
}

/// The row of each run whose value has this rank from one end, among those that pass a function's
/// filter.
fn end_rows(
    end: &EndFunction,
    rank: usize,
    values: &ArrayRef,
    passes: Option<&BooleanBuffer>,
    runs: &[SeriesRun],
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
        SeriesEnd::First => rows.filter(counts).nth(rank),
        SeriesEnd::Last => rows.filter(counts).nth_back(rank),
    };
    SeriesRun::with_rows(runs).map(|(_, rows)| end_of(rows)).collect()
}
