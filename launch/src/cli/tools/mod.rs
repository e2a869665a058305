//! Benchmarks.

pub mod bench;
mod flow;
mod footprint;
mod harness;
mod tsdb;
