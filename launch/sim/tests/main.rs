//! The tests of this crate from outside, as one program: each is a module below.

mod csv_types;
mod gateway_market;
mod nodes;
mod pump_physics;
