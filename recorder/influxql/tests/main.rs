//! The tests of this crate from outside, as one program: each is a module below.

mod changes;
mod conformance;
mod differences;
mod errors;
#[path = "../../../middleware/filter/tests/mutate.rs"]
mod mutate;
mod mutations;
mod support;
