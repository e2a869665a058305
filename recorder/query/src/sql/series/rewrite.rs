//! The pass over a logical plan that expands the time-series aggregates.
//!
//! An ordinary aggregate sees only the rows of its group, and returns only groups that have rows.
//! Three features need more, so this pass replaces their aggregates by larger plans: totals such as
//! `integral`, `last_before`, and gap filling.

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Result, plan_err};
use datafusion::logical_expr::{Aggregate, LogicalPlan};

use super::bucket::GAPFILL;
use super::gapfill::{self, FilledKeys};
use super::last_before::LastBefore;
use super::totals::{self, PlanContext};
use crate::sql::walk::{WalkDyn, transform_up_with_subqueries};

/// Rewrites the aggregates of a plan that fill gaps, or look beyond the borders of their buckets.
pub(crate) fn expand_aggregates(
    plan: LogicalPlan,
    context: &PlanContext<'_>,
) -> Result<LogicalPlan> {
    let mut rewriter = SeriesRewriter { context, filled_keys: None, has_rewritten: false };
    Ok(transform_up_with_subqueries(plan, |node| rewriter.rewrite_node(node))?.data)
}

/// Visits the nodes of a plan from the bottom up.
struct SeriesRewriter<'a> {
    context: &'a PlanContext<'a>,
    /// The keys of the latest aggregate that fills gaps, for `locf` and `interpolate` above it.
    filled_keys: Option<FilledKeys>,
    has_rewritten: bool,
}

impl SeriesRewriter<'_> {
    fn rewrite_node(&mut self, node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        if let LogicalPlan::Aggregate(aggregate) = &node
            && let Some(rows) = self.rewrite_aggregate(aggregate)?
        {
            self.has_rewritten = true;
            return Ok(Transformed::yes(rows));
        }

        match node {
            LogicalPlan::Window(window)
                if window.window_expr.iter().any(gapfill::is_unordered_fill) =>
            {
                self.has_rewritten = true;
                gapfill::order_fill_calls(window, self.filled_keys.take()).map(Transformed::yes)
            }
            _ if calls_gapfill(&node)? => plan_err!("{GAPFILL} must also appear in GROUP BY"),
            // A rewrite further down has made more columns nullable.
            _ if self.has_rewritten => node.recompute_schema().map(Transformed::yes),
            _ => Ok(Transformed::no(node)),
        }
    }

    /// Returns `None` if the aggregate needs no rewrite.
    fn rewrite_aggregate(&mut self, original: &Aggregate) -> Result<Option<LogicalPlan>> {
        let fills_gaps = original.group_expr.iter().any(gapfill::is_gapfill_call);
        let last_before = LastBefore::of(original, self.context)?;
        let with_last_values =
            last_before.as_ref().map(LastBefore::with_last_values).transpose()?;
        let aggregate = with_last_values.as_ref().unwrap_or(original);

        let mut rows = match totals::rewrite(aggregate, fills_gaps, self.context)? {
            Some(rows) => {
                self.context.has_totals.set(true);
                rows
            }
            None if last_before.is_none() && !fills_gaps => return Ok(None),
            None => LogicalPlan::Aggregate(aggregate.clone()),
        };

        // The two halves of `last_before` enclose gap filling. The first adds the series that have
        // no row in the range, and the second carries values into the empty buckets.
        if let Some(last_before) = &last_before {
            rows = last_before.join_before(rows, self.context)?;
        }
        if fills_gaps {
            let (all_buckets, keys) = gapfill::add_empty_buckets(aggregate, rows)?;
            rows = all_buckets;
            self.filled_keys = Some(keys);
        }
        match last_before {
            Some(last_before) => last_before.results(rows).map(Some),
            None => Ok(Some(rows)),
        }
    }
}

fn calls_gapfill(node: &LogicalPlan) -> Result<bool> {
    let mut has_call = false;
    node.apply_expressions(|expr| {
        has_call |= expr.exists_dyn(|part| Ok(gapfill::is_gapfill_call(part)))?;
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(has_call)
}
