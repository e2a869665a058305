//! The tests of this crate from outside, as one program: each is a module below.

mod buffer;
mod client;
mod support;
