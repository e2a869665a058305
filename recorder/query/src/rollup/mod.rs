//! Rollups (downsampling): built while a recording is written, and read in place of rows that have
//! expired or are many.
//!
//! A rollup is a table with one row of aggregates for each series and *window* of time. A
//! [`Builder`] keeps it up to date, and queries use it without being told to.

// Building: `builder` asks `due` what to do, and `jobs` does it with `diff`, `window` and `times`.
//
// Reading: `choice` picks the windows. SQL reads them through `rewrite` and `traces`, and InfluxQL
// through `series`.

mod aggregates;
mod background;
mod builder;
mod choice;
mod diff;
mod due;
mod expired;
mod failures;
mod jobs;
mod percentile;
mod reader;
mod rewrite;
mod series;
mod shape;
mod times;
mod traces;
mod union;
mod warnings;
mod window;

pub use background::BackgroundBuilder;
pub use builder::{Builder, Spec};
pub(crate) use choice::coverage;
pub(crate) use percentile::register;
pub(crate) use rewrite::UseRollups;
pub(crate) use series::WithRollups;

#[doc(hidden)]
#[deprecated(note = "use `Builder`")]
pub type Maker = Builder;

#[doc(hidden)]
#[deprecated(note = "use `BackgroundBuilder`")]
pub type Making = BackgroundBuilder;

#[doc(hidden)]
#[deprecated(note = "use `Spec`")]
pub type Wanted = Spec;
