//! The time of a row: which columns hold it, and how they spell it.

mod format;
pub(crate) mod place;
pub(crate) mod spell;
mod trial;

pub(crate) use format::{Format, Walk};
pub(crate) use place::Place;
pub(crate) use trial::{Clock, Trial, zone};
