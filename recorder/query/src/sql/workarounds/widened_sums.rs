//! Keeps the type of a sum of decimals that stands beside a `DISTINCT` aggregate.
//!
//! DataFusion computes such a sum in two steps, and each step adds ten digits to its type. What was
//! planned for the first type then fails.

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, LogicalPlan};

use super::guarded_rule::GuardDecision;

/// Guards the rule `SingleDistinctToGroupBy`, which splits an aggregate into those two steps.
pub(super) fn keep_single_step(plan: &LogicalPlan) -> Result<GuardDecision> {
    let LogicalPlan::Aggregate(aggregate) = plan else { return Ok(GuardDecision::Apply) };
    // The results come after the keys, so they are paired with their calls from the end.
    let results = aggregate.schema.fields().iter().rev();
    let mut calls = aggregate.aggr_expr.iter().rev().zip(results);
    let has_decimal =
        calls.any(|(call, result)| result.data_type().is_decimal() && !is_distinct(call));
    Ok(GuardDecision::skip_if(has_decimal))
}

fn is_distinct(call: &Expr) -> bool {
    matches!(call, Expr::AggregateFunction(call) if call.params.distinct)
}
