//! Keeps a hash join from claiming the orders of both its sides.
//!
//! DataFusion takes its rows to be sorted by the keys of the probing side, and then by those of the
//! other. But each of several rows that are equal in the former meets its matches anew. A sort by
//! both keys would be removed.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::config::ConfigOptions;
use datafusion::physical_plan::ExecutionPlanProperties;
use datafusion::physical_plan::joins::HashJoinExec;

use super::declared::forget_facts;
use super::physical_rule::{PhysicalRule, Plan, requires_order};
use crate::sql::walk::WalkDyn;

pub(super) const RULE: PhysicalRule = PhysicalRule::new("OneSortedSide", forget_one_order);

fn forget_one_order(plan: Plan, _: &ConfigOptions) -> Result<Plan> {
    let corrected = plan.transform_up_dyn(|node| {
        let Some(join) = node.downcast_ref::<HashJoinExec>() else {
            return Ok(Transformed::no(node));
        };
        if !may_be_sorted(join.left())? || !may_be_sorted(join.right())? {
            return Ok(Transformed::no(node));
        }
        // The right side probes, and its order does hold in the result.
        let sides = vec![forget_facts(Arc::clone(join.left())), Arc::clone(join.right())];
        node.with_new_children(sides).map(Transformed::yes)
    });
    corrected.data()
}

/// An operator that only requires an order counts too, since its sort is added by a later rule.
fn may_be_sorted(plan: &Plan) -> Result<bool> {
    plan.exists_dyn(|node| Ok(requires_order(node) || node.output_ordering().is_some()))
}
