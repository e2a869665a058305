//! `ORDER BY` in a subquery or common table expression.
//!
//! DataFusion would drop every one that has no `LIMIT`, even in
//! `SELECT * FROM (… ORDER BY x) LIMIT 3`, so our sessions switch that off. Here it is dropped only
//! below an operator that does not pass the order on, since a sort in between hides a scan from
//! rollups and shortcuts. An aggregate such as `array_agg` takes an `ORDER BY` of its own.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan, Sort};

use crate::sql::walk::WalkDyn;

/// Removes the sorts below a node that puts its input in another order.
pub(super) fn drop_unseen(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let reorders = match &node {
        LogicalPlan::Aggregate(_)
        | LogicalPlan::Distinct(Distinct::All(_))
        | LogicalPlan::Join(_)
        | LogicalPlan::Sort(_) => true,
        LogicalPlan::Window(window) => !window.window_expr.iter().all(takes_rows_as_they_come),
        _ => false,
    };
    if reorders { node.map_children_dyn(without_sort) } else { Ok(Transformed::no(node)) }
}

/// Whether a window call sees the order of its input, as `row_number() OVER ()` does.
fn takes_rows_as_they_come(call: &Expr) -> bool {
    match call {
        Expr::Alias(alias) => takes_rows_as_they_come(&alias.expr),
        Expr::WindowFunction(call) => {
            call.params.partition_by.is_empty() && call.params.order_by.is_empty()
        }
        _ => false,
    }
}

/// Removes the topmost sort without a limit, also below operators that do not depend on the order.
fn without_sort(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match node {
        LogicalPlan::Sort(Sort { input, fetch: None, expr: _ }) => {
            Ok(Transformed::yes(Arc::unwrap_or_clone(input)))
        }
        LogicalPlan::Projection(_)
        | LogicalPlan::Filter(_)
        | LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Subquery(_)
        | LogicalPlan::Union(_)
        | LogicalPlan::Unnest(_) => node.map_children_dyn(without_sort),
        other => Ok(Transformed::no(other)),
    }
}
