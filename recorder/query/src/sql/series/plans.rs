//! Short forms with which the planners of time-series functions build logical plans.

use std::sync::Arc;

use datafusion::common::{Column, NullEquality, Result};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    Aggregate, Expr, Filter, JoinType, LogicalPlan, LogicalPlanBuilder, Projection, Union, lit,
};

use crate::sql::walk::WalkDyn;

pub(super) use crate::sql::workarounds::columns_of;

/// Refers to an intermediate column. Unlike `col`, this does not parse the name as SQL.
pub(super) fn column_named(name: impl Into<String>) -> Expr {
    Column::new_unqualified(name).into()
}

/// Whether `part` is the expression itself or occurs anywhere in it.
pub(super) fn contains(expr: &Expr, part: &Expr) -> bool {
    expr.exists_dyn(|node| Ok(node == part)).unwrap_or_default()
}

/// The index of an item, which is added if it is new.
pub(super) fn intern<T: PartialEq>(items: &mut Vec<T>, item: T) -> usize {
    if let Some(index) = items.iter().position(|known| *known == item) {
        return index;
    }
    items.push(item);
    items.len() - 1
}

/// Computes `exprs` as columns with `names`. Surplus names are ignored, so they may be endless.
pub(super) fn project(
    input: LogicalPlan,
    exprs: Vec<Expr>,
    names: impl IntoIterator<Item = String>,
) -> Result<LogicalPlan> {
    let columns = exprs.into_iter().zip(names).map(|(expr, name)| expr.alias(name));
    Projection::try_new(columns.collect(), input.into()).map(LogicalPlan::Projection)
}

/// Keeps the rows that meet all conditions. Without any, this returns the input itself.
pub(super) fn filter(
    input: LogicalPlan,
    conditions: impl IntoIterator<Item = Expr>,
) -> Result<LogicalPlan> {
    match conjunction(conditions) {
        Some(predicate) => Filter::try_new(predicate, input.into()).map(LogicalPlan::Filter),
        None => Ok(input),
    }
}

pub(super) fn aggregate(
    input: LogicalPlan,
    keys: Vec<Expr>,
    functions: Vec<Expr>,
) -> Result<LogicalPlan> {
    Aggregate::try_new(input.into(), keys, functions).map(LogicalPlan::Aggregate)
}

/// `UNION ALL` of the branches, of which there must be at least one.
pub(super) fn union(mut branches: Vec<LogicalPlan>) -> Result<LogicalPlan> {
    if branches.len() == 1 {
        return Ok(branches.remove(0));
    }
    Union::try_new_with_loose_types(branches.into_iter().map(Arc::new).collect())
        .map(LogicalPlan::Union)
}

/// Joins the rows of equal groups, in which NULL is a value like any other.
pub(super) fn join_groups(
    left: LogicalPlan,
    right: LogicalPlan,
    join_type: JoinType,
    keys: (Vec<Column>, Vec<Column>),
) -> Result<LogicalPlan> {
    // Without keys, each side is a single group, and the two always match.
    let always = keys.0.is_empty().then(|| lit(true));
    LogicalPlanBuilder::from(left)
        .join_detailed(right, join_type, keys, always, NullEquality::NullEqualsNull)?
        .build()
}
