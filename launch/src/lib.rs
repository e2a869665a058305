//! The `tidewire` command: launch files, the command line, and the launcher behind `tidewire up`.
//!
//! It composes the other crates and may use all of them. The binary and the Python package run it, by way of [`embed`]. Start at
//! `cli::Command` for what it can do, at `up::supervisor` for how nodes are run, at `node::kinds` for what a built-in node is. Every
//! built-in node is a subcommand, too.

mod cli;
pub mod embed;
mod node;
mod process;
mod up;
