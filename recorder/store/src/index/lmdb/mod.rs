//! LMDB environments: the index, and the shards of format 1.

pub mod pages;
pub mod read;
pub mod write;

/// LMDB's data file in the folder of an environment.
pub const DATA: &str = "data.mdb";
