//! The `tidewire` command: [`tidewire_edge`], extended with the commands and node kinds that need
//! SQL, the server, clusters, files, tiers, backups, analytics, the viewer or the benchmarks.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! The binary and the Python package run it through [`embed`]. Imports run only downwards in this
//! table.
//!
//! | module | contents | start at |
//! |---|---|---|
//! | `edition` | what the common commands do with these libraries | |
//! | `cli` | arguments and printing | `cli::Command` |
//! | `kinds` | what each built-in node does, and its parameters | `kinds::ALL` |
//! | `recording` | what belongs to a recording beyond the store's own files | |

mod cli;
mod edition;
pub mod embed;
mod kinds;
mod recording;
