//! Skips the search for common subexpressions where it breaks the plan.
//!
//! DataFusion's rule `CommonSubexprEliminate` loses the hidden column of grouping sets. And it
//! moves two window calls that simplification has made equal into a projection, which cannot
//! compute them.

use datafusion::common::Result;
use datafusion::common::cse::NormalizeEq;
use datafusion::logical_expr::{Expr, LogicalPlan};

use super::grouping_sets::has_grouping_sets;
use super::guarded_rule::GuardDecision;
use super::inspect::has_node;

/// Guards the rule. It is called once for the whole plan, so one node at risk turns it off for all.
pub(super) fn keep_equal_calls(plan: &LogicalPlan) -> Result<GuardDecision> {
    let is_at_risk = |node: &LogicalPlan| match node {
        LogicalPlan::Aggregate(aggregate) => has_grouping_sets(aggregate),
        _ => has_equal_window_calls(node),
    };
    Ok(GuardDecision::skip_if(has_node(plan, is_at_risk)?))
}

/// Looks at a window and those directly below it, which the rule treats as one.
fn has_equal_window_calls(mut node: &LogicalPlan) -> bool {
    let mut earlier: Vec<&Expr> = Vec::new();
    while let LogicalPlan::Window(window) = node {
        for call in window.window_expr.iter().map(without_alias) {
            if earlier.iter().any(|other| other.normalize_eq(call)) {
                return true;
            }
            earlier.push(call);
        }
        node = &window.input;
    }
    false
}

fn without_alias(mut expr: &Expr) -> &Expr {
    while let Expr::Alias(alias) = expr {
        expr = &alias.expr;
    }
    expr
}
