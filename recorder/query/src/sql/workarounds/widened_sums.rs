//! Keeps the type of a sum of decimals that stands beside a `DISTINCT` aggregate.
//!
//! DataFusion computes such a sum in two steps, and each step adds ten digits to its type. What was planned for the first type then fails.

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, LogicalPlan};

use super::optimizer::Decision;

pub(super) fn keep_single_step(plan: &LogicalPlan) -> Result<Decision> {
    let LogicalPlan::Aggregate(aggregate) = plan else { return Ok(Decision::Apply) };
    // The results come after the keys.
    let results = aggregate.schema.fields().iter().rev();
    let mut calls = aggregate.aggr_expr.iter().rev().zip(results);
    let has_decimal =
        calls.any(|(call, result)| result.data_type().is_decimal() && !is_distinct(call));
    Ok(Decision::skip_if(has_decimal))
}

fn is_distinct(call: &Expr) -> bool {
    matches!(call, Expr::AggregateFunction(call) if call.params.distinct)
}
