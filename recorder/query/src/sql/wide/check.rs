//! Checks that a plan with bundles means the same as the plan with all columns.
//!
//! A *bundle* is one struct column in place of many columns of a wide table, its *members*. Bundles
//! are chosen from the words of a statement, which is only a guess. If this check fails, the
//! statement is planned again without them.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{NullEquality, Result};
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan};

use super::bundle::{has_bundle, is_bundle, unbundled_schema};
use crate::sql::limits::MAX_COMPUTED_COLUMNS;
use crate::sql::walk::{WalkDyn, apply_with_subqueries};

/// Whether each operator only passes bundles on, or compares whole rows.
pub(crate) fn keeps_meaning(plan: &LogicalPlan) -> bool {
    let search = apply_with_subqueries(plan, |node| {
        let is_safe = !compares_bundle_of_subquery(node)? && accepts_bundles(node)?;
        Ok(if is_safe { TreeNodeRecursion::Continue } else { TreeNodeRecursion::Stop })
    });
    matches!(search, Ok(TreeNodeRecursion::Continue))
}

/// Tells why planning is slow, if a plan has very many columns outside of bundles.
pub(crate) fn note_on_width(plan: &LogicalPlan) -> Option<String> {
    let mut widest = 0;
    let search = apply_with_subqueries(plan, |node| {
        if matches!(node, LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_)) {
            widest = widest.max(node.schema().fields().len());
        }
        Ok(TreeNodeRecursion::Continue)
    });
    (search.is_ok() && widest > MAX_COMPUTED_COLUMNS).then(|| {
        format!(
            "{widest} columns were planned one by one, which takes quadratic time: select fewer, or only pass them on, without sorting, grouping or matching by them"
        )
    })
}

/// Whether an operator can be given the bundles of its inputs in place of their members.
fn accepts_bundles(node: &LogicalPlan) -> Result<bool> {
    if let LogicalPlan::DescribeTable(_) = node {
        return Ok(false);
    }
    let inputs = node.inputs();
    if !inputs.iter().any(|input| has_bundle(input.schema().fields())) {
        return Ok(true);
    }

    let avoids_bundles = |expr: &Expr| !refers_to_bundle(expr, &inputs);
    let only_passes_on = |expr: &Expr| is_column(expr) || avoids_bundles(expr);
    Ok(match node {
        LogicalPlan::Projection(projection) => {
            has_unique_names(node) && projection.expr.iter().all(only_passes_on)
        }
        LogicalPlan::SubqueryAlias(_) => has_unique_names(node),
        LogicalPlan::Union(_) => have_same_bundles(&inputs),
        // Only `INTERSECT` and `EXCEPT` make such joins.
        LogicalPlan::Join(join) if join.null_equality == NullEquality::NullEqualsNull => {
            have_same_bundles(&inputs)
        }
        LogicalPlan::Distinct(Distinct::On(distinct)) => {
            // `DISTINCT ON` becomes an aggregate, which without bundles needs to read only the ends
            // of each series. So bundles pay off only if planning would be slow.
            let is_slow_to_plan =
                unbundled_schema(node.schema())?.fields().len() > MAX_COMPUTED_COLUMNS;
            let order = distinct.sort_expr.iter().flatten().map(|key| &key.expr);
            is_slow_to_plan
                && has_unique_names(node)
                && distinct.select_expr.iter().all(only_passes_on)
                && distinct.on_expr.iter().chain(order).all(avoids_bundles)
        }
        LogicalPlan::RecursiveQuery(_) => false,
        _ => node.expressions().iter().all(avoids_bundles),
    })
}

fn is_column(expr: &Expr) -> bool {
    match expr {
        Expr::Alias(alias) => is_column(&alias.expr),
        _ => matches!(expr, Expr::Column(_)),
    }
}

fn refers_to_bundle(expr: &Expr, inputs: &[&LogicalPlan]) -> bool {
    let mut fields = inputs.iter().flat_map(|input| input.schema().fields());
    let columns = expr.column_refs();
    fields.any(|field| {
        is_bundle(field.data_type()) && columns.iter().any(|column| column.name == *field.name())
    })
}

/// Whether the names are still unique without bundles. The planner would have numbered or refused a
/// member whose name another column has.
fn has_unique_names(node: &LogicalPlan) -> bool {
    unbundled_schema(node.schema()).is_ok_and(|schema| schema.check_names().is_ok())
}

/// Whether the plans have bundles of the same columns at the same positions.
fn have_same_bundles(plans: &[&LogicalPlan]) -> bool {
    plans.windows(2).all(|pair| bundle_types(pair[0]).eq(bundle_types(pair[1])))
}

fn bundle_types(plan: &LogicalPlan) -> impl Iterator<Item = (usize, &DataType)> {
    let types = plan.schema().fields().iter().map(|field| field.data_type());
    types.enumerate().filter(|(_, data_type)| is_bundle(data_type))
}

/// Whether a subquery that is used as a value returns a bundle. It has too many columns then, but
/// would pass for one with a single column.
fn compares_bundle_of_subquery(node: &LogicalPlan) -> Result<bool> {
    for expr in node.expressions() {
        let is_found = expr.exists_dyn(|part| {
            let subquery = match part {
                Expr::ScalarSubquery(subquery) => subquery,
                Expr::InSubquery(membership) => &membership.subquery,
                Expr::SetComparison(comparison) => &comparison.subquery,
                _ => return Ok(false),
            };
            Ok(has_bundle(subquery.subquery.schema().fields()))
        })?;
        if is_found {
            return Ok(true);
        }
    }
    Ok(false)
}
