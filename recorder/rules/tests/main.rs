//! The tests of this crate from outside, as one program: each is a module below.

mod effects;
mod errors;
mod scripts;
mod store;
mod support;
mod topics;
