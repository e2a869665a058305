//! Commands that check, draw and run launch files, which describe a system of nodes in YAML.

pub mod agent;
pub mod check;
mod dashboard;
pub mod graph;
pub mod latency;
mod next_commands;
mod summary;
pub mod up;
mod verdict;
