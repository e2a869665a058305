//! The tests of this crate from outside, as one program: each is a module below.

mod bell;
mod domain;
mod endpoints;
mod guard;
mod wire;
