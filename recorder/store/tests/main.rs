//! The tests of this crate from outside, as one program: each is a module below.

mod common;
mod concurrent;
mod crash;
mod damage;
mod faults;
mod format;
mod guests;
mod leaves;
mod load;
mod mishaps;
mod model;
mod names;
mod recording;
mod refusals;
mod repair;
mod stale;
mod tables;
mod tables_crash;
mod upkeep;
mod volumes;
