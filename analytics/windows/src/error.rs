//! Errors between a payload and a window.

use thiserror::Error;

/// Why samples cannot be turned into rows.
#[derive(Debug, Error)]
pub enum StreamError {
    /// A chosen field is not a numeric column of the type.
    #[error(
        "type {type_name} has no numeric field `{field}`; choose from: {}",
        .known.join(", ")
    )]
    UnknownField {
        type_name: String,
        field: String,
        /// The numeric fields it has.
        known: Vec<String>,
    },
    /// The type has nothing a detector could look at.
    #[error(
        "type {type_name} has no numeric fields outside its key: nothing to analyse, unless you name an element of a sequence, such as `position[0]`"
    )]
    NoNumericField { type_name: String },
    /// The window's length or hop is invalid.
    #[error("window of {length} rows with hop {hop}: both must be at least 1")]
    BadWindow {
        length: usize,
        /// Rows from one window's start to the next one's.
        hop: usize,
    },
    /// The payload does not decode as the type.
    #[error("payload does not decode as {type_name}: {reason}")]
    Decode { type_name: String, reason: String },
}
