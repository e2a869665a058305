//! Feeds one function the rows that its frames reach.
//!
//! Rows are numbered through the whole input, and a frame is a range of these numbers. The
//! arguments arrive in *chunks*, one for each batch. [`FrameEvaluator`] loads a chunk into the
//! [`FrameFunction`] only when a frame reaches it, so that rows enter from one chunk at a time.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use datafusion::arrow::compute::{cast, concat};
use datafusion::arrow::datatypes::{DataType, Float64Type, Int64Type};
use datafusion::common::{Result, internal_err};

use super::WindowCall;
use crate::sql::limits::Cancellation;

/// The arguments of consecutive rows.
pub(super) struct ArgumentChunk {
    pub first_row: usize,
    pub args: Vec<ArrayRef>,
    /// The condition of `FILTER` for each row.
    pub filter: Option<BooleanArray>,
}

impl ArgumentChunk {
    pub fn rows(&self) -> Range<usize> {
        self.first_row..self.first_row + self.args[0].len()
    }
}

/// A function that follows a frame. Neither end of the frame ever moves back, and only rows of the
/// last chunk enter it.
pub(super) trait FrameFunction: Send {
    /// Takes the next chunk. The frame has already moved to the end of the one before.
    fn load(&mut self, chunk: ArgumentChunk) -> Result<()>;

    /// Moves to a frame whose result is not needed.
    fn move_to(&mut self, frame: &Range<usize>) -> Result<()>;

    /// Moves to each frame in turn, and returns their results.
    fn evaluate(&mut self, frames: &[Range<usize>]) -> Result<ArrayRef>;

    /// The bytes that it holds for the rows of its frame.
    fn size(&self) -> usize;
}

/// The rows that enter when a frame moves.
pub(super) fn entering(old: &Range<usize>, new: &Range<usize>) -> Range<usize> {
    old.end.max(new.start)..new.end
}

pub struct FrameEvaluator {
    function: Box<dyn FrameFunction>,
    has_filter: bool,
    result_type: DataType,
    /// The arguments of the rows that no frame has reached.
    waiting: VecDeque<Vec<ArrayRef>>,
    /// The number of the first row that the function has not got yet.
    loaded_rows: usize,
}

impl FrameEvaluator {
    pub(in crate::sql::frames) fn new(call: &WindowCall<'_>) -> Result<Self> {
        Ok(Self {
            function: call.implementation()?,
            has_filter: call.has_filter,
            result_type: call.result_type.clone(),
            waiting: VecDeque::new(),
            loaded_rows: 0,
        })
    }

    /// Takes the arguments of the next rows, followed by the condition of `FILTER` if there is one.
    pub fn push(&mut self, args: Vec<ArrayRef>) {
        self.waiting.push_back(args);
    }

    /// The results of the next frames. There is at least one, and all their rows have been pushed.
    pub fn evaluate(&mut self, mut frames: &[Range<usize>]) -> Result<ArrayRef> {
        let mut parts = Vec::new();
        while let Some(next) = frames.first() {
            Cancellation::check()?;
            if next.end > self.loaded_rows || self.loaded_rows == 0 {
                // The frame's rows in the current chunk must enter before the next replaces it.
                self.function.move_to(&(next.start.min(self.loaded_rows)..self.loaded_rows))?;
                self.load_next()?;
                continue;
            }
            let count = frames.partition_point(|frame| frame.end <= self.loaded_rows);
            parts.push(self.function.evaluate(&frames[..count])?);
            frames = &frames[count..];
        }
        let parts: Vec<&dyn Array> = parts.iter().map(AsRef::as_ref).collect();
        cast_results(concat(&parts)?, &self.result_type)
    }

    fn load_next(&mut self) -> Result<()> {
        let Some(mut args) = self.waiting.pop_front() else {
            return internal_err!("a frame ends after the last row");
        };
        let filter = if self.has_filter { args.pop() } else { None };
        let filter = filter.map(|filter| filter.as_boolean().clone());
        let chunk = ArgumentChunk { first_row: self.loaded_rows, args, filter };
        self.loaded_rows = chunk.rows().end;
        self.function.load(chunk)
    }

    pub fn size(&self) -> usize {
        self.function.size()
    }
}

/// Gives results the type that the function has declared. Statistics of durations, for one, are
/// computed in floats.
fn cast_results(mut results: ArrayRef, ty: &DataType) -> Result<ArrayRef> {
    if let (Some(floats), DataType::Duration(_)) = (results.as_primitive_opt::<Float64Type>(), ty) {
        results = Arc::new(floats.unary::<_, Int64Type>(|value| value.round() as i64));
    }
    Ok(if results.data_type() == ty { results } else { cast(&results, ty)? })
}
