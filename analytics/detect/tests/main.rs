//! The tests of this crate from outside, as one program: each is a module below.

mod common;
mod companions;
mod delivery;
mod fleet;
mod incidents;
mod live;
mod recording;
mod restart;
mod swap;
mod tables;
