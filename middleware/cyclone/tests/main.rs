//! The tests of this crate from outside, as one program: each is a module below.

#[path = "../../dds/tests/collect.rs"]
mod collect;
mod common;
mod credentials;
#[path = "../../dds/tests/domain.rs"]
mod domain;
mod held;
#[path = "common/keys.rs"]
mod keys;
mod policies;
mod python;
mod refused;
mod rustdds;
mod security;
mod wire;
