//! Hides conditions from those simplifications of DataFusion that change them.
//!
//! - It merges two lists after `IN` as sets, although an item may be NULL or a column, and the
//!   value may be NULL.
//! - It turns a `CASE` of truth values into `AND` and `OR`, which also compute the division that
//!   the `CASE` was to avoid.
//!
//! Before the optimiser runs, such a condition is cast to an integer and back.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator, cast};

use super::inspect::input_schema;
use crate::sql::hidden::{has_expression, rewrite_expressions};
use crate::sql::walk::WalkDyn;

pub(super) fn hide_conditions(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !has_expression(&node, is_at_risk)? {
        return Ok(Transformed::no(node));
    }
    let schema = input_schema(&node);
    rewrite_expressions(node, |expr| {
        let is_condition = || expr.get_type(&schema).is_ok_and(|ty| ty == DataType::Boolean);
        if !is_at_risk(&expr) || !is_condition() {
            return Ok(Transformed::no(expr));
        }
        Ok(Transformed::yes(hide(expr)))
    })
}

/// Rewrites a condition that [`is_at_risk`].
fn hide(condition: Expr) -> Expr {
    match condition {
        // Two lists are not merged if one of them is hidden.
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            Expr::BinaryExpr(BinaryExpr::new(left, op, Box::new(through_integer(*right))))
        }
        // A `CASE` of integers stays a `CASE`.
        Expr::Case(mut case) => {
            let results = case.when_then_expr.iter_mut().map(|(_, result)| result);
            for result in results.chain(&mut case.else_expr) {
                **result = cast(std::mem::take(&mut **result), DataType::Int8);
            }
            cast(Expr::Case(case), DataType::Boolean)
        }
        list => through_integer(list),
    }
}

/// The same value, in a form that every release can compute and no rule looks into.
fn through_integer(condition: Expr) -> Expr {
    cast(cast(condition, DataType::Int8), DataType::Boolean)
}

/// Whether an expression is a list that may have NULL, two tests of one value against lists, or a
/// `CASE` with a result that may fail.
fn is_at_risk(expr: &Expr) -> bool {
    match expr {
        Expr::InList(test) => test.list.iter().any(may_be_null),
        Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::And | Operator::Or), right }) => {
            // A long chain is deep on its left, so that side is looked at last.
            let Some(second) = ListTest::of(right) else { return false };
            if *op == Operator::Or && !second.is_negated {
                return false;
            }
            ListTest::of(left).is_some_and(|first| first.value == second.value)
        }
        Expr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, result)| result);
            results.chain(&case.else_expr).any(|result| may_fail(result))
        }
        _ => false,
    }
}

fn may_be_null(item: &Expr) -> bool {
    match item {
        Expr::Literal(value, _) => value.is_null(),
        Expr::Cast(cast) => may_be_null(&cast.expr),
        _ => true,
    }
}

/// Whether a result divides, or casts a value from the rows.
fn may_fail(result: &Expr) -> bool {
    let search = result.exists_dyn(|part| {
        Ok(match part {
            Expr::BinaryExpr(binary) => matches!(binary.op, Operator::Divide | Operator::Modulo),
            Expr::Cast(cast) => cast.expr.any_column_refs(),
            _ => false,
        })
    });
    search.unwrap_or(true)
}

/// A condition that is, or will be simplified to, a test against a list.
struct ListTest<'e> {
    value: &'e Expr,
    is_negated: bool,
}

impl<'e> ListTest<'e> {
    fn of(condition: &'e Expr) -> Option<Self> {
        match condition {
            Expr::InList(test) => Some(Self { value: &test.expr, is_negated: test.negated }),
            Expr::Not(inner) => {
                Self::of(inner).map(|test| Self { is_negated: !test.is_negated, ..test })
            }
            // `x = 1 OR x = 2` will become `x IN (1, 2)`.
            Expr::BinaryExpr(BinaryExpr { op: Operator::Or, right, .. }) => match &**right {
                Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
                    let value = if left.any_column_refs() { left } else { right };
                    Some(Self { value, is_negated: false })
                }
                other => Self::of(other),
            },
            _ => None,
        }
    }
}
