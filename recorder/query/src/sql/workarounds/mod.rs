//! Corrections of wrong results in DataFusion, one module for each.
//!
//! `tests/all/workarounds` runs each fault on plain DataFusion. Such a test fails once a new version has the right result, and the
//! module that it names can then be deleted.

mod corrected;
mod correlation;
mod decimal_sum;
pub(super) mod extremes;
pub(super) mod functions;
mod moments;
mod percentile_cont;
mod range_keys;
mod shift;
pub(crate) mod show_columns;
pub(super) mod types;
