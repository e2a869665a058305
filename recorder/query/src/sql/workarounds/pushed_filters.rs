//! Guards the optimiser rule `PushDownFilter`, which moves filters towards the scans.
//!
//! - It takes `x = 1 AND 1 = x` for a contradiction, and `x >= 1 AND 1 < x` for its first half.
//! - It moves a condition on `time` below a window that is partitioned by `time::date`, since the
//!   cast has the name of its column.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{BinaryExpr, Expr, Filter, LogicalPlan, Window, binary_expr, lit};

use super::constant_groups;
use super::guarded_rule::GuardDecision;

/// Skips the rule if a filter must stay where it is. Otherwise it turns `1 = x` into `x = 1` first.
pub(super) fn guard_filter(plan: &LogicalPlan) -> Result<GuardDecision> {
    let LogicalPlan::Filter(filter) = plan else { return Ok(GuardDecision::Apply) };
    // The rule merges the filters that lie directly on each other, and then goes on without asking
    // again.
    let mut conditions = split_conjunction(&filter.predicate);
    let mut below = &filter.input;
    while let LogicalPlan::Filter(next) = &**below {
        conditions.splice(0..0, split_conjunction(&next.predicate));
        below = &next.input;
    }

    let must_stay = match &**below {
        LogicalPlan::Aggregate(aggregate) => {
            constant_groups::must_stay_above(&conditions, aggregate)
        }
        LogicalPlan::Window(window) => is_partitioned_by_cast(window),
        _ => false,
    };
    if must_stay {
        return Ok(GuardDecision::Skip);
    }

    if conditions.iter().all(|condition| with_column_first(condition).is_none()) {
        return Ok(GuardDecision::Apply);
    }
    let turned = conditions
        .into_iter()
        .map(|condition| with_column_first(condition).unwrap_or_else(|| condition.clone()));
    let merged = Filter::try_new(conjunction(turned).unwrap_or(lit(true)), Arc::clone(below))?;
    Ok(GuardDecision::ApplyTo(Box::new(LogicalPlan::Filter(merged))))
}

/// Turns `literal op column` around. Returns `None` for any other condition.
fn with_column_first(condition: &Expr) -> Option<Expr> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else { return None };
    if left.as_literal().is_none() || right.try_as_col().is_none() {
        return None;
    }
    Some(binary_expr((**right).clone(), op.swap()?, (**left).clone()))
}

fn is_partitioned_by_cast(window: &Window) -> bool {
    window.window_expr.iter().any(|expr| {
        let Expr::WindowFunction(call) = expr.clone().unalias() else { return false };
        call.params.partition_by.iter().any(|key| matches!(key, Expr::Cast(_) | Expr::TryCast(_)))
    })
}
