//! Plans statements on wide tables in linear time.
//!
//! DataFusion finds a column by comparing its name with all others, and does so for each column
//! whenever it builds a projection. For 10,000 columns that takes seconds. But a statement only
//! passes most of them on. So the planner sees each run of such columns as one struct column, a
//! [`Bundle`].
//!
//! `choice` picks the bundles from the syntax tree, and `check` proves on the plan that they do not
//! change its meaning. `packing` builds them in the scan, and takes them apart in the result.
//! `docs/decisions/0043-bundles.md` has the reasons.

mod aliases;
mod bundle;
mod check;
mod choice;
mod packing;
mod select_lists;
mod usage;

pub(crate) use aliases::Aliases;
pub(crate) use bundle::{Bundle, ScanColumn, is_bundle, unbundled_schema};
pub(crate) use check::{keeps_meaning, note_on_width};
pub(crate) use choice::{Bundles, choose_bundles};
pub(crate) use packing::{Packing, map_members, unpack};
