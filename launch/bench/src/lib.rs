//! Side-by-side benchmarks of Tidewire and its peers, interleaved in one run.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! Each benchmark alternates the contenders run by run, so that a busy machine slows both, and
//! reports the medians of several runs and of the ratios of neighbouring runs. Start at
//! [`bus::run`], [`dds::run`], [`flow::run`], [`store::run`], [`robot::run`], [`files::run`],
//! [`ingress::run()`], [`server::run()`], [`tsdb::run`], [`cluster::run`], [`sites::run`],
//! [`path::run`], [`footprint::run`], [`python::run`] or [`detect::run`]. Results are printed, never
//! asserted.
//!
//! ```
//! use tidewire_bench::{Figure, median};
//!
//! let figure = Figure::of_runs("one-way 64 B", "ns", &[300.0, 200.0], "iceoryx2", &[200.0, 200.0]);
//! assert_eq!((figure.ours, figure.ratio), (250.0, 1.25));
//! assert_eq!(median(&[3.0, 1.0, 2.0]), 2.0);
//! ```

pub mod bus;
pub mod cluster;
mod contender;
mod cpu_quota;
pub mod dds;
pub mod detect;
mod disk;
mod figure;
pub mod files;
pub mod flow;
pub mod footprint;
pub mod ingress;
pub mod path;
mod port;
mod process;
pub mod python;
#[cfg(feature = "cyclone")]
mod raw_cyclone;
pub mod robot;
mod script;
pub mod server;
mod side;
pub mod sites;
pub mod sql;
pub mod store;
pub mod tsdb;
mod usage;

pub use figure::{Figure, median};

/// A failure of a benchmark's set-up. A slow result is never an error.
#[derive(Debug, thiserror::Error)]
#[error("benchmark {bench}: {what}")]
pub struct BenchError {
    pub bench: &'static str,
    /// The underlying error's message.
    pub what: String,
}

impl BenchError {
    /// Wraps any error of a contender.
    pub fn of(bench: &'static str) -> impl Fn(&dyn std::fmt::Display) -> Self {
        move |what| Self { bench, what: what.to_string() }
    }
}
