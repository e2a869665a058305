//! Parameters and parts that several node kinds share.

pub mod cluster;
pub mod http;
pub mod memory_limit;
pub mod rerun;
pub mod retention;
pub mod rollup;
pub mod rules;
pub mod settings;
pub mod simulator;
pub mod tier;
