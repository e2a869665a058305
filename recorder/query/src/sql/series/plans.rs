//! Short forms for building logical plans.

use std::sync::Arc;

use datafusion::common::tree_node::TreeNode;
use datafusion::common::{Column, NullEquality, Result};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    Aggregate, Expr, Filter, JoinType, LogicalPlan, LogicalPlanBuilder, Projection, Union, lit,
};

pub(super) use crate::sql::workarounds::columns_of;

/// An intermediate column.
pub(super) fn named(name: impl Into<String>) -> Expr {
    Column::new_unqualified(name).into()
}

pub(super) fn contains(expr: &Expr, part: &Expr) -> bool {
    expr.exists(|own| Ok(own == part)).unwrap_or_default()
}

/// The index of an item, which is added if it is new.
pub(super) fn intern<T: PartialEq>(all: &mut Vec<T>, item: T) -> usize {
    all.iter().position(|known| *known == item).unwrap_or_else(|| {
        all.push(item);
        all.len() - 1
    })
}

pub(super) fn project(
    input: LogicalPlan,
    exprs: Vec<Expr>,
    names: impl IntoIterator<Item = String>,
) -> Result<LogicalPlan> {
    let columns = exprs.into_iter().zip(names).map(|(expr, name)| expr.alias(name));
    Projection::try_new(columns.collect(), input.into()).map(LogicalPlan::Projection)
}

pub(super) fn filter(
    input: LogicalPlan,
    conditions: impl IntoIterator<Item = Expr>,
) -> Result<LogicalPlan> {
    match conjunction(conditions) {
        Some(all) => Filter::try_new(all, input.into()).map(LogicalPlan::Filter),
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

/// There must be at least one branch.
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
    kind: JoinType,
    keys: (Vec<Column>, Vec<Column>),
) -> Result<LogicalPlan> {
    let always = keys.0.is_empty().then(|| lit(true));
    LogicalPlanBuilder::from(left)
        .join_detailed(right, kind, keys, always, NullEquality::NullEqualsNull)?
        .build()
}
