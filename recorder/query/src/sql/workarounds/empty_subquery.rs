//! Lets a scalar subquery without rows be NULL.
//!
//! DataFusion takes it to be nullable only if its column is. So
//! `(SELECT time FROM t WHERE …) IS NULL` is simplified to false.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, Result};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, try_cast};

use crate::sql::hidden::{has_expression, rewrite_expressions};

pub(super) fn allow_null(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !has_expression(&node, hides_null)? {
        return Ok(Transformed::no(node));
    }
    let rewritten = rewrite_expressions(node, |mut expr| {
        let is_changed = hides_null(&expr);
        if is_changed && let Expr::ScalarSubquery(query) = &mut expr {
            query.subquery = with_nullable_column(&query.subquery)?;
        }
        Ok(Transformed::new_transformed(expr, is_changed))
    })?;
    rewritten.map_data(LogicalPlan::recompute_schema)
}

/// Whether an expression is a scalar subquery that may have no row, but counts as never NULL.
fn hides_null(expr: &Expr) -> bool {
    let Expr::ScalarSubquery(query) = expr else { return false };
    let plan = &query.subquery;
    plan.schema().fields().first().is_some_and(|field| !field.is_nullable())
        && !always_has_a_row(plan)
}

fn with_nullable_column(plan: &Arc<LogicalPlan>) -> Result<Arc<LogicalPlan>> {
    let (table, field) = plan.schema().qualified_field(0);
    // A `TRY_CAST` to the same type changes no value, but always counts as nullable.
    let nullable = try_cast(Column::from((table, field)).into(), field.data_type().clone());
    let column = nullable.alias_qualified(table.cloned(), field.name());
    LogicalPlanBuilder::from(Arc::clone(plan)).project([column])?.build().map(Arc::new)
}

fn always_has_a_row(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Projection(projection) => always_has_a_row(&projection.input),
        LogicalPlan::Aggregate(aggregate) => aggregate.group_expr.is_empty(),
        LogicalPlan::EmptyRelation(relation) => relation.produce_one_row,
        _ => false,
    }
}
