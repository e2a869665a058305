//! Removes repeated keys from the `ORDER BY` of an aggregate, which `DISTINCT ON` also becomes.
//!
//! DataFusion's `first_value` and `last_value` drop the repetition from their ordering but not from
//! their arguments, and panic.

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, LogicalPlan, SortExpr};

use crate::sql::hidden::rewrite_expressions;

pub(super) fn without_repeated_keys(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !matches!(node, LogicalPlan::Aggregate(_)) {
        return Ok(Transformed::no(node));
    }
    rewrite_expressions(node, |mut expr| {
        let Expr::AggregateFunction(call) = &mut expr else { return Ok(Transformed::no(expr)) };
        let is_changed = remove_repetitions(&mut call.params.order_by);
        Ok(Transformed::new_transformed(expr, is_changed))
    })
}

/// Keeps the first of the keys with the same expression. Returns whether it has removed any.
fn remove_repetitions(order: &mut Vec<SortExpr>) -> bool {
    let count = order.len();
    for key in std::mem::take(order) {
        let expr = key.expr.clone().unalias();
        if !order.iter().any(|earlier| earlier.expr.clone().unalias() == expr) {
            order.push(key);
        }
    }
    order.len() < count
}
