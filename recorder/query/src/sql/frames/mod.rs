//! Aggregates over window frames, and `first_value`, `last_value` and `nth_value`.
//!
//! The *frame* of a row is the set of rows that a window function computes its result from, such as
//! `ROWS BETWEEN 9 PRECEDING AND CURRENT ROW`.
//!
//! DataFusion finds each frame and result through dynamically typed values, and subtracts the rows
//! that leave a frame. That is slow, is wrong after an empty frame, a NaN or a huge value, and does
//! not work for most aggregates. So [`FrameCalls`] marks these calls in the logical plan, and
//! [`EvaluateFrames`] gives them an operator of their own.
//!
//! The operator numbers the rows of its input through all partitions. A frame is then a range of
//! numbers, and neither of its ends ever moves back. `bounds` finds these ranges, and `functions`
//! follow them without knowing of partitions or orders.

mod arg_extreme;
mod bounds;
mod call;
mod changes;
mod exec;
mod functions;
mod range;
mod shift_default;
mod stream;

use datafusion::common::Result;
use datafusion::execution::registry::FunctionRegistry;

pub(super) use call::FrameCalls;
pub(super) use exec::EvaluateFrames;
pub(super) use stream::aggregate_of;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    arg_extreme::register(registry)?;
    shift_default::register(registry)
}
