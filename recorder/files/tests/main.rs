//! The tests of this crate from outside, as one program: each is a module below.

mod content;
mod influx;
mod messages;
mod overlaps;
mod rows;
