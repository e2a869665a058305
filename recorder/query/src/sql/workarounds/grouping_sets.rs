//! Computes the keys of `ROLLUP`, `CUBE` and `GROUPING SETS` below the aggregate.
//!
//! When a rule of DataFusion rewrites such a key, it keeps the name by giving the whole set an
//! alias. The set then counts as one key, and the statement fails. No rule rewrites a plain column.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::functions_aggregate::grouping::Grouping;
use datafusion::logical_expr::utils::grouping_set_to_exprlist;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, Projection};

use super::inspect::columns_of;
use crate::sql::walk::{WalkDyn, transform_up_with_subqueries};

/// This must come before any other rewrite of the plan's expressions.
pub(crate) fn compute_set_keys_first(plan: LogicalPlan) -> Result<LogicalPlan> {
    let rewritten = transform_up_with_subqueries(plan, |node| match node {
        LogicalPlan::Aggregate(aggregate) if has_grouping_sets(&aggregate) => {
            with_plain_keys(aggregate)
        }
        other => Ok(Transformed::no(other)),
    });
    rewritten.data()
}

pub(super) fn has_grouping_sets(aggregate: &Aggregate) -> bool {
    matches!(aggregate.group_expr[..], [Expr::GroupingSet(_)])
}

/// Puts a projection below the aggregate that computes its keys, and one above that restores the
/// names of its columns.
fn with_plain_keys(aggregate: Aggregate) -> Result<Transformed<LogicalPlan>> {
    let keys = grouping_set_to_exprlist(&aggregate.group_expr)?;
    let computed: Vec<Expr> =
        keys.into_iter().filter(|key| !matches!(key, Expr::Column(_))).cloned().collect();
    if computed.is_empty() {
        return Ok(Transformed::no(LogicalPlan::Aggregate(aggregate)));
    }

    let mut inputs = columns_of(&aggregate.input);
    inputs
        .extend(computed.iter().enumerate().map(|(index, key)| key.clone().alias(key_name(index))));
    let input = LogicalPlan::Projection(Projection::try_new(inputs, aggregate.input)?);

    let sets = aggregate.group_expr.into_iter().map(|set| with_key_columns(set, &computed));
    let calls = aggregate.aggr_expr.into_iter().map(|call| {
        // `grouping` finds its arguments among the keys.
        if is_grouping(&call) { with_key_columns(call, &computed) } else { Ok(call) }
    });
    let plain = Aggregate::try_new(
        Arc::new(input),
        sets.collect::<Result<_>>()?,
        calls.collect::<Result<_>>()?,
    )?;

    with_original_names(plain, &aggregate.schema).map(Transformed::yes)
}

fn with_original_names(aggregate: Aggregate, original: &DFSchema) -> Result<LogicalPlan> {
    let mut outputs = Vec::new();
    for (column, (table, field)) in aggregate.schema.columns().into_iter().zip(original.iter()) {
        // A later rule hides this column if the statement calls `grouping`.
        if column.name == Aggregate::INTERNAL_GROUPING_ID {
            continue;
        }
        outputs.push(if column.name == *field.name() {
            Expr::from(column)
        } else {
            Expr::from(column).alias_qualified(table.cloned(), field.name())
        });
    }
    let input = Arc::new(LogicalPlan::Aggregate(aggregate));
    Projection::try_new(outputs, input).map(LogicalPlan::Projection)
}

fn key_name(number: usize) -> String {
    format!("__set_key_{number}")
}

fn is_grouping(call: &Expr) -> bool {
    matches!(call, Expr::AggregateFunction(call) if call.func.inner().is::<Grouping>())
}

/// Replaces the computed keys among the direct operands of an expression.
fn with_key_columns(expr: Expr, computed: &[Expr]) -> Result<Expr> {
    let replaced = expr.map_children_dyn(|operand| {
        Ok(match computed.iter().position(|key| *key == operand) {
            Some(index) => Transformed::yes(Expr::Column(Column::new_unqualified(key_name(index)))),
            None => Transformed::no(operand),
        })
    });
    replaced.data()
}
