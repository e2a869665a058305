//! The tests of this crate from outside, as one program: each is a module below.

mod changes;
mod conformance;
mod differences;
mod errors;
mod mutations;
mod support;
