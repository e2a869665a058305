//! Ingest rules: validate and transform rows before they are recorded.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! A YAML file specifies what to do with the rows of which tables ([`Rules`]). A [`RuleEngine`]
//! applies it column by column, as the [write hook](tidewire_store::WriteHook) of a store. Rejected
//! rows go to the table [`QUARANTINE`], with the reason. `rule` has a file for each kind of rule;
//! the user manual is `docs/guides/rules.md`.

mod bundle;
mod cells;
mod counters;
mod decoded;
mod deprecated;
mod engine;
mod error;
mod logical;
mod parse;
mod pipeline;
mod quality;
mod quarantine;
mod rows;
mod rule;
mod rules;
mod samples;
mod series;
mod types;

pub use bundle::Bundle;
pub use counters::Count;
#[allow(deprecated)]
pub use deprecated::*;
pub use engine::{RuleEngine, Trial};
pub use error::RulesError;
pub use quarantine::QUARANTINE;
pub use rules::Rules;
