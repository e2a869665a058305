//! The crate's integration tests, as one binary.

mod file_shipping;
mod replication;
