//! Benchmarks.

pub mod bench;
mod flow;
mod harness;
mod tsdb;
