//! Computes with ranks, row numbers and the lengths of lists as with other integers.
//!
//! DataFusion makes them unsigned, and so a decimal beside a signed number.
//! `(row_number() OVER (…) - 1) / 10` then has a fraction. A stored unsigned column stays as it is,
//! since its values may be too large for a signed one.
//!
//! In this file, a *rank* is any unsigned value that comes from counting, and so fits a signed
//! integer. Each unsigned operand is traced down the plan to its source, and cast if it is a rank.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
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
use crate::sql::walk::{WalkDyn, transform_up_with_subqueries};

pub(crate) fn compute_with_signed_ranks(plan: LogicalPlan) -> Result<LogicalPlan> {
    let has_counts = |node: &LogicalPlan| {
        matches!(node, LogicalPlan::Window(_)) || has_expression(node, is_count).unwrap_or(true)
    };
    if !has_node(&plan, has_counts)? {
        return Ok(plan);
    }

    let mut has_changed = false;
    let rewritten = transform_up_with_subqueries(plan, |node| {
        let inputs: Vec<LogicalPlan> = node.inputs().into_iter().cloned().collect();
        let node = match node {
            LogicalPlan::Union(union) => with_signed_branches(union)?,
            other => rewrite_expressions(other, |expr| with_signed_operands(expr, &inputs))?,
        };
        // Above a change, the types of columns may differ.
        has_changed |= node.transformed;
        if has_changed { with_current_schema(node.data).map(Transformed::yes) } else { Ok(node) }
    });
    rewritten.data()
}

/// Casts the ranks among the operands of a computation. Comparisons stay as they are, since a limit
/// on a row number is found in them.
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
    expr.map_children_dyn(|operand| Ok(as_signed(operand, inputs)))
}

fn as_signed(operand: Expr, inputs: &[LogicalPlan]) -> Transformed<Expr> {
    let is_unsigned_rank = operand
        .try_as_col()
        .is_some_and(|column| inputs.iter().any(|input| is_rank(column, input)));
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
    let is_signed = |index: usize| {
        branches.iter().any(|branch| branch.schema().field(index).data_type().is_signed_integer())
    };
    let mut has_changed = false;
    for branch in &mut union.inputs {
        let mut columns = Vec::new();
        for (index, column) in branch.schema().columns().into_iter().enumerate() {
            let needs_cast = is_signed(index) && is_rank(&column, branch);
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
    plan.schema().maybe_index_of_column(column).is_some_and(|index| is_rank_at(index, plan))
}

fn is_rank_at(index: usize, plan: &LogicalPlan) -> bool {
    if *plan.schema().field(index).data_type() != DataType::UInt64 {
        return false;
    }
    match plan {
        LogicalPlan::Projection(projection) => {
            yields_rank(&projection.expr[index], &projection.input)
        }
        LogicalPlan::SubqueryAlias(alias) => is_rank_at(index, &alias.input),
        // The results of a window follow the columns of its input.
        LogicalPlan::Window(window) => {
            match index.checked_sub(window.input.schema().fields().len()) {
                Some(call_index) => yields_rank(&window.window_expr[call_index], &window.input),
                None => is_rank_at(index, &window.input),
            }
        }
        LogicalPlan::Aggregate(aggregate) => {
            let first_call = plan.schema().fields().len() - aggregate.aggr_expr.len();
            match index.checked_sub(first_call) {
                Some(call_index) => yields_rank(&aggregate.aggr_expr[call_index], &aggregate.input),
                None => is_rank(&plan.schema().qualified_field(index).into(), &aggregate.input),
            }
        }
        LogicalPlan::Union(union) => union.inputs.iter().all(|branch| is_rank_at(index, branch)),
        LogicalPlan::RecursiveQuery(_) => false,
        other => {
            let column = Column::from(other.schema().qualified_field(index));
            other.inputs().into_iter().any(|input| is_rank(&column, input))
        }
    }
}

/// Whether an unsigned expression is a rank, or selects or adds ranks.
fn yields_rank(expr: &Expr, input: &LogicalPlan) -> bool {
    match expr {
        Expr::Alias(alias) => yields_rank(&alias.expr, input),
        Expr::Column(column) => is_rank(column, input),
        _ if is_count(expr) => true,
        Expr::AggregateFunction(call) => {
            call.params.args.first().is_some_and(|value| yields_rank(value, input))
        }
        // A call that reads no column cannot return a stored value.
        Expr::WindowFunction(call) => {
            let value = call.params.args.first();
            value.is_none_or(|value| !value.any_column_refs() || yields_rank(value, input))
        }
        _ => false,
    }
}
