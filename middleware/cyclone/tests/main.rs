//! The tests of this crate from outside, as one program: each is a module below.

mod blocked_writer;
#[path = "../../rustdds/tests/collect.rs"]
mod collect;
mod common;
mod credentials;
#[path = "../../rustdds/tests/domain.rs"]
mod domain;
#[path = "common/keys.rs"]
mod keys;
mod policies;
mod python;
mod refused_types;
mod rustdds;
mod security;
mod wire;
