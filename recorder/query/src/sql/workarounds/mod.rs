//! Corrections of wrong results in DataFusion, one module for each.
//!
//! `tests/all/workarounds` runs each fault on plain DataFusion. Such a test fails once a new version has the right result, and the
//! module that it names can then be deleted.

mod aggregate_statistics;
mod analyzer;
mod cast_names;
mod collected_order;
mod computed_lists;
mod constant_groups;
mod corrected;
mod correlation;
mod decimal_sum;
mod declared;
mod distinct_keys;
mod empty_subquery;
mod expression_order;
pub(super) mod extremes;
mod false_keys;
mod filter_bounds;
pub(super) mod functions;
mod grouping_sets;
mod guarded_division;
mod join_keys;
mod lone_offset;
mod moments;
mod narrowing_casts;
mod null_filters;
mod null_safe_joins;
pub(super) mod nullability;
mod one_sided_joins;
mod optimizer;
mod outer_constants;
mod percentile_cont;
mod physical_filters;
mod planner;
mod pruned_columns;
mod pushed_filters;
mod range_keys;
mod repeated_order;
mod result_columns;
mod set_duplicates;
mod shadowed_sort_key;
mod shift;
pub(crate) mod show_columns;
mod signed_ranks;
mod simplifications;
mod subqueries;
mod subquery_order;
mod top_groups;
pub(super) mod types;
mod unproven_order;
mod window_partitions;

pub(crate) use analyzer::analyzer_rules;
pub(crate) use distinct_keys::{mark_distinct_keys, resolve_distinct_keys};
pub(crate) use false_keys::plan_statement;
pub(crate) use grouping_sets::compute_set_keys_first;
pub(crate) use join_keys::merge_join_keys;
pub(crate) use lone_offset::limit_inner_offsets;
pub(crate) use optimizer::optimizer_rules;
pub(crate) use planner::{CorrectingPlanner, physical_rules};
pub(crate) use result_columns::{mark_result_columns, resolve_result_columns};
pub(crate) use shadowed_sort_key::rename_sort_keys;
pub(crate) use signed_ranks::compute_with_signed_ranks;
pub(crate) use top_groups::without_top_groups;
pub(crate) use window_partitions::SortedPartitions;
