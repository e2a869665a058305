//! Computes any aggregate over a moving frame, with the aggregate's own accumulator.
//!
//! This is the fallback for functions without a faster implementation. Rows that enter the frame
//! are added. Once a row leaves, most accumulators have to start afresh with the whole frame, so
//! the *chunks* (batches of arguments) that it covers are kept.

use std::collections::VecDeque;
use std::ops::Range;

use datafusion::arrow::array::{ArrayRef, UInt32Array};
use datafusion::arrow::compute::{filter, take};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Accumulator;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;

use super::evaluator::{ArgumentChunk, FrameFunction, entering};
use crate::sql::limits::Cancellation;
use crate::sql::scalars::array_of;

pub(super) struct Accumulated {
    aggregate: AggregateFunctionExpr,
    /// The frame starts at `UNBOUNDED PRECEDING`, so no row is read twice.
    is_growing: bool,
    /// The accumulator can take rows out exactly, so it need not start afresh.
    can_retract: bool,
    accumulator: Box<dyn Accumulator>,
    /// The rows in the accumulator.
    frame: Range<usize>,
    /// The result for these rows. All batches of a partition may have the same frame.
    result: Option<ScalarValue>,
    /// The chunks that may be read again, with their bytes.
    chunks: VecDeque<(ArgumentChunk, usize)>,
}

impl Accumulated {
    pub fn new(
        aggregate: AggregateFunctionExpr,
        is_growing: bool,
        can_retract: bool,
    ) -> Result<Self> {
        let accumulator = aggregate.create_accumulator()?;
        let chunks = VecDeque::new();
        Ok(Self {
            aggregate,
            is_growing,
            can_retract,
            accumulator,
            frame: 0..0,
            result: None,
            chunks,
        })
    }

    fn result_of(&mut self, frame: &Range<usize>) -> Result<ScalarValue> {
        self.move_to(frame)?;
        let result = match self.result.take() {
            Some(known) => known,
            None => self.accumulator.evaluate()?,
        };
        Ok(self.result.insert(result).clone())
    }

    /// The arguments of those of the rows that pass the filter, chunk by chunk.
    fn arguments(&self, rows: Range<usize>) -> Result<Vec<Vec<ArrayRef>>> {
        let first = self.chunks.partition_point(|(chunk, _)| chunk.rows().end <= rows.start);
        let mut parts = Vec::new();
        for (chunk, _) in self.chunks.range(first..) {
            let start = rows.start.max(chunk.first_row);
            let end = rows.end.min(chunk.rows().end);
            if start >= end {
                break;
            }

            let offset = start - chunk.first_row;
            let mut args: Vec<_> =
                chunk.args.iter().map(|arg| arg.slice(offset, end - start)).collect();
            if let Some(passes) = &chunk.filter {
                let passes = passes.slice(offset, end - start);
                args = args.iter().map(|arg| filter(arg, &passes)).collect::<Result<_, _>>()?;
            }
            if !args[0].is_empty() {
                parts.push(args);
            }
        }
        Ok(parts)
    }
}

impl FrameFunction for Accumulated {
    fn load(&mut self, chunk: ArgumentChunk) -> Result<()> {
        let first_needed = if self.is_growing { self.frame.end } else { self.frame.start };
        while self.chunks.front().is_some_and(|(old, _)| old.rows().end <= first_needed) {
            self.chunks.pop_front();
        }
        let sizes = chunk.args.iter().map(|arg| arg.to_data().get_slice_memory_size());
        let bytes = sizes.sum::<Result<usize, _>>()?;
        self.chunks.push_back((chunk, bytes));
        Ok(())
    }

    fn move_to(&mut self, frame: &Range<usize>) -> Result<()> {
        if *frame == self.frame {
            return Ok(());
        }
        Cancellation::check()?;
        self.result = None;

        let has_lost_rows = frame.start > self.frame.start;
        if has_lost_rows && (!self.can_retract || frame.start >= self.frame.end) {
            self.accumulator = self.aggregate.create_accumulator()?;
            self.frame = frame.start..frame.start;
        }
        for args in self.arguments(entering(&self.frame, frame))? {
            self.accumulator.update_batch(&args)?;
        }
        // After a fresh start, this range is empty.
        for args in self.arguments(self.frame.start..frame.start)? {
            self.accumulator.retract_batch(&args)?;
        }
        self.frame = frame.clone();
        Ok(())
    }

    fn evaluate(&mut self, frames: &[Range<usize>]) -> Result<ArrayRef> {
        // Consecutive rows with the same frame share one evaluation.
        let mut results = Vec::new();
        let mut result_of_row = Vec::with_capacity(frames.len());
        for equal_frames in frames.chunk_by(|one, other| one == other) {
            result_of_row.extend(std::iter::repeat_n(results.len() as u32, equal_frames.len()));
            results.push(self.result_of(&equal_frames[0])?);
        }

        let results = array_of(results)?;
        if results.len() == frames.len() {
            return Ok(results);
        }
        Ok(take(&results, &UInt32Array::from(result_of_row), None)?)
    }

    fn size(&self) -> usize {
        self.accumulator.size() + self.chunks.iter().map(|(_, bytes)| bytes).sum::<usize>()
    }
}
