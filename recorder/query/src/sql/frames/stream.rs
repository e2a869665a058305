//! Runs the frame operator on one stream of batches, which is sorted by partition and order.
//!
//! A frame may reach into later batches. So each batch is held until the frames of all its rows are
//! complete, and is then passed on with the results. A [`FrameFinder`] finds the frames of each
//! distinct window, and a [`FrameEvaluator`] computes each function over them.

use std::collections::VecDeque;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::memory_pool::MemoryReservation;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::window::{
    PlainAggregateWindowExpr, SlidingAggregateWindowExpr, WindowExpr,
};
use datafusion::physical_plan::metrics::BaselineMetrics;
use futures::TryStreamExt;

use super::bounds::FrameFinder;
use super::call::FrameCall;
use super::changes::KeyChanges;
use super::functions::{FrameEvaluator, WindowCall};
use crate::sql::batch_bytes;
use crate::sql::shortcuts::pipeline::evaluate_all;

/// Longer batches are split, so that the positions and states of one stay in the CPU cache.
const MAX_BATCH_ROWS: usize = 8192;

/// A few batches and short frames need no reservation, as in other operators that stream.
const UNRESERVED_BYTES: usize = 16 << 20;

/// A column that the operator computes.
#[derive(Clone, Debug)]
pub(super) struct FramedColumn {
    pub function: Arc<dyn WindowExpr>,
    call: FrameCall,
    is_distinct: bool,
    ignores_nulls: bool,
    /// The results are inserted at this index among the output's columns.
    index: usize,
}

impl FramedColumn {
    /// `None` if the function uses no frame.
    pub fn of(function: &Arc<dyn WindowExpr>, index: usize) -> Option<Self> {
        let aggregate = aggregate_of(&**function)?;
        Some(Self {
            function: function.clone(),
            call: aggregate.fun().inner().downcast_ref::<FrameCall>()?.clone(),
            is_distinct: aggregate.is_distinct(),
            ignores_nulls: aggregate.ignore_nulls(),
            index,
        })
    }

    fn has_frames_of(&self, other: &Self) -> bool {
        self.function.get_window_frame() == other.function.get_window_frame()
            && self.function.order_by() == other.function.order_by()
    }

    fn evaluator(&self, schema: &SchemaRef) -> Result<FrameEvaluator> {
        let args = self.function.expressions();
        FrameEvaluator::new(&WindowCall {
            function: &self.call.function,
            kind: self.call.kind,
            args: self.call.without_filter(&args),
            has_filter: self.call.has_filter,
            is_distinct: self.is_distinct,
            ignores_nulls: self.ignores_nulls,
            frame: self.function.get_window_frame(),
            order: self.function.order_by(),
            schema,
            result_type: self.function.field()?.data_type(),
        })
    }
}

/// The aggregate that a window function computes, if it is one.
pub fn aggregate_of(function: &dyn WindowExpr) -> Option<&AggregateFunctionExpr> {
    let function = function.as_any();
    match function.downcast_ref::<PlainAggregateWindowExpr>() {
        Some(plain) => Some(plain.get_aggregate_expr()),
        None => Some(function.downcast_ref::<SlidingAggregateWindowExpr>()?.get_aggregate_expr()),
    }
}

/// A column with the state of its function.
struct RunningColumn {
    column: FramedColumn,
    evaluator: FrameEvaluator,
    /// An index into [`FrameStream::windows`]. Columns with the same frames share an entry.
    window: usize,
}

/// A batch that waits for the end of its frames.
struct HeldBatch {
    batch: RecordBatch,
    /// What it counts towards the reservation.
    bytes: usize,
}

pub(super) struct FrameStream {
    /// `None` once it has ended.
    input: Option<SendableRecordBatchStream>,
    schema: SchemaRef,
    partitions: KeyChanges,
    windows: Vec<FrameFinder>,
    columns: Vec<RunningColumn>,
    /// The part of an input batch that has not been looked at.
    rest: Option<RecordBatch>,
    held: VecDeque<HeldBatch>,
    held_bytes: usize,
    /// How many rows have been returned, which is also the number of the first held row.
    rows_passed: usize,
    reservation: MemoryReservation,
    /// Whether an operator below reserves memory for the input, so that held batches do not count.
    is_input_reserved: bool,
    metrics: BaselineMetrics,
}

impl FrameStream {
    /// There is at least one column, and all have the same partitions.
    pub fn new(
        input: SendableRecordBatchStream,
        columns: &[FramedColumn],
        schema: SchemaRef,
        reservation: MemoryReservation,
        is_input_reserved: bool,
        metrics: BaselineMetrics,
    ) -> Result<Self> {
        let input_schema = input.schema();
        let mut windows = Vec::new();
        let mut running: Vec<RunningColumn> = Vec::new();
        for column in columns {
            let shared = running.iter().find(|earlier| earlier.column.has_frames_of(column));
            let window = match shared {
                Some(earlier) => earlier.window,
                None => {
                    let frame = column.function.get_window_frame();
                    windows.push(FrameFinder::new(
                        frame,
                        column.function.order_by(),
                        &input_schema,
                    )?);
                    windows.len() - 1
                }
            };
            let evaluator = column.evaluator(&input_schema)?;
            running.push(RunningColumn { column: column.clone(), evaluator, window });
        }
        Ok(Self {
            input: Some(input),
            schema,
            partitions: KeyChanges::of_partitions(columns[0].function.partition_by().to_vec()),
            windows,
            columns: running,
            rest: None,
            held: VecDeque::new(),
            held_bytes: 0,
            rows_passed: 0,
            reservation,
            is_input_reserved,
            metrics,
        })
    }

    pub async fn next(&mut self) -> Result<Option<RecordBatch>> {
        loop {
            if let Some(batch) = self.complete_oldest()? {
                self.metrics.record_output(batch.num_rows());
                return Ok(Some(batch));
            }
            if let Some(rest) = self.rest.take() {
                self.hold_start_of(&rest)?;
                continue;
            }
            let Some(input) = &mut self.input else { return Ok(None) };
            match input.try_next().await? {
                Some(batch) if batch.num_rows() == 0 => {}
                Some(batch) => self.rest = Some(batch),
                None => {
                    self.input = None;
                    self.windows.iter_mut().for_each(FrameFinder::finish);
                }
            }
        }
    }

    /// Takes in up to [`MAX_BATCH_ROWS`] rows of a batch, and leaves the others in `rest`.
    fn hold_start_of(&mut self, input: &RecordBatch) -> Result<()> {
        let time = self.metrics.elapsed_compute().clone();
        let _timer = time.timer();

        let row_count = input.num_rows().min(MAX_BATCH_ROWS);
        if row_count < input.num_rows() {
            self.rest = Some(input.slice(row_count, input.num_rows() - row_count));
        }
        let batch = input.slice(0, row_count);

        let partition_starts = self.partitions.find(&batch)?;
        for window in &mut self.windows {
            window.push(&batch, &partition_starts)?;
        }
        for running in &mut self.columns {
            let args = evaluate_all(&running.column.function.expressions(), &batch)?;
            running.evaluator.push(args);
        }

        let bytes = if self.is_input_reserved { 0 } else { batch_bytes(&batch) };
        self.held_bytes += bytes;
        self.held.push_back(HeldBatch { batch, bytes });
        self.reserve()
    }

    /// The oldest batch with its results. `None` if one of its frames may still grow.
    fn complete_oldest(&mut self) -> Result<Option<RecordBatch>> {
        let time = self.metrics.elapsed_compute().clone();
        let _timer = time.timer();
        let Some(HeldBatch { batch, bytes }) = self.held.front() else { return Ok(None) };
        let end = self.rows_passed + batch.num_rows();
        if !self.windows.iter_mut().all(|window| window.find_until(end)) {
            return Ok(None);
        }

        let mut output = batch.columns().to_vec();
        for running in &mut self.columns {
            let results = running.evaluator.evaluate(self.windows[running.window].found())?;
            output.insert(running.column.index, results);
        }

        self.windows.iter_mut().for_each(FrameFinder::clear_found);
        self.rows_passed = end;
        self.held_bytes -= bytes;
        self.held.pop_front();
        self.reserve()?;
        Ok(Some(RecordBatch::try_new(self.schema.clone(), output)?))
    }

    fn reserve(&self) -> Result<()> {
        let windows: usize = self.windows.iter().map(FrameFinder::size).sum();
        let states: usize = self.columns.iter().map(|column| column.evaluator.size()).sum();
        self.reservation
            .try_resize((self.held_bytes + windows + states).saturating_sub(UNRESERVED_BYTES))
    }
}
