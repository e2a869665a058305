//! Orders the rows of equal time in event tables by their arrival.
//!
//! An *event table* keeps all rows of one series and time, and tells them apart by a hidden
//! *arrival number*. Wherever SQL sorts by a time and leaves the order of ties open, this pass over
//! the logical plan adds that number as the last key. `windows` does so for window functions, and
//! `series` for the aggregates that sort by time themselves.

mod series;
mod windows;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, Result};
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{Distinct, DistinctOn, Expr, LogicalPlan, Sort, SortExpr};

pub(super) use series::register;

use super::hidden::{HiddenColumns, rewrite_expressions};
use super::walk::transform_up_with_subqueries;
use crate::source::TableSource;

/// Adds the arrival numbers to the keys of sorts, `DISTINCT ON`, windows and ordered aggregates.
/// Schemas stay as they are.
pub(crate) fn order_ties(plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut added_columns = 0;
    let ordered = transform_up_with_subqueries(plan, |node| match node {
        LogicalPlan::Window(window) => windows::order_ties(window, &mut added_columns),
        LogicalPlan::Sort(_)
        | LogicalPlan::Aggregate(_)
        | LogicalPlan::Distinct(Distinct::On(_)) => {
            order_keys(node, &mut added_columns).map(Transformed::yes)
        }
        other => Ok(Transformed::no(other)),
    });
    ordered.data()
}

/// Adds to a plan the arrival numbers that belong to `time`, and returns it with their column, if
/// there are any. Added columns are named by `prefix` and the counter `added_columns`.
pub(super) fn with_arrivals(
    plan: &LogicalPlan,
    time: &Expr,
    prefix: &'static str,
    added_columns: &mut usize,
) -> Result<(LogicalPlan, Option<Column>)> {
    let mut arrivals = arrivals_of(plan, prefix, added_columns);
    let column = arrivals.of_expression(time)?;
    Ok((arrivals.into_input(), column))
}

fn arrivals_of<'a>(
    plan: &LogicalPlan,
    prefix: &'static str,
    added_columns: &'a mut usize,
) -> HiddenColumns<'a> {
    HiddenColumns::new(plan, arrival_column, (prefix, added_columns)).through_expressions()
}

fn arrival_column(table: &dyn TableSource, column: &Field) -> Option<String> {
    match column.data_type() {
        DataType::Timestamp(..) => table.arrival_column(),
        _ => None,
    }
}

/// Breaks the ties of a sort, of `DISTINCT ON`, or within the calls of an aggregate.
fn order_keys(mut node: LogicalPlan, added_columns: &mut usize) -> Result<LogicalPlan> {
    let columns = node.schema().columns();
    let mut arrivals = arrivals_of(node.inputs()[0], "arrival", added_columns);
    if let LogicalPlan::Sort(Sort { expr: keys, .. })
    | LogicalPlan::Distinct(Distinct::On(DistinctOn { sort_expr: Some(keys), .. })) = &mut node
    {
        let tie_breakers = arrival_keys(keys, &mut arrivals)?;
        keys.extend(tie_breakers);
    }

    let node = rewrite_expressions(node, |mut expr| {
        let is_changed = match &mut expr {
            Expr::AggregateFunction(call) => order_aggregate(call, &mut arrivals)?,
            _ => false,
        };
        Ok(Transformed::new_transformed(expr, is_changed))
    })?;
    arrivals.attach_to(node.data, columns)
}

/// Makes a call see rows of equal time in order of arrival. Returns whether the call has changed.
fn order_aggregate(call: &mut AggregateFunction, arrivals: &mut HiddenColumns<'_>) -> Result<bool> {
    // The order of `WITHIN GROUP` is that of the values themselves, so ties do not matter.
    if call.params.distinct || call.func.supports_within_group_clause() {
        return Ok(false);
    }
    if let Some(time) = series::time_of(call)
        && let Some(arrival) = arrivals.of_expression(time)?
    {
        series::pass_arrival(call, arrival);
        return Ok(true);
    }
    let tie_breakers = arrival_keys(&call.params.order_by, arrivals)?;
    let is_changed = !tie_breakers.is_empty();
    call.params.order_by.extend(tie_breakers);
    Ok(is_changed)
}

/// The keys that must follow these: one for each that is computed from the time of an event table.
fn arrival_keys(keys: &[SortExpr], arrivals: &mut HiddenColumns<'_>) -> Result<Vec<SortExpr>> {
    // The finest key gives the direction, as in `ORDER BY time::date, time DESC`. That is the time
    // itself, or else the last key.
    let mut stored: Vec<&SortExpr> = Vec::new();
    let mut computed = Vec::new();
    for key in keys {
        if arrivals.is_stored(&key.expr)? {
            // `DISTINCT ON (time) … ORDER BY time, time DESC` asks for the last event of each time.
            stored.retain(|earlier| earlier.expr != key.expr);
            stored.push(key);
        } else {
            computed.push(key);
        }
    }

    let mut tie_breakers: Vec<SortExpr> = Vec::new();
    for key in stored.into_iter().chain(computed.into_iter().rev()) {
        let Some(arrival) = arrivals.of_expression(&key.expr)?.map(Expr::from) else { continue };
        if keys.iter().chain(&tie_breakers).all(|other| other.expr != arrival) {
            tie_breakers.push(key.with_expr(arrival));
        }
    }
    Ok(tie_breakers)
}
