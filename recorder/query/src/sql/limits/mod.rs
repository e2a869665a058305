//! What keeps one SQL statement from taking the process down, or from running on after it was
//! cancelled.
//!
//! DataFusion's memory pool bounds sorts, groups and joins. It knows nothing of the stack, of
//! scalar functions or of the size of output batches.
//!
//! | danger | modules |
//! |---|---|
//! | a statement that is too long or too deep to parse and plan | `statement`, `nesting`, `dialect`, `tree_size`, `balance` |
//! | an expression that makes huge values | `functions`, `growth`, `large_values` |
//! | an operator that repeats large values | `fanout`, `output_size`, `restart` |
//! | a join that does not notice its cancellation | `cancel`, `joins` |

mod balance;
mod cancel;
mod dialect;
mod fanout;
mod functions;
mod growth;
mod joins;
mod large_values;
mod nesting;
mod output_size;
mod restart;
mod statement;
mod tree_size;

pub(crate) use cancel::Cancellation;
pub(crate) use fanout::BoundedFanOut;
pub(crate) use functions::{register, unbounded};
pub(crate) use joins::CancellableJoins;
pub(crate) use large_values::LargeValues;
pub(crate) use restart::{Restart, execute};
pub(crate) use statement::parse;
pub(crate) use tree_size::{MAX_COMPUTED_COLUMNS, MAX_RELATIONS};

/// The stack size of the threads that parse, plan and run statements. Pages that are not touched
/// cost nothing.
pub(crate) const STACK_BYTES: usize = 128 << 20;
