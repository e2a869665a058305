//! Keeps a sort from being dropped because its first key is taken to be unique.
//!
//! The physical plan notes the positions of an aggregate's keys, and keeps those numbers through
//! every projection. Rows that a window has sorted by their count then pass as sorted by the count
//! and anything else.

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::config::ConfigOptions;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::sorts::sort::SortExec;

use super::declared::forget_facts;
use super::physical_rule::{PhysicalRule, Plan, count_nodes, requires_order};
use crate::sql::walk::WalkDyn;

pub(super) const RULE: PhysicalRule = PhysicalRule::new("ForgetUniqueGroups", forget_unique_keys);

fn forget_unique_keys(plan: Plan, _: &ConfigOptions) -> Result<Plan> {
    // The fault mistakes one order for another, so it needs a plan with at least two.
    if count_nodes(&plan, |node| requires_order(node) || node.is::<SortExec>())? < 2 {
        return Ok(plan);
    }

    // Hide what DataFusion believes about the result of each final aggregate.
    let corrected = plan.transform_up_dyn(|node| {
        let mode = node.downcast_ref::<AggregateExec>().map(AggregateExec::mode);
        Ok(match mode {
            None | Some(AggregateMode::Partial) => Transformed::no(node),
            Some(_) => Transformed::yes(forget_facts(node)),
        })
    });
    corrected.data()
}
