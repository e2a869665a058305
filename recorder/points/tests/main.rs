//! The tests of this crate from outside, as one program: each is a module below.

mod csv;
mod json;
mod lines;
mod prometheus;
mod protobuf;
#[path = "support/rows.rs"]
mod rows;
mod stream;
mod support;
