//! Computes with ranks and row numbers as with other integers.
//!
//! DataFusion makes them unsigned, and so a decimal beside a signed number. `(row_number() OVER (…) - 1) / 10` then has a fraction.
//! A stored unsigned column stays as it is, since its values may be too large for a signed one.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Column, Result};
use datafusion::logical_expr::{Expr, LogicalPlan, Operator, cast};

use crate::sql::hidden::rewrite_expressions;

pub(crate) fn compute_with_signed_ranks(plan: LogicalPlan) -> Result<LogicalPlan> {
    let search = plan.apply_with_subqueries(|node| match node {
        LogicalPlan::Window(_) => Ok(TreeNodeRecursion::Stop),
        _ => Ok(TreeNodeRecursion::Continue),
    })?;
    if search != TreeNodeRecursion::Stop {
        return Ok(plan);
    }
    let mut has_changed = false;
    let rewritten = plan.transform_up_with_subqueries(|node| {
        let inputs: Vec<LogicalPlan> = node.inputs().into_iter().cloned().collect();
        let node = rewrite_expressions(node, |expr| Ok(with_signed_operands(expr, &inputs)))?;
        has_changed |= node.transformed;
        if has_changed { node.data.recompute_schema().map(Transformed::yes) } else { Ok(node) }
    });
    rewritten.data()
}

fn with_signed_operands(mut expr: Expr, inputs: &[LogicalPlan]) -> Transformed<Expr> {
    let mut has_changed = false;
    if let Expr::BinaryExpr(binary) = &mut expr
        && is_arithmetic(binary.op)
    {
        for operand in [&mut *binary.left, &mut *binary.right] {
            if matches!(&*operand, Expr::Column(it) if inputs.iter().any(|input| is_rank(it, input)))
            {
                *operand = cast(std::mem::take(operand), DataType::Int64);
                has_changed = true;
            }
        }
    }
    Transformed::new_transformed(expr, has_changed)
}

fn is_arithmetic(operator: Operator) -> bool {
    use Operator::{Divide, Minus, Modulo, Multiply, Plus};
    matches!(operator, Plus | Minus | Multiply | Divide | Modulo)
}

/// Whether a column of a plan comes unchanged from a window function that counts rows.
fn is_rank(column: &Column, plan: &LogicalPlan) -> bool {
    let Some(at) = plan.schema().maybe_index_of_column(column) else { return false };
    if *plan.schema().field(at).data_type() != DataType::UInt64 {
        return false;
    }
    match plan {
        LogicalPlan::Projection(projection) => match projection.expr[at].clone().unalias() {
            Expr::Column(source) => is_rank(&source, &projection.input),
            _ => false,
        },
        LogicalPlan::SubqueryAlias(alias) => {
            is_rank(&Column::from(alias.input.schema().qualified_field(at)), &alias.input)
        }
        LogicalPlan::Window(window) => match at.checked_sub(window.input.schema().fields().len()) {
            Some(call) => counts_rows(&window.window_expr[call]),
            None => is_rank(column, &window.input),
        },
        LogicalPlan::Union(_) | LogicalPlan::RecursiveQuery(_) => false,
        other => other.inputs().into_iter().any(|input| is_rank(column, input)),
    }
}

/// A call that reads no column cannot return a stored value.
fn counts_rows(call: &Expr) -> bool {
    matches!(call, Expr::WindowFunction(call) if !call.params.args.iter().any(Expr::any_column_refs))
}
