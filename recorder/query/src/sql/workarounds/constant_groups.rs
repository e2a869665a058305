//! Keeps the optimiser from changing which rows an aggregate has when it has no input.
//!
//! An aggregate without keys has a row even then, and one with keys has none. DataFusion removes
//! constant keys, also the last one. It also moves a condition that names no column below the
//! aggregate, where it removes the input and not the result.

use datafusion::common::Result;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan};

use super::guarded_rule::GuardDecision;

/// Guards the rule `EliminateGroupByConstant`: skips it if all keys are constant.
pub(super) fn keep_keys(plan: &LogicalPlan) -> Result<GuardDecision> {
    let LogicalPlan::Aggregate(aggregate) = plan else { return Ok(GuardDecision::Apply) };
    Ok(GuardDecision::skip_if(!aggregate.group_expr.iter().any(Expr::any_column_refs)))
}

/// Whether one of some conditions would change the result of an aggregate by moving below it.
pub(super) fn must_stay_above(conditions: &[&Expr], aggregate: &Aggregate) -> bool {
    // This also holds without any key. Among grouping sets, the empty one has a row in any case.
    let may_have_grand_total =
        aggregate.group_expr.iter().all(|key| matches!(key, Expr::GroupingSet(_)));
    conditions.iter().any(|condition| {
        // `random() < 0.5` is to choose among the groups, and not among their rows.
        condition.is_volatile() || (may_have_grand_total && !condition.any_column_refs())
    })
}
