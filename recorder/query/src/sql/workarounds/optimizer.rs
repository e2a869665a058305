//! Lists the rules of DataFusion's logical optimiser that need a guard.
//!
//! A guard sees each plan before its rule does, and may skip the rule or change its input. The
//! module of each guard describes the fault.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::Optimizer;
use datafusion::optimizer::common_subexpr_eliminate::CommonSubexprEliminate;
use datafusion::optimizer::eliminate_cross_join::EliminateCrossJoin;
use datafusion::optimizer::eliminate_duplicated_expr::EliminateDuplicatedExpr;
use datafusion::optimizer::eliminate_group_by_constant::EliminateGroupByConstant;
use datafusion::optimizer::extract_equijoin_predicate::ExtractEquijoinPredicate;
use datafusion::optimizer::optimize_projections::OptimizeProjections;
use datafusion::optimizer::push_down_filter::PushDownFilter;
use datafusion::optimizer::replace_distinct_aggregate::ReplaceDistinctWithAggregate;
use datafusion::optimizer::single_distinct_to_groupby::SingleDistinctToGroupBy;

use super::guarded_rule::{GuardDecision, SharedRule, cancellable, guard};
use super::inspect::has_node;
use super::{
    constant_groups, constant_join_keys, equal_calls, false_keys, null_safe_joins, pruned_columns,
    pushed_filters, widened_sums,
};

/// DataFusion's optimiser rules, with guards around the faulty ones.
pub(crate) fn optimizer_rules() -> Vec<SharedRule> {
    let guarded = [
        guard(EliminateGroupByConstant::new(), constant_groups::keep_keys),
        guard(PushDownFilter::new(), pushed_filters::guard_filter),
        guard(EliminateDuplicatedExpr::new(), false_keys::keep_sort_keys),
        guard(ReplaceDistinctWithAggregate::new(), false_keys::keep_distinct),
        guard(OptimizeProjections::new(), pruned_columns::guard_plan),
        guard(EliminateCrossJoin::new(), keep_join_order),
        guard(ExtractEquijoinPredicate::new(), null_safe_joins::keep_equalities),
        guard(CommonSubexprEliminate::new(), equal_calls::keep_equal_calls),
        guard(SingleDistinctToGroupBy::new(), widened_sums::keep_single_step),
    ];

    let mut rules = Optimizer::new().rules;
    for rule in &mut rules {
        // A logical rule cannot be downcast, so it is recognized by its name.
        *rule = match guarded.iter().find(|ours| ours.name() == rule.name()) {
            Some(ours) => Arc::clone(ours),
            None => cancellable(Arc::clone(rule)),
        };
    }
    rules
}

/// The rule that reorders joins has two faults, and is skipped for either.
fn keep_join_order(plan: &LogicalPlan) -> Result<GuardDecision> {
    if has_node(plan, constant_join_keys::has_constant_key)? {
        return Ok(GuardDecision::Skip);
    }
    null_safe_joins::keep_join_order(plan)
}
