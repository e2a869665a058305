//! Aggregates that depend on the outer row only through equal keys. They are computed once for each
//! key, and not for each outer row.
//!
//! `SELECT max(price) FROM trades WHERE sym = outer.sym` becomes
//! `SELECT sym, max(price) FROM trades GROUP BY sym`, which the caller joins on `sym = outer.sym`.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, EmptyRelation, Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder,
    Operator, scalar_subquery,
};

use super::columns::{ColumnNamer, substitute};
use super::selection::SimpleSelect;

pub(super) struct GroupedAggregate {
    /// The aggregate's rows for all keys, with the conditions that select those of one outer row.
    pub groups: SimpleSelect,
    /// Without `GROUP BY`, the aggregate has these values for a key that has no rows.
    pub empty_values: Option<Vec<Expr>>,
}

impl GroupedAggregate {
    /// Returns `None` if the aggregate depends on the outer row in any other way, or has grouping
    /// sets.
    pub fn of(aggregate: &Aggregate, names: &mut ColumnNamer) -> Result<Option<Self>> {
        let Some(input) = SimpleSelect::of(&aggregate.input, names)? else { return Ok(None) };

        // The inner operand of each correlated condition becomes a further key.
        let mut keys = Vec::new();
        let mut conditions = Vec::new();
        for condition in &input.conditions {
            let Some((inner, outer)) = equal_keys(condition, input.rows.schema())? else {
                return Ok(None);
            };
            conditions.push(names.add(&mut keys, "key", inner.clone()).eq(outer.clone()));
        }

        let mut calls = Vec::new();
        let mut columns = Vec::new();
        for (position, expr) in aggregate.group_expr.iter().chain(&aggregate.aggr_expr).enumerate()
        {
            let expr = substitute(expr.clone(), aggregate.input.schema(), &input.columns)?;
            if expr.contains_outer() || matches!(expr, Expr::GroupingSet(_)) {
                return Ok(None);
            }
            let is_key = position < aggregate.group_expr.len();
            let outputs = if is_key { &mut keys } else { &mut calls };
            columns.push(names.add(outputs, "value", expr.unalias_nested().data));
        }

        let mut empty_values = None;
        if aggregate.group_expr.is_empty() {
            let values = calls.iter().map(|call| result_without_rows(call, &input.rows));
            empty_values = Some(values.collect::<Result<_>>()?);
        }
        let rows = LogicalPlan::Aggregate(Aggregate::try_new(Arc::new(input.rows), keys, calls)?);
        Ok(Some(Self { groups: SimpleSelect { rows, conditions, columns }, empty_values }))
    }
}

/// The inner and the outer operand of an equality, if an outer value can equal the keys of only one
/// group.
fn equal_keys<'a>(condition: &'a Expr, inner: &DFSchema) -> Result<Option<(&'a Expr, &'a Expr)>> {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) = condition else {
        return Ok(None);
    };
    let (inner_key, outer_key) = if left.contains_outer() { (right, left) } else { (left, right) };
    if inner_key.contains_outer() || outer_key.any_column_refs() {
        return Ok(None);
    }
    let is_exact = compares_exactly(&inner_key.get_type(inner)?, &outer_key.get_type(inner)?);
    Ok(is_exact.then_some((&**inner_key, &**outer_key)))
}

/// Whether different values stay different in the type that they are compared in.
fn compares_exactly(one: &DataType, other: &DataType) -> bool {
    match (one, other) {
        (DataType::Dictionary(_, values), other) | (other, DataType::Dictionary(_, values)) => {
            compares_exactly(values, other)
        }
        _ if one.is_integer() => other.is_integer(),
        _ if one.is_string() => other.is_string(),
        _ => one == other,
    }
}

/// A subquery that computes an aggregate function of no rows. Only the function itself knows
/// whether it returns NULL or 0.
fn result_without_rows(call: &Expr, rows: &LogicalPlan) -> Result<Expr> {
    let schema = Arc::clone(rows.schema());
    let no_rows = LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: false, schema });
    let result = LogicalPlanBuilder::from(no_rows).aggregate(Vec::<Expr>::new(), [call.clone()])?;
    Ok(scalar_subquery(Arc::new(result.build()?)))
}
