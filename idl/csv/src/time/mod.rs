//! The time of a row: which columns hold it, in which format, and whether it is plausible.

mod calendar;
pub(crate) mod choice;
pub(crate) mod columns;
mod counts;
mod detect;
mod fold;
mod format;
mod informal;
pub(crate) mod interval;
mod iso;
mod leftover;
pub(crate) mod names;
pub(crate) mod parse;
mod parser;
mod parts;
mod sample;
pub(crate) mod spread;
mod unnamed;
pub(crate) mod zones;

pub(crate) use columns::TimeColumns;
pub(crate) use detect::FormatDetector;
pub(crate) use format::Format;
pub use iso::is_iso_time;
pub use leftover::may_complete_time;
pub use names::is_time_of_day;
pub(crate) use parser::{TimeParser, TimeSpec};
pub use zones::zone;
