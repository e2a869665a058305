//! Plans `increase`, `integral`, `time_weighted_avg` and `time_in_state`: first for each series,
//! then for the statement's groups.
//!
//! ```text
//! rows in the range ───┐
//! readings around it ──┼─► sweep ─► spans ─► joins, conditions ─► sums by group ─┐
//! traces of rollups ───┘                                                         ├─► join by group
//! rows ─────────────────────────────────────────────────────► other aggregates ──┘
//! ```
//!
//! These *totals* need the row that ends each value, which may be in another group, outside the
//! range, filtered out or expired. So the sweep reads each series whole, and cuts its time into
//! spans in which no group or condition changes. `docs/decisions/0044-totals.md` has the reasons.
//!
//! `combine` is the entry. It parses each `call`, has `lower` set conditions and joins aside, and
//! asks `spans` for the sweep. That finds the series (`identity`, `machines`), the values to follow
//! (`signals`) and the borders of buckets (`time_use`), and plans what to read (`inputs`,
//! `expired`).

mod call;
mod combine;
mod context;
mod expired;
mod identity;
mod inputs;
mod lower;
mod machines;
mod rates;
mod signals;
mod spans;
mod time_use;

pub(crate) use call::function;
pub(super) use combine::rewrite;
pub(crate) use context::{ExpiredRows, PlanContext, RollupPart, Share, restore_key, source_of};
