//! The tests of this crate from outside, as one program: each is a module below.

mod common;
mod first_sample;
mod lines;
mod mutations;
mod sink;
mod udp;
mod unix;
mod vendor;
