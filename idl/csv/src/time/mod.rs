//! The time of a row: which columns hold it, and in which format.

pub(crate) mod columns;
mod detect;
mod format;
pub(crate) mod parse;

pub(crate) use columns::TimeColumns;
pub(crate) use detect::{FormatDetector, TimeSpec, zone};
pub(crate) use format::{Format, TimeParser};
