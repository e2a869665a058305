//! Benchmarks, diagnostics, shell completion and manual pages.

pub mod bench;
pub mod completion;
pub mod doctor;
mod flow;
mod harness;
pub mod man;
mod tsdb;
