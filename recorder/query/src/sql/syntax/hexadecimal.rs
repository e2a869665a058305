//! `0x1f` is an integer, as in PostgreSQL. Earlier releases read it as bytes, and `payload = 0x1f`
//! still compares bytes.
//!
//! So after `=` or `<>` the literal stays bytes until the planner knows the type of the other side.

use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, lit};
use datafusion::sql::sqlparser::ast::BinaryOperator;

/// Turns the bytes that a number is compared with into an integer.
#[derive(Debug)]
pub(super) struct ComparedBytes;

impl ExprPlanner for ComparedBytes {
    fn plan_binary_op(
        &self,
        mut operation: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        if matches!(operation.op, BinaryOperator::Eq | BinaryOperator::NotEq)
            && let Expr::Literal(ScalarValue::Binary(Some(bytes)), _) = &operation.right
            && (1..=size_of::<u64>()).contains(&bytes.len())
            && operation.left.get_type(schema).is_ok_and(|left| left.is_numeric())
        {
            let integer = bytes.iter().fold(0_u64, |high, byte| (high << 8) | u64::from(*byte));
            operation.right = match i64::try_from(integer) {
                Ok(signed) => lit(signed),
                Err(_) => lit(integer),
            };
        }
        Ok(PlannerResult::Original(operation))
    }
}
