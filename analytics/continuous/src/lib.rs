//! Continuous SQL queries: emits the windows of a growing recording as they become complete.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! [`run`] queries the recording periodically for the new windows. A late row changes the result of
//! its window, which is then emitted again. The final rows equal those of the same statement over
//! the whole recording.

mod deprecated;
mod emitted;
mod error;
mod late;
mod poller;
mod publish;
mod run;

#[allow(deprecated)]
pub use deprecated::*;
pub use emitted::{EmittedRows, Row};
pub use error::StandingError;
pub use run::{Options, Stats, ago, run, run_counting};
