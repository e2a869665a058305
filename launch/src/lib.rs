//! The `tidewire` command: the command line, the built-in node kinds, and the launcher behind
//! `tidewire up`.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! The binary and the Python package run it through [`embed`]. Imports run only downwards in this
//! table.
//!
//! | module | contents | start at |
//! |---|---|---|
//! | `cli` | arguments and printing | `cli::Command` |
//! | `up` | planning and supervision of a launch file's nodes | `up::supervisor` |
//! | `kinds` | what each built-in node does, and its parameters | `kinds::kind::NodeKind` |
//! | `base` | output, errors, bus options, `NodeSpec`, `Report` | |

mod base;
mod cli;
pub mod embed;
mod kinds;
mod up;
