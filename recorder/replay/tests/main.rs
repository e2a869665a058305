//! The tests of this crate from outside, as one program: each is a module below.

mod bridges;
mod common;
mod control;
mod damage;
mod merge;
mod replay;
mod rows;
