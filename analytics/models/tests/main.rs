//! The tests of this crate from outside, as one program: each is a module below.

mod bolt;
mod common;
mod detectors;
mod files;
mod relations;
mod skab;
mod training;
mod turbines;
mod vehicles;
