//! Computes with ranks, row numbers and the lengths of lists as with other integers.
//!
//! DataFusion makes them unsigned, and so a decimal beside a signed number. `(row_number() OVER (…) - 1) / 10` then has a fraction.
//! A stored unsigned column stays as it is, since its values may be too large for a signed one.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::common::{Column, Result};
use datafusion::functions_aggregate::approx_distinct::ApproxDistinct;
use datafusion::functions_nested::cardinality::Cardinality;
use datafusion::functions_nested::length::ArrayLength;
use datafusion::functions_nested::position::ArrayPosition;
use datafusion::logical_expr::{Expr, LogicalPlan, Operator, Union, cast};

use super::inspect::has_node;
use super::types::project_as;
use super::union_types::with_current_schema;
use crate::sql::hidden::{has_expression, rewrite_expressions};
use crate::sql::lists;

pub(crate) fn compute_with_signed_ranks(plan: LogicalPlan) -> Result<LogicalPlan> {
    let has_counts = |node: &LogicalPlan| {
        matches!(node, LogicalPlan::Window(_)) || has_expression(node, is_count).unwrap_or(true)
    };
    if !has_node(&plan, has_counts)? {
        return Ok(plan);
    }
    let mut has_changed = false;
    let rewritten = plan.transform_up_with_subqueries(|node| {
        let inputs: Vec<LogicalPlan> = node.inputs().into_iter().cloned().collect();
        let node = match node {
            LogicalPlan::Union(union) => with_signed_branches(union)?,
            other => rewrite_expressions(other, |expr| with_signed_operands(expr, &inputs))?,
        };
        has_changed |= node.transformed;
        if has_changed { with_current_schema(node.data).map(Transformed::yes) } else { Ok(node) }
    });
    rewritten.data()
}

/// Comparisons stay as they are, since a limit on a row number is found in them.
fn with_signed_operands(expr: Expr, inputs: &[LogicalPlan]) -> Result<Transformed<Expr>> {
    if let Expr::WindowFunction(mut call) = expr {
        // The default of `lag` gets the type of the value, and may be negative.
        let mut has_changed = false;
        if let [value, _, _] = &mut call.params.args[..] {
            let signed = as_signed(std::mem::take(value), inputs);
            has_changed = signed.transformed;
            *value = signed.data;
        }
        return Ok(Transformed::new_transformed(Expr::WindowFunction(call), has_changed));
    }
    let computes = match &expr {
        Expr::BinaryExpr(binary) => binary.op.is_numerical_operators() || is_bitwise(binary.op),
        Expr::ScalarFunction(_) | Expr::Case(_) => true,
        _ => false,
    };
    if !computes {
        return Ok(Transformed::no(expr));
    }
    expr.map_children(|operand| Ok(as_signed(operand, inputs)))
}

fn as_signed(operand: Expr, inputs: &[LogicalPlan]) -> Transformed<Expr> {
    let is_unsigned_rank =
        operand.try_as_col().is_some_and(|it| inputs.iter().any(|input| is_rank(it, input)));
    if is_unsigned_rank || is_count(&operand) {
        return Transformed::yes(cast(operand, DataType::Int64));
    }
    Transformed::no(operand)
}

fn is_bitwise(operator: Operator) -> bool {
    use Operator::{BitwiseAnd, BitwiseOr, BitwiseShiftLeft, BitwiseShiftRight, BitwiseXor};
    matches!(operator, BitwiseAnd | BitwiseOr | BitwiseXor | BitwiseShiftLeft | BitwiseShiftRight)
}

/// Whether an expression calls a function that counts, and has an unsigned result.
fn is_count(expr: &Expr) -> bool {
    match expr {
        Expr::ScalarFunction(call) => {
            let function = lists::original(&call.func).inner();
            function.is::<ArrayLength>()
                || function.is::<Cardinality>()
                || function.is::<ArrayPosition>()
        }
        Expr::AggregateFunction(call) => call.func.inner().is::<ApproxDistinct>(),
        _ => false,
    }
}

/// Casts the ranks that share a column of a union with signed numbers.
fn with_signed_branches(mut union: Union) -> Result<Transformed<LogicalPlan>> {
    let branches = union.inputs.clone();
    let is_signed = |at: usize| {
        branches.iter().any(|branch| branch.schema().field(at).data_type().is_signed_integer())
    };
    let mut has_changed = false;
    for branch in &mut union.inputs {
        let mut columns = Vec::new();
        for (at, column) in branch.schema().columns().into_iter().enumerate() {
            let needs_cast = is_signed(at) && is_rank(&column, branch);
            let column = Expr::from(column);
            columns.push(if needs_cast { cast(column, DataType::Int64) } else { column });
        }
        if columns.iter().any(|column| column.try_as_col().is_none()) {
            *branch = Arc::new(project_as(columns, branch.schema(), Arc::clone(branch))?);
            has_changed = true;
        }
    }
    Ok(Transformed::new_transformed(LogicalPlan::Union(union), has_changed))
}

/// Whether a column of a plan is unsigned, and has no other source than functions that count.
fn is_rank(column: &Column, plan: &LogicalPlan) -> bool {
    plan.schema().maybe_index_of_column(column).is_some_and(|at| is_rank_at(at, plan))
}

fn is_rank_at(at: usize, plan: &LogicalPlan) -> bool {
    if *plan.schema().field(at).data_type() != DataType::UInt64 {
        return false;
    }
    match plan {
        LogicalPlan::Projection(projection) => passes_rank(&projection.expr[at], &projection.input),
        LogicalPlan::SubqueryAlias(alias) => is_rank_at(at, &alias.input),
        LogicalPlan::Window(window) => match at.checked_sub(window.input.schema().fields().len()) {
            Some(call) => passes_rank(&window.window_expr[call], &window.input),
            None => is_rank_at(at, &window.input),
        },
        LogicalPlan::Aggregate(aggregate) => {
            let first_call = plan.schema().fields().len() - aggregate.aggr_expr.len();
            match at.checked_sub(first_call) {
                Some(call) => passes_rank(&aggregate.aggr_expr[call], &aggregate.input),
                None => is_rank(&plan.schema().qualified_field(at).into(), &aggregate.input),
            }
        }
        LogicalPlan::Union(union) => union.inputs.iter().all(|branch| is_rank_at(at, branch)),
        LogicalPlan::RecursiveQuery(_) => false,
        other => {
            let column = Column::from(other.schema().qualified_field(at));
            other.inputs().into_iter().any(|input| is_rank(&column, input))
        }
    }
}

/// Whether an unsigned expression is a rank, or selects or adds ranks.
fn passes_rank(expr: &Expr, input: &LogicalPlan) -> bool {
    match expr {
        Expr::Alias(alias) => passes_rank(&alias.expr, input),
        Expr::Column(column) => is_rank(column, input),
        _ if is_count(expr) => true,
        Expr::AggregateFunction(call) => {
            call.params.args.first().is_some_and(|value| passes_rank(value, input))
        }
        // A call that reads no column cannot return a stored value.
        Expr::WindowFunction(call) => {
            let value = call.params.args.first();
            value.is_none_or(|value| !value.any_column_refs() || passes_rank(value, input))
        }
        _ => false,
    }
}
