//! Gives the difference of two unsigned 64-bit integers a sign. In DataFusion it wraps, so that
//! `1 - 2` is about 1.8e19.
//!
//! This decides the type of a result, so it runs while the statement is planned.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, Int64Array};
use datafusion::arrow::compute::try_binary;
use datafusion::arrow::datatypes::{DataType, UInt64Type};
use datafusion::arrow::error::ArrowError;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable};
use datafusion::sql::sqlparser::ast::BinaryOperator;

use crate::sql::kernel::{CallTypes, Kernel};

pub(super) static SUBTRACT: Kernel =
    Kernel::new("unsigned_difference", "two unsigned integers", call_types, subtract)
        .written_as("-");

#[derive(Debug)]
pub(super) struct UnsignedDifference;

impl ExprPlanner for UnsignedDifference {
    fn plan_binary_op(
        &self,
        expr: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        let is_unsigned =
            |operand: &Expr| operand.get_type(schema).is_ok_and(|ty| ty.is_unsigned_integer());
        // In a long sum the left operand is deep, so its type is asked for last.
        Ok(
            if expr.op == BinaryOperator::Minus
                && is_unsigned(&expr.right)
                && is_unsigned(&expr.left)
            {
                PlannerResult::Planned(SUBTRACT.call([expr.left, expr.right]))
            } else {
                PlannerResult::Original(expr)
            },
        )
    }
}

fn call_types(types: &[DataType]) -> Option<CallTypes> {
    let are_integers = types.len() == 2 && types.iter().all(DataType::is_integer);
    are_integers.then(|| CallTypes::new([DataType::UInt64, DataType::UInt64], DataType::Int64))
}

fn subtract(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    let difference = |left: u64, right: u64| {
        left.checked_signed_diff(right).ok_or_else(|| {
            ArrowError::ComputeError(format!(
                "{left} - {right} does not fit a signed integer: cast one side to DECIMAL(20, 0)"
            ))
        })
    };
    let [left, right] = [0, 1].map(|index| arrays[index].as_primitive::<UInt64Type>());
    let differences: Int64Array = try_binary(left, right, difference)?;
    Ok(Arc::new(differences))
}
