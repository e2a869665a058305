//! Parameters and parts that several node kinds share.
//!
//! The parameters of the HTTP server and of clusters are declared here, although only the full
//! program acts on them, so that both programs read the same options and launch files.

pub mod access;
pub mod cluster;
pub mod retention;
pub mod snapshots;
pub mod store;
