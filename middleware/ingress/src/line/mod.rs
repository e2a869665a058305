//! InfluxDB line protocol: parses a line, and converts it to a sample.
//!
//! `map` chooses by the measurement whether a line becomes a generic `row`, or a sample of an IDL
//! type of the user's (`typed`).
//!
//! ```
//! use tidewire_ingress::line::{self, FieldValue};
//!
//! let line = line::parse(r"weather,city=New\ York temp=21.5,wet=false,n=3i 1700000000000000000")?
//!     .expect("not a comment");
//! assert_eq!(line.measurement, "weather");
//! assert_eq!(line.tags, [("city".into(), "New York".into())]);
//! assert_eq!(line.fields[2], ("n".into(), FieldValue::Integer(3)));
//!
//! let error = line::parse("weather temp=21,5").unwrap_err();
//! assert!(error.to_string().starts_with("column 18:"), "{error}");
//! # Ok::<(), tidewire_ingress::Reject>(())
//! ```
//!
//! The text is read by [`tidewire_line`], which says more of the syntax. Strings may hold line
//! feeds; [`crate::split`] finds the end of such a line.

mod map;
mod row;
mod typed;

pub(crate) use map::{LineMap, TimedLine};
pub(crate) use row::to_scalar;
pub use tidewire_line::{FieldValue, Line, MAX_COLUMNS};

use crate::Reject;

/// The type for readers that subscribe to single fields instead of rows.
pub const FIELD_TYPE: &str = "tidewire::line::Field";

/// Reads one line without its end; `None` for a comment or an empty line.
///
/// # Errors
/// The text is not line protocol. The error names the column (in characters, from 1) and what is
/// expected there.
pub fn parse(line: &str) -> Result<Option<Line<'_>>, Reject> {
    tidewire_line::parse(line).map_err(|error| Reject::malformed(error.to_string()))
}
