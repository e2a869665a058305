//! Gives values that are compared, or of which one is chosen, a common type that loses nothing.
//!
//! DataFusion compares timestamps in the coarser of their units, a date with a local time in UTC,
//! floats with decimals by rounding the floats, and intervals field by field.
//!
//! This file finds the operands that belong together in expressions, joins and unions.
//! `common_type` then *aligns* them: it converts them in place. Each `align_*` function that
//! returns a `bool` tells whether it has changed anything.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::functions::core::coalesce::CoalesceFunc;
use datafusion::functions::core::greatest::GreatestFunc;
use datafusion::functions::core::least::LeastFunc;
use datafusion::functions::core::nullif::NullIfFunc;
use datafusion::functions::core::nvl::NVLFunc;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{
    Case, Expr, ExprSchemable, LogicalPlan, Operator, Projection, Subquery, Union, lit,
};

use super::common_type::{Operand, align_chosen, align_compared};
use super::interval_order;
use crate::sql::temporal::clock::is_date;
use crate::sql::temporal::literals::text_of;
use crate::sql::temporal::time_text::date_of;
use crate::sql::workarounds::inspect::{calls, columns_of};

pub(super) fn align(mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let has_changed = match &mut expr {
        Expr::BinaryExpr(binary) if is_comparison(binary.op) => {
            align_compared(Operand::all([&mut *binary.left, &mut *binary.right], schema))
        }
        Expr::Between(between) => {
            let operands = [&mut *between.expr, &mut *between.low, &mut *between.high];
            align_compared(Operand::all(operands, schema))
        }
        Expr::InList(test) => {
            let operands = [&mut *test.expr].into_iter().chain(&mut test.list);
            align_compared(Operand::all(operands, schema))
        }
        Expr::InSubquery(test) => align_with_subquery(&mut test.expr, &mut test.subquery, schema)?,
        Expr::SetComparison(test) => {
            align_with_subquery(&mut test.expr, &mut test.subquery, schema)?
        }
        Expr::Case(case) => align_case(case, schema),
        Expr::ScalarFunction(call) if is_choice(call) => {
            let has_changed = align_chosen(&mut Operand::all(&mut call.args, schema));
            if let Some(replacement) = interval_order::choose_by_length(call, schema) {
                return Ok(Transformed::yes(replacement));
            }
            has_changed
        }
        Expr::WindowFunction(call) => match &mut call.params.args[..] {
            [value, _, default] => align_default(value, default, schema),
            _ => false,
        },
        _ => false,
    };
    Ok(Transformed::new_transformed(expr, has_changed))
}

/// `CASE subject WHEN candidate THEN result …` compares its subject, and chooses among its results.
fn align_case(case: &mut Case, schema: &DFSchema) -> bool {
    let mut has_changed = false;
    if let Some(subject) = case.expr.as_deref_mut() {
        let candidates = case.when_then_expr.iter_mut().map(|(candidate, _)| &mut **candidate);
        has_changed |=
            align_compared(Operand::all([subject].into_iter().chain(candidates), schema));
    }

    let results = case.when_then_expr.iter_mut().map(|(_, result)| &mut **result);
    let results = results.chain(case.else_expr.as_deref_mut());
    has_changed |= align_chosen(&mut Operand::all(results, schema));
    has_changed
}

/// `lag` and `lead` cast their default to the type of the value themselves, which for a date would
/// take the day in UTC. So a text is cut down to the day that is written in it.
fn align_default(value: &Expr, default: &mut Expr, schema: &DFSchema) -> bool {
    let Some(date) = text_of(default).and_then(date_of) else { return false };
    let is_of_dates = value.get_type(schema).is_ok_and(|ty| is_date(&ty));
    if is_of_dates {
        *default = lit(date);
    }
    is_of_dates
}

/// Aligns the keys of a join and the columns of a union.
pub(super) fn align_inputs(mut node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let mut has_changed = false;
    match &mut node {
        LogicalPlan::Join(join) => {
            for (left, right) in &mut join.on {
                let left = Operand::new(left, join.left.schema());
                let right = Operand::new(right, join.right.schema());
                has_changed |= align_compared(vec![left, right]);
            }
        }
        LogicalPlan::Union(union) => has_changed = align_union(union)?,
        _ => {}
    }
    Ok(Transformed::new_transformed(node, has_changed))
}

fn align_union(union: &mut Union) -> Result<bool> {
    let mut columns: Vec<Vec<Expr>> = union.inputs.iter().map(|input| columns_of(input)).collect();
    let mut has_changed = false;
    for index in 0..union.schema.fields().len() {
        let branches = columns.iter_mut().zip(&union.inputs);
        let operands =
            branches.map(|(columns, input)| Operand::new(&mut columns[index], input.schema()));
        has_changed |= align_chosen(&mut operands.collect::<Vec<_>>());
    }
    if !has_changed {
        return Ok(false);
    }

    for (input, columns) in union.inputs.iter_mut().zip(columns) {
        *input = Arc::new(project_as(columns, input.schema(), input.clone())?);
    }
    Ok(true)
}

/// A projection whose columns have the names of a schema.
pub fn project_as(
    columns: Vec<Expr>,
    names: &DFSchema,
    input: Arc<LogicalPlan>,
) -> Result<LogicalPlan> {
    let named = columns.into_iter().zip(names.columns()).map(|(expr, name)| match expr {
        Expr::Column(column) if column == name => Expr::Column(column),
        other => other.alias_qualified(name.relation, name.name),
    });
    Projection::try_new(named.collect(), input).map(LogicalPlan::Projection)
}

pub(super) fn is_comparison(operator: Operator) -> bool {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    matches!(operator, Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom)
}

/// Whether a function returns one of its arguments.
pub(super) fn is_choice(call: &ScalarFunction) -> bool {
    calls::<CoalesceFunc>(call)
        || calls::<NVLFunc>(call)
        || calls::<NullIfFunc>(call)
        || calls::<GreatestFunc>(call)
        || calls::<LeastFunc>(call)
}

/// Aligns a value with the only column of a subquery, which gets a projection if it must change.
fn align_with_subquery(value: &mut Expr, rows: &mut Subquery, schema: &DFSchema) -> Result<bool> {
    let [column] = &rows.subquery.schema().columns()[..] else { return Ok(false) };
    let mut column = Expr::from(column.clone());
    let operands =
        vec![Operand::new(value, schema), Operand::new(&mut column, rows.subquery.schema())];
    if !align_compared(operands) {
        return Ok(false);
    }
    if !matches!(column, Expr::Column(_)) {
        rows.subquery =
            project_as(vec![column], rows.subquery.schema(), rows.subquery.clone())?.into();
    }
    Ok(true)
}
