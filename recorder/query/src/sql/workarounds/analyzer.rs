//! Applies the corrections of joins, subqueries and casts that must come before DataFusion's own
//! analysis.
//!
//! They form one analyzer rule, which passes each node of the logical plan through all of them,
//! from the leaves up. The module of each correction describes the fault.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::config::ConfigOptions;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{Analyzer, AnalyzerRule};

use super::subqueries::{SubqueryJoins, check_no_outer_reference};
use super::union_types::with_current_schema;
use super::{
    empty_subquery, guarded_division, narrowing_casts, operator_shortcuts, pruned_columns,
    set_duplicates, simplifications,
};
use crate::sql::walk::transform_up_with_subqueries;

/// DataFusion's analyzer rules, after ours.
pub(crate) fn analyzer_rules() -> Vec<Arc<dyn AnalyzerRule + Send + Sync>> {
    let mut rules = Analyzer::new().rules;
    rules.insert(0, Arc::new(RelationalCorrections));
    rules
}

#[derive(Debug)]
struct RelationalCorrections;

impl AnalyzerRule for RelationalCorrections {
    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let mut subqueries = SubqueryJoins::default();
        let mut is_changed = false;
        let corrected = transform_up_with_subqueries(plan, |node| {
            // A column may have become nullable further down.
            let node = if is_changed { with_current_schema(node)? } else { node };
            let mut corrected = narrowing_casts::keep_try_casts(node)?
                .transform_data(set_duplicates::count_duplicates)?
                .transform_data(pruned_columns::keep_recursion_whole)?
                .transform_data(empty_subquery::allow_null)?
                .transform_data(guarded_division::guard_arguments)?
                .transform_data(simplifications::hide_conditions)?
                .transform_data(operator_shortcuts::keep_operators)?
                .transform_data(|node| subqueries.replace_in(node))?;

            is_changed |= corrected.transformed;
            corrected.transformed = is_changed;
            Ok(corrected)
        })?;

        if corrected.transformed {
            check_no_outer_reference(&corrected.data)?;
        }
        Ok(corrected.data)
    }

    fn name(&self) -> &str {
        "relational_corrections"
    }
}
