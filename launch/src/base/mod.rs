//! What all other layers use: output, errors, bus options, and the types that connect a node with its launcher.

pub mod bus;
pub mod control;
pub mod counts;
pub mod error;
pub mod memory;
pub mod neighbour;
pub mod output;
pub mod process;
pub mod progress;
pub mod screen;
pub mod spec;
pub mod stop;
pub mod time;
