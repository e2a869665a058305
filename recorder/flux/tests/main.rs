//! The tests of this crate from outside, as one program: each is a module below.

mod errors;
mod results;
mod support;
