//! Keeps a sort from being dropped because its first key is taken to be unique.
//!
//! The physical plan notes the positions of an aggregate's keys, and keeps those numbers through every projection. Rows that a window
//! has sorted by their count then pass as sorted by the count and anything else.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::sorts::sort::SortExec;

use super::declared::forget_facts;

#[derive(Debug)]
pub(super) struct ForgetUniqueGroups;

impl PhysicalOptimizerRule for ForgetUniqueGroups {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        // It takes one order to be mistaken for another.
        if count_orders(&plan)? < 2 {
            return Ok(plan);
        }
        let corrected = plan.transform_up(|node| {
            let mode = node.downcast_ref::<AggregateExec>().map(AggregateExec::mode);
            Ok(match mode {
                None | Some(AggregateMode::Partial) => Transformed::no(node),
                Some(_) => Transformed::yes(forget_facts(node)),
            })
        });
        corrected.data()
    }

    fn name(&self) -> &str {
        "ForgetUniqueGroups"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn count_orders(plan: &Arc<dyn ExecutionPlan>) -> Result<usize> {
    let mut count = 0;
    plan.apply(|node| {
        let requires_order = node.required_input_ordering().iter().any(Option::is_some);
        count += usize::from(requires_order || node.is::<SortExec>());
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(count)
}
