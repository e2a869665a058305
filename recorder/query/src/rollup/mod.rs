//! Rollups (downsampling): built while a recording is written, and read in place of rows that have expired or are many.

mod aggregates;
mod builder;
mod choice;
mod diff;
mod expired;
mod percentile;
mod rewrite;
mod series;
mod times;
mod traces;
mod warnings;
mod window;

pub use builder::{BackgroundBuilder, Builder, Spec};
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
