//! What keeps one SQL statement from taking the process down, or from running on after it was cancelled.
//!
//! DataFusion's memory pool bounds sorts, groups and joins. It knows nothing of the stack, of scalar functions or of the size of output batches.

mod cancel;
mod dialect;
mod fanout;
mod functions;
mod nesting;
mod restart;
mod statement;

pub(crate) use cancel::{CancellableJoins, Cancellation};
pub(crate) use fanout::BoundedFanOut;
pub(crate) use functions::{LargeValues, register, unbounded};
pub(crate) use restart::{Restart, execute};
pub(crate) use statement::{MAX_COMPUTED_COLUMNS, MAX_RELATIONS, parse};

/// Stack of the threads that parse, plan and run statements. Pages that are not touched cost nothing.
pub(crate) const STACK_BYTES: usize = 128 << 20;
