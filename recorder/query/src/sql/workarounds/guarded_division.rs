//! Divides only in the rows that a condition has let through.
//!
//! DataFusion computes all parts of a filter for all rows, and an aggregate's argument before its
//! `FILTER`. So `WHERE n <> 0 AND total / n > 1` fails with a division by zero. It computes the
//! result of a `CASE` only where that is needed.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, Operator, lit, when};

use super::inspect::input_schema;
use crate::sql::hidden::{has_expression, rewrite_expressions};
use crate::sql::walk::WalkDyn;

/// Rewrites a filter as `CASE WHEN other conditions THEN dividing conditions ELSE false END`.
///
/// This must follow the optimiser, which merges filters, and turns such a `CASE` into `AND` again.
pub(super) fn guard_filter(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Filter(mut filter) = node else { return Ok(Transformed::no(node)) };
    let conditions = split_conjunction(&filter.predicate).into_iter().cloned();
    let (dividing, others): (Vec<Expr>, Vec<Expr>) =
        conditions.partition(|condition| may_divide_by_zero(condition, filter.input.schema()));
    let (Some(dividing), Some(others)) = (conjunction(dividing), conjunction(others)) else {
        return Ok(Transformed::no(LogicalPlan::Filter(filter)));
    };
    filter.predicate = when(others, dividing).otherwise(lit(false))?;
    Ok(Transformed::yes(LogicalPlan::Filter(filter)))
}

/// Rewrites `sum(a / b) FILTER (WHERE c)` so that its argument is `CASE WHEN c THEN a / b END`.
pub(super) fn guard_arguments(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !has_expression(&node, is_filtered_call)? {
        return Ok(Transformed::no(node));
    }
    let schema = input_schema(&node);
    rewrite_expressions(node, |mut expr| {
        let (filter, arguments) = match &mut expr {
            Expr::AggregateFunction(call) => (&call.params.filter, &mut call.params.args),
            Expr::WindowFunction(call) => (&call.params.filter, &mut call.params.args),
            _ => return Ok(Transformed::no(expr)),
        };
        let mut has_changed = false;
        for argument in arguments {
            // The copy of a volatile condition could choose other rows than the filter does.
            if let Some(filter) = filter
                && !filter.is_volatile()
                && may_divide_by_zero(argument, &schema)
            {
                *argument = when((**filter).clone(), std::mem::take(argument)).end()?;
                has_changed = true;
            }
        }
        Ok(Transformed::new_transformed(expr, has_changed))
    })
}

fn is_filtered_call(expr: &Expr) -> bool {
    match expr {
        Expr::AggregateFunction(call) => call.params.filter.is_some(),
        Expr::WindowFunction(call) => call.params.filter.is_some(),
        _ => false,
    }
}

/// Whether an expression divides by a value from the rows. Floats do not count, since dividing them
/// by zero is no error.
fn may_divide_by_zero(expr: &Expr, schema: &DFSchema) -> bool {
    let search = expr.exists_dyn(|part| {
        let Expr::BinaryExpr(binary) = part else { return Ok(false) };
        let divides = matches!(binary.op, Operator::Divide | Operator::Modulo);
        Ok(divides && binary.right.any_column_refs() && !part.get_type(schema)?.is_floating())
    });
    search.unwrap_or(false)
}
