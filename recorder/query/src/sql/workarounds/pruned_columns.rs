//! Guards the optimiser rule `OptimizeProjections`, which removes the columns that nothing reads.
//!
//! - In a recursive query, it removes the columns that only the recursion reads.
//! - Of two projections with the same text it drops one, so
//!   `SELECT x + 1 AS x FROM (SELECT x + 1 AS x …)` adds once.
//! - It removes keys of `GROUP BY` that it wrongly takes to follow from a unique one (see
//!   `false_keys`).

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result, TableReference};
use datafusion::logical_expr::{LogicalPlan, Projection, SubqueryAlias};

use super::false_keys;
use super::guarded_rule::GuardDecision;
use super::inspect::{columns_of, has_node};
use super::types::project_as;
use crate::sql::walk::transform_up_with_subqueries;

/// Wraps the first rows of a recursive query in an alias, during analysis. The rule leaves a
/// recursive query alone if it reads a subquery of another name.
pub(super) fn keep_recursion_whole(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::RecursiveQuery(mut query) = node else { return Ok(Transformed::no(node)) };
    let name = format!("first rows of {}", query.name);
    let first_rows =
        SubqueryAlias::try_new(Arc::clone(&query.static_term), TableReference::bare(name))?;
    let first_rows = Arc::new(LogicalPlan::SubqueryAlias(first_rows));
    let columns = columns_of(&first_rows);
    query.static_term = Arc::new(project_as(columns, query.static_term.schema(), first_rows)?);
    Ok(Transformed::yes(LogicalPlan::RecursiveQuery(query)))
}

/// Prepares a plan against the other two faults. The rule gets the whole plan at once.
pub(super) fn guard_plan(plan: &LogicalPlan) -> Result<GuardDecision> {
    if !has_node(plan, |node| false_keys::groups_unique_rows(node) || repeats_its_input(node))? {
        return Ok(GuardDecision::Apply);
    }
    let corrected = transform_up_with_subqueries(plan.clone(), |node| {
        let is_repeated = repeats_its_input(&node);
        let corrected = match node {
            LogicalPlan::Aggregate(aggregate) => false_keys::with_certain_keys(aggregate)?,
            LogicalPlan::Projection(projection) if is_repeated => set_apart(projection)?,
            other => return Ok(Transformed::no(other)),
        };
        Ok(Transformed::yes(corrected))
    });
    Ok(GuardDecision::ApplyTo(Box::new(corrected.data()?)))
}

/// Whether a projection computes something, and has the same expressions as the one below it.
fn repeats_its_input(node: &LogicalPlan) -> bool {
    let LogicalPlan::Projection(upper) = node else { return false };
    matches!(&*upper.input, LogicalPlan::Projection(lower) if lower.expr == upper.expr)
        && upper.expr.iter().any(|column| column.try_as_col().is_none())
}

/// Puts a projection that changes nothing between the two equal ones. The rule merges a projection
/// with the next one only.
fn set_apart(mut projection: Projection) -> Result<LogicalPlan> {
    let columns = columns_of(&projection.input);
    let unchanged = Projection::try_new(columns, projection.input)?;
    projection.input = Arc::new(LogicalPlan::Projection(unchanged));
    Ok(LogicalPlan::Projection(projection))
}
