//! The time of a row: which columns hold it, in which format, and whether it is plausible.
//!
//! There are three stages:
//!
//! 1. The first rows give the [`TimeColumns`], which join the time cells of a row into one text.
//!    [`choice`] finds them, or [`listed`] interprets those that `--time` names.
//! 2. The [`FormatDetector`] sees that text for each scanned row, and settles on a [`TimeSpec`].
//! 3. A [`TimeParser`] applies the spec to the rows when they are read.
//!
//! Times and units are in nanoseconds. They are `i128` until a time is known to be in range.

mod calendar;
mod candidate;
pub(crate) mod choice;
mod columns;
mod content;
mod count;
mod count_unit;
pub(crate) mod datetime;
mod detect;
mod error;
mod fold;
mod format;
mod informal;
pub(crate) mod interval;
mod iso;
mod leftover;
pub(crate) mod listed;
pub(crate) mod names;
mod parser;
mod parts;
mod same_day;
mod sample;
mod spec;
pub(crate) mod spread;
mod subseconds;
mod timeline;
mod unnamed;
mod zone_source;
pub(crate) mod zones;

pub(crate) use columns::TimeColumns;
pub(crate) use detect::{DetectedFormat, FormatDetector};
pub(crate) use format::TimeFormat;
pub use iso::is_iso_time;
pub use leftover::may_complete_time;
pub use names::is_time_of_day;
pub(crate) use parser::TimeParser;
pub(crate) use spec::TimeSpec;
pub use zones::zone;
