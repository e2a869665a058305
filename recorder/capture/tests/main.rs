//! The tests of this crate from outside, as one program: each is a module below.

mod common;
mod durable;
mod fleet;
mod record;
mod rows;
mod selection;
mod snapshots;
mod upload;
