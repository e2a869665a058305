//! Corrections of wrong results and hangs in DataFusion, one module for each.
//!
//! `tests/all/workarounds` runs each fault on plain DataFusion. Such a test fails once a new
//! version has the right result, and the module that it names can then be deleted.
//!
//! A correction applies at one of these stages of a statement:
//!
//! | stage | where its corrections are listed |
//! |---|---|
//! | the session's options | `session`, which calls the exports below |
//! | the session's functions | `functions` |
//! | the syntax tree and the first plan | the engine's planner, which calls the exports below |
//! | planning, with retries | `repeated_columns`, which calls `false_keys`, then `cast_names` |
//! | analysis | `analyzer` and `types` |
//! | the logical optimiser | `optimizer` |
//! | physical planning and its optimiser | `planner` |
//!
//! `corrected`, `corrected_scalar`, `declared`, `guarded_rule`, `inspect` and `physical_rule` are
//! tools that the corrections share.

mod aggregate_statistics;
mod analyzer;
mod cast_names;
mod collected_order;
mod computed_lists;
mod constant_groups;
mod constant_join_keys;
mod corrected;
mod corrected_scalar;
mod correlation;
mod decimal_sum;
mod declared;
mod distinct_keys;
mod empty_subquery;
mod equal_calls;
mod expression_order;
pub(super) mod extremes;
mod false_constants;
mod false_keys;
mod filter_bounds;
mod function_shortcuts;
pub(super) mod functions;
mod grouping_sets;
mod guarded_division;
mod guarded_rule;
mod inspect;
mod join_keys;
mod join_order;
mod logarithm;
mod lone_offset;
mod match_count;
mod moments;
mod narrowing_casts;
mod null_filters;
mod null_safe_joins;
pub(super) mod nullability;
mod operator_shortcuts;
mod optimizer;
mod percentile_cont;
mod physical_filters;
mod physical_rule;
mod planner;
mod pruned_columns;
mod pushed_filters;
mod pushed_projections;
mod range_keys;
mod repeated_columns;
mod repeated_order;
mod replacement_text;
mod result_columns;
mod set_duplicates;
mod shadowed_sort_key;
mod shift;
pub(crate) mod show_columns;
mod signed_ranks;
mod simplifications;
mod spill_deadlock;
mod subqueries;
mod subquery_order;
mod top_groups;
pub(super) mod types;
mod union_types;
mod unique_groups;
mod unproven_order;
mod widened_sums;
mod window_limits;
mod window_partitions;
mod written_dates;

pub(crate) use analyzer::analyzer_rules;
pub(crate) use declared::undeclared;
pub(crate) use distinct_keys::{mark_distinct_keys, resolve_distinct_keys};
pub(crate) use grouping_sets::compute_set_keys_first;
pub(crate) use inspect::columns_of;
pub(crate) use join_keys::merge_join_keys;
pub(crate) use lone_offset::limit_inner_offsets;
pub(crate) use optimizer::optimizer_rules;
pub(crate) use planner::{CorrectingPlanner, physical_rules};
pub(crate) use repeated_columns::plan_statement;
pub(crate) use result_columns::{mark_result_columns, resolve_result_columns};
pub(crate) use shadowed_sort_key::rename_sort_keys;
pub(crate) use signed_ranks::compute_with_signed_ranks;
pub(crate) use spill_deadlock::spill_one_batch_per_file;
pub(crate) use top_groups::without_top_groups;
pub(crate) use union_types::with_current_schema;
pub(crate) use window_partitions::SORTED_PARTITIONS;
