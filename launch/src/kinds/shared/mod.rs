//! Parameters and parts that several node kinds share. Most are those of `record` and `serve`, and
//! [`database`] puts these together.

pub mod alerts;
pub mod cluster;
pub mod database;
pub mod fleet;
pub mod http;
pub mod import;
pub mod metrics;
pub mod policy;
pub mod rerun;
pub mod review;
pub mod rollup;
pub mod rules;
mod settings;
mod sharding;
pub mod simulator;
pub mod tier;
