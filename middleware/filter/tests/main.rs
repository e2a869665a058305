//! The tests of this crate from outside, as one program: each is a module below.

mod evaluation;
mod grammar;
mod mutate;
mod mutations;
