//! Corrections of wrong results in DataFusion, one module for each.
//!
//! `tests/all/workarounds` runs each fault on plain DataFusion. Such a test fails once a new version has the right result, and the
//! module that it names can then be deleted.

mod aggregate_statistics;
mod analyzer;
mod corrected;
mod correlation;
mod decimal_sum;
mod empty_subquery;
mod expression_order;
pub(super) mod extremes;
mod filter_bounds;
pub(super) mod functions;
mod join_keys;
mod moments;
mod narrowing_casts;
pub(super) mod nullability;
mod outer_constants;
mod percentile_cont;
mod planner;
mod range_keys;
mod set_duplicates;
mod shadowed_sort_key;
mod shift;
pub(crate) mod show_columns;
mod subqueries;
mod subquery_order;
mod top_groups;
pub(super) mod types;

pub(crate) use analyzer::analyzer_rules;
pub(crate) use join_keys::merge_join_keys;
pub(crate) use planner::{CorrectingPlanner, physical_rules};
pub(crate) use shadowed_sort_key::rename_sort_keys;
pub(crate) use top_groups::without_top_groups;
