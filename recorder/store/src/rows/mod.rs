//! Rows of tables: memtables, `.twp` files, and snapshots of both.

pub mod batch;
pub mod file;
pub mod memtable;
pub mod remote;
pub mod shipping;
pub mod snapshot;
pub mod state;
pub mod windows;
