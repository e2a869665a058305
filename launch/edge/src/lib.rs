//! The core of the command line: what runs on a robot or gateway. Alone it is the program
//! `tidewire-edge`. The crate `tidewire` extends it to the full program.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! Imports run only downwards in this table.
//!
//! | module | contents | the full program adds |
//! |---|---|---|
//! | [`small`] | the program `tidewire-edge` | |
//! | [`program`] | running a command line | |
//! | [`cli`] | arguments and printing | its [`cli::commands::Commands`] |
//! | [`up`] | planning and supervision of a launch file's nodes | |
//! | [`kinds`] | what each built-in node does, and its parameters | its kinds, and a [`kinds::record::Database`] |
//! | [`base`] | output, errors, bus options, `NodeSpec`, `Report` | a [`base::edition::Edition`] |

pub mod base;
pub mod cli;
pub mod kinds;
pub mod program;
pub mod small;
pub mod up;
