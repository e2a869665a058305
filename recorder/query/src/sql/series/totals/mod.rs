//! Plans `increase`, `integral`, `time_weighted_avg` and `time_in_state`: first for each series, then for the statement's groups.
//!
//! ```text
//! rows in the range ───┐
//! readings around it ──┼─► sweep ─► spans ─► joins, conditions ─► sums by group ─┐
//! traces of rollups ───┘                                                         ├─► join by group
//! rows ─────────────────────────────────────────────────────► other aggregates ──┘
//! ```
//!
//! `docs/decisions/0044-totals.md` has the reasons.

mod call;
mod combine;
mod context;
mod expired;
mod identity;
mod inputs;
mod lower;
mod signals;
mod spans;
mod time_use;

pub(crate) use call::function;
pub(super) use combine::rewrite;
pub(crate) use context::{ExpiredRows, PlanContext, RollupPart, Share, restore_key, source_of};
