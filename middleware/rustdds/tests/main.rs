//! The tests of this crate from outside, as one program: each is a module below.

mod collect;
mod domain;
mod endpoints;
mod guard;
mod notifier;
mod wire;
