//! The tests of this crate from outside, as one program: each is a module below.

mod blocked_writer;
#[path = "../../dds/tests/collect.rs"]
mod collect;
mod common;
mod credentials;
#[path = "../../dds/tests/domain.rs"]
mod domain;
#[path = "common/keys.rs"]
mod keys;
mod policies;
mod python;
mod refused_types;
mod rustdds;
mod security;
mod wire;
