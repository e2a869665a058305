//! Keeps projections from moving below the operators whose columns DataFusion misreads.
//!
//! Its physical rule `ProjectionPushdown` assumes that the columns of any join are those of its
//! left input, followed by those of its right one. That is wrong for mark joins, and for semi and
//! anti joins that return their right side. It also overlooks that a filter may have taken in a
//! projection.

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{JoinType, Result};
use datafusion::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::projection_pushdown::ProjectionPushdown;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec};

use super::physical_rule::{PhysicalRule, Plan};
use crate::sql::walk::WalkDyn;

/// Applies DataFusion's rule to the parts of a plan that have no such operator.
pub(super) const RULE: PhysicalRule =
    PhysicalRule::new("GuardedProjectionPushdown", push_projections);

fn push_projections(plan: Plan, config: &ConfigOptions) -> Result<Plan> {
    if !plan.exists_dyn(|node| Ok(is_misread(node)))? {
        return ProjectionPushdown::new().optimize(plan, config);
    }
    plan.map_children_dyn(|input| push_projections(input, config).map(Transformed::yes)).data()
}

fn is_misread(node: &Plan) -> bool {
    if let Some(filter) = node.downcast_ref::<FilterExec>() {
        return filter.projection().is_some();
    }
    let hash_join_type = node.downcast_ref::<HashJoinExec>().map(HashJoinExec::join_type);
    let loop_join_type =
        node.downcast_ref::<NestedLoopJoinExec>().map(NestedLoopJoinExec::join_type);
    matches!(
        hash_join_type.or(loop_join_type),
        Some(JoinType::RightSemi | JoinType::RightAnti | JoinType::LeftMark | JoinType::RightMark)
    )
}
