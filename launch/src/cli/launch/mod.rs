//! Commands for launch files.

pub mod agent;
pub mod check;
mod dashboard;
pub mod demo;
pub mod graph;
pub mod init;
pub mod latency;
pub mod up;
mod verdict;
