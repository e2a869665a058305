//! The tests of this crate from outside, as one program: each is a module below.

mod common;
mod durable;
mod record;
mod rows;
