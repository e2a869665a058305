//! Gives an `OFFSET` in a subquery a `LIMIT` that no result reaches.
//!
//! DataFusion moves an outer sort below an `OFFSET` without a `LIMIT`, in place of the sort that
//! decides which rows it skips. With a `LIMIT`, the logical optimiser ties the offset to its own
//! sort.

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::{LogicalPlan, lit};

use crate::sql::walk::{WalkDyn, transform_down_with_subqueries};

/// More rows than any result has, but few enough that an offset can be added without overflow.
const ALL_ROWS: i64 = i64::MAX / 4;

pub(crate) fn limit_inner_offsets(plan: LogicalPlan) -> Result<LogicalPlan> {
    limit_all_but_outermost(plan).data()
}

fn limit_all_but_outermost(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match plan {
        LogicalPlan::Explain(_) | LogicalPlan::Analyze(_) => {
            plan.map_children_dyn(limit_all_but_outermost)
        }
        // Nothing follows the outermost offset. It stays as it is, since a sort below a limit
        // cannot spill.
        LogicalPlan::Limit(_) => plan.map_children_dyn(limit_all_offsets),
        _ => limit_all_offsets(plan),
    }
}

fn limit_all_offsets(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    transform_down_with_subqueries(plan, |node| Ok(with_limit(node)))
}

fn with_limit(node: LogicalPlan) -> Transformed<LogicalPlan> {
    match node {
        LogicalPlan::Limit(mut limit) if limit.skip.is_some() && limit.fetch.is_none() => {
            limit.fetch = Some(Box::new(lit(ALL_ROWS)));
            Transformed::yes(LogicalPlan::Limit(limit))
        }
        other => Transformed::no(other),
    }
}
