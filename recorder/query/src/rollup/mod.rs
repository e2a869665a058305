//! Rollups: made from the rows of a recording while it is written, and read in their place where these have gone.

mod choice;
mod lost;
mod make;
mod plan;
mod read;
mod sketched;
mod stretch;
mod times;
mod told;
mod wanted;
mod window;

pub use make::{Maker, Making, Wanted};
pub(crate) use plan::ByRollup;
pub(crate) use read::Rolled;
pub(crate) use sketched::register;

/// What a rollup has of each field: its columns are called `min_celsius`.
const KEPT: [&str; 8] = ["count", "min", "max", "mean", "sum", "first", "last", "sketch"];
