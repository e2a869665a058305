//! The time of a row: which columns hold it, in which format, and whether it is plausible.

mod calendar;
pub(crate) mod choice;
pub(crate) mod columns;
mod counts;
mod detect;
mod fold;
mod format;
mod iso;
mod names;
pub(crate) mod parse;
mod parser;
mod parts;
mod sample;
pub(crate) mod spread;
mod unnamed;

pub(crate) use columns::TimeColumns;
pub(crate) use detect::FormatDetector;
pub use detect::zone;
pub(crate) use format::Format;
pub use iso::is_iso_time;
pub(crate) use parser::{TimeParser, TimeSpec};
