//! Keeps `TRY_CAST` to a smaller integer in comparisons.
//!
//! DataFusion simplifies `TRY_CAST(x AS TINYINT) > 5` to `x > 5`, which is true for 300, where the
//! cast gives NULL. It leaves the cast of a 256-bit decimal alone, so the operand is first widened
//! to one.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, TryCast, cast};

use crate::sql::hidden::{has_expression, rewrite_expressions};

/// This type holds every integer of 64 bits.
const ANY_INTEGER: DataType = DataType::Decimal256(20, 0);

pub(super) fn keep_try_casts(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !has_expression(&node, |expr| matches!(expr, Expr::TryCast(_)))? {
        return Ok(Transformed::no(node));
    }
    let schema = merge_schema(&node.inputs());
    rewrite_expressions(node, |expr| match expr {
        Expr::TryCast(mut try_cast) if changes_integer_type(&try_cast, &schema) => {
            *try_cast.expr = cast(*try_cast.expr, ANY_INTEGER);
            Ok(Transformed::yes(Expr::TryCast(try_cast)))
        }
        other => Ok(Transformed::no(other)),
    })
}

fn changes_integer_type(try_cast: &TryCast, schema: &DFSchema) -> bool {
    let target = try_cast.field.data_type();
    let source = try_cast.expr.get_type(schema);
    target.is_integer() && source.is_ok_and(|source| source.is_integer() && source != *target)
}
