//! The tests of this crate from outside, as one program: each is a module below.

mod batch;
mod common;
mod conformance;
mod cyclone;
mod delivery;
mod domain;
mod durable;
mod entities;
mod filtered;
mod flow;
mod followers;
mod late_joiners;
mod listen;
mod liveliness;
mod loaned;
mod names;
mod policies;
mod pressure;
mod process;
mod security;
mod stopped;
mod types;
mod unused;
mod users;
