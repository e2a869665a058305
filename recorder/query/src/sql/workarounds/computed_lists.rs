//! Evaluates `x IN (…)` for each row if the list has anything but literals.
//!
//! DataFusion tests whether a list is constant by evaluating it on a batch without rows. A `CASE`
//! gives a single value there even if it reads columns, and that value is then used for all rows.
//! So such a test becomes a call of our own function.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray};
use datafusion::arrow::compute::or_kleene;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::physical_expr_common::datum::compare_with_eq;

use crate::sql::hidden::{has_expression, rewrite_expressions};
use crate::sql::kernel::{CallTypes, Kernel};

/// `is_among(value, item, …)` is `value = item OR …`, including its logic of NULL.
pub(super) static IS_AMONG: Kernel =
    Kernel::new("is_among", "a value and others of its type", call_types, is_among);

/// This runs after coercion, so all operands have one type.
pub(super) fn compare_each_row(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !has_expression(&node, has_computed_list)? {
        return Ok(Transformed::no(node));
    }
    rewrite_expressions(node, |expr| {
        let is_computed = has_computed_list(&expr);
        Ok(match expr {
            Expr::InList(test) if is_computed => {
                let call = IS_AMONG.call([vec![*test.expr], test.list].concat());
                Transformed::yes(if test.negated { !call } else { call })
            }
            other => Transformed::no(other),
        })
    })
}

fn has_computed_list(expr: &Expr) -> bool {
    matches!(expr, Expr::InList(test) if test.list.iter().any(|item| item.as_literal().is_none()))
}

fn call_types(types: &[DataType]) -> Option<CallTypes> {
    (types.len() > 1).then(|| CallTypes::new(types, DataType::Boolean))
}

fn is_among(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    let values = &arrays[0];
    let mut is_found = BooleanArray::from(vec![false; values.len()]);
    for items in &arrays[1..] {
        let is_equal = compare_with_eq(values, items, values.data_type().is_nested())?;
        is_found = or_kleene(&is_found, &is_equal)?;
    }
    Ok(Arc::new(is_found))
}
