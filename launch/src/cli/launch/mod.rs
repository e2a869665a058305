//! Commands for launch files.

pub mod agent;
pub mod check;
pub mod demo;
pub mod graph;
pub mod latency;
pub mod up;
