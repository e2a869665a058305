//! The tests of this crate from outside, as one program: each is a module below.

mod common;
mod live;
mod recording;
mod swap;
mod tables;
