//! The kinds of nodes that only the full program has.
//!
//! To add a kind, write a file with a [`params::declare!`](tidewire_edge::kinds::params) struct and
//! a [`NodeKind`] value called `KIND`, and list it below and in [`tidewire_edge::kinds::NAMES`].
//! Then run the crate's tests with `TIDEWIRE_BLESS=1` to regenerate the reference page and the JSON
//! Schema.

#[cfg(test)]
mod reference;
pub mod shared;
#[cfg(test)]
mod tests;

pub mod alert;
pub mod arm;
pub mod csv;
pub mod detect;
pub mod forecast;
pub mod gateway;
pub mod pump;
pub mod record;
pub mod serve;
pub mod stream;
pub mod view;

use tidewire_edge::kinds::kind::NodeKind;
use tidewire_edge::kinds::{bridge, ingress, python, replay};

/// All kinds, in the order of the reference page.
pub static ALL: &[&NodeKind] = &[
    &pump::KIND,
    &arm::KIND,
    &gateway::KIND,
    &csv::KIND,
    &record::KIND,
    &serve::KIND,
    &replay::KIND,
    &detect::KIND,
    &forecast::KIND,
    &stream::KIND,
    &alert::KIND,
    &bridge::KIND,
    &python::KIND,
    &ingress::KIND,
    &view::KIND,
];
