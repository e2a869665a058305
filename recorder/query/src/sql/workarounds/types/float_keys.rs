//! Makes a stored -0.0 a peer of 0 where rows are grouped, sorted, partitioned or joined.
//!
//! DataFusion compares such keys by their bits. So each float key is wrapped in the function
//! [`CANONICAL`], which gives every zero and every NaN one form. A *raw* float is one that has not
//! passed through it.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::utils::grouping_set_to_exprlist;
use datafusion::logical_expr::{Distinct, Expr, ExprSchemable, LogicalPlan, SortExpr};

use super::float_order::{CANONICAL, has_canonical_form, is_canonical};
use super::operands::project_as;
use crate::sql::walk::WalkDyn;

/// Corrects the keys of a call of an aggregate or a window function.
pub(super) fn correct_call(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let mut keys: Vec<&mut Expr> = Vec::new();
    match &mut expr {
        Expr::AggregateFunction(call) => {
            let params = &mut call.params;
            if params.distinct {
                keys.extend(&mut params.args);
                keys.extend(params.order_by.iter_mut().map(|key| &mut key.expr));
            } else {
                keys.extend(keys_with_ties(&mut params.order_by));
            }
        }
        Expr::WindowFunction(call) => {
            keys.extend(&mut call.params.partition_by);
            keys.extend(call.params.order_by.iter_mut().map(|key| &mut key.expr));
            if call.params.distinct {
                keys.extend(&mut call.params.args);
            }
        }
        _ => {}
    }
    let has_changed = correct_keys(keys, schema);
    Transformed::new_transformed(expr, has_changed)
}

/// Corrects the keys of an operator. `schema` has the columns of its inputs.
pub(super) fn correct_node(
    mut node: LogicalPlan,
    schema: &DFSchema,
) -> Result<Transformed<LogicalPlan>> {
    let mut keys: Vec<&mut Expr> = Vec::new();
    match &mut node {
        LogicalPlan::Sort(sort) => keys.extend(keys_with_ties(&mut sort.expr)),
        // The keys of `USING` are no comparisons yet.
        LogicalPlan::Join(join) => {
            keys.extend(join.on.iter_mut().flat_map(|(left, right)| [left, right]))
        }
        LogicalPlan::Distinct(Distinct::On(distinct)) => {
            keys.extend(&mut distinct.on_expr);
            keys.extend(distinct.sort_expr.iter_mut().flatten().map(|key| &mut key.expr));
        }
        LogicalPlan::Distinct(Distinct::All(_)) => {
            let columns = schema.columns().into_iter().collect();
            return with_canonical_input(node, &columns, schema);
        }
        LogicalPlan::Aggregate(aggregate) => {
            let keys = grouping_set_to_exprlist(&aggregate.group_expr)?;
            let raw_keys = keys.into_iter().filter(|key| is_raw_float(key, schema));
            let columns = raw_keys.flat_map(Expr::column_refs).cloned().collect();
            return with_canonical_input(node, &columns, schema);
        }
        _ => {}
    }
    let has_changed = correct_keys(keys, schema);
    Ok(Transformed::new_transformed(node, has_changed))
}

/// All sort keys but the last, since a later key must break their ties. It does not matter which
/// zero comes first in the last key.
fn keys_with_ties(order: &mut [SortExpr]) -> impl Iterator<Item = &mut Expr> {
    order.iter_mut().rev().skip(1).map(|key| &mut key.expr)
}

/// Wraps the raw floats among the keys. Returns whether there were any.
fn correct_keys(keys: Vec<&mut Expr>, schema: &DFSchema) -> bool {
    let mut has_changed = false;
    for key in keys.into_iter().filter(|key| is_raw_float(key, schema)) {
        *key = CANONICAL.call([std::mem::take(key)]);
        has_changed = true;
    }
    has_changed
}

fn is_raw_float(key: &Expr, schema: &DFSchema) -> bool {
    match key {
        Expr::Alias(alias) => is_raw_float(&alias.expr, schema),
        _ => !is_canonical(key) && key.get_type(schema).is_ok_and(|ty| has_canonical_form(&ty)),
    }
}

/// Wraps the columns `keys` in a projection below the node. That way the keys of groups stay plain
/// columns, which other rules rely on.
fn with_canonical_input(
    node: LogicalPlan,
    keys: &HashSet<Column>,
    schema: &DFSchema,
) -> Result<Transformed<LogicalPlan>> {
    if keys.is_empty() {
        return Ok(Transformed::no(node));
    }
    let mut columns: Vec<Expr> = schema.iter().map(Expr::from).collect();
    let is_key = |column: &&mut Expr| column.try_as_col().is_some_and(|name| keys.contains(name));
    if !correct_keys(columns.iter_mut().filter(is_key).collect(), schema) {
        return Ok(Transformed::no(node));
    }
    node.map_children_dyn(|input| {
        project_as(columns.clone(), schema, Arc::new(input)).map(Transformed::yes)
    })
}
