//! The tests of this crate from outside, as one program: each is a module below.

mod batches;
mod budget;
mod checksums;
mod common;
mod concurrent;
mod crash;
mod damage;
mod directory_sync;
mod edge_cases;
mod faults;
mod format;
mod instances;
mod leaves;
mod load;
mod maintenance;
mod model;
mod open_errors;
mod overload;
mod read_only;
mod recording;
mod repair;
mod stale_readers;
mod tables;
mod tables_crash;
mod volumes;
mod wrong_clocks;
