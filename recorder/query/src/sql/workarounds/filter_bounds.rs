//! Keeps a filter on a computed value from making its column count as constant.
//!
//! DataFusion derives the bounds of a filter's columns by inverting its casts and arithmetic, as if
//! no two values had the same result. From `CAST(time AS DATE) = '2026-03-09'` or `size / 100 = 3`
//! it concludes that the column has one value, and removes all sorts by it. It gives up on a
//! predicate that has `IS TRUE`, which in a filter changes nothing else.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan};
use datafusion::physical_expr::intervals::utils::{is_datatype_supported, is_operator_supported};

use crate::sql::walk::WalkDyn;

/// Appends `IS TRUE` to a filter's conditions on computed values. Each is hidden by itself, since
/// the physical optimiser may move it to another filter.
pub(super) fn hide_computed_conditions(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Filter(mut filter) = node else { return Ok(Transformed::no(node)) };
    let mut conditions = Vec::new();
    let mut is_changed = false;
    for condition in split_conjunction(&filter.predicate) {
        if is_plain_comparison(condition) || !is_analysed(condition, filter.input.schema())? {
            conditions.push(condition.clone());
        } else {
            conditions.push(condition.clone().is_true());
            is_changed = true;
        }
    }

    if is_changed && let Some(predicate) = conjunction(conditions) {
        filter.predicate = predicate;
    }
    Ok(Transformed::new_transformed(LogicalPlan::Filter(filter), is_changed))
}

fn is_plain_comparison(condition: &Expr) -> bool {
    let Expr::BinaryExpr(comparison) = condition else { return false };
    [&*comparison.left, &*comparison.right]
        .iter()
        .all(|operand| matches!(operand, Expr::Column(_) | Expr::Literal(..)))
}

/// Whether DataFusion would derive bounds from a condition.
fn is_analysed(condition: &Expr, schema: &DFSchema) -> Result<bool> {
    let has_unknown_part = condition.exists_dyn(|part| {
        let is_known = match part {
            Expr::Column(_) | Expr::Literal(..) => is_datatype_supported(&part.get_type(schema)?),
            Expr::BinaryExpr(binary) => is_operator_supported(&binary.op),
            // The physical planner drops an alias, and a `TRY_CAST` to the same type.
            Expr::Cast(_) | Expr::TryCast(_) | Expr::Negative(_) | Expr::Alias(_) => true,
            Expr::Between(_) => true,
            _ => false,
        };
        Ok(!is_known)
    })?;
    Ok(!has_unknown_part)
}
