//! Empty on purpose: see this crate's Cargo.toml.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
