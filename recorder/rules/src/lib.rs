//! Rules that rows are checked and put right by before they are recorded.
//!
//! A YAML file says what to do with the rows of which tables ([`Rules`]); a [`Keeper`] does it, column by column, as
//! the [`Gate`](tidewire_store::Gate) of a store. What fails goes to the table [`QUARANTINE`], with the reason. This crate
//! knows no bus and no server. `rule` has a file for each kind of rule; `docs/rules.md` is what a user reads.

mod books;
mod bundle;
mod error;
mod keeper;
mod read;
mod rows;
mod rule;
mod rules;
mod samples;
mod unit;

pub use books::Count;
pub use bundle::Bundle;
pub use error::RulesError;
pub use keeper::{Keeper, QUARANTINE, Trial};
pub use rules::Rules;
