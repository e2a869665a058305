//! The tests of this crate from outside, as one program: each is a module below.

mod grammar;
mod meaning;
mod mutate;
mod mutations;
