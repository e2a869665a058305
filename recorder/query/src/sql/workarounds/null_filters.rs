//! Makes the `FILTER` of an ordered aggregate false where it is NULL.
//!
//! With `GROUP BY`, DataFusion's `first_value` and `last_value` read the bit that happens to lie
//! under the NULL.

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, LogicalPlan};

use crate::sql::hidden::rewrite_expressions;

/// Appends `IS TRUE` to the filter of each call that has an `ORDER BY`.
pub(super) fn reject_null(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !matches!(&node, LogicalPlan::Aggregate(aggregate) if !aggregate.group_expr.is_empty()) {
        return Ok(Transformed::no(node));
    }
    rewrite_expressions(node, |mut expr| {
        if let Expr::AggregateFunction(call) = &mut expr
            && !call.params.order_by.is_empty()
            && let Some(condition) = call.params.filter.take()
        {
            call.params.filter = Some(Box::new(Expr::IsTrue(condition)));
            return Ok(Transformed::yes(expr));
        }
        Ok(Transformed::no(expr))
    })
}
