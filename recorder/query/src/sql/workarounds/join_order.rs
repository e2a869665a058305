//! Keeps a hash join from claiming the orders of both its sides.
//!
//! DataFusion takes its rows to be sorted by the keys of the probing side, and then by those of the other. But each of several rows that
//! are equal in the former meets its matches anew. A sort by both keys would be removed.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};

use super::declared::forget_facts;

#[derive(Debug)]
pub(super) struct OneSortedSide;

impl PhysicalOptimizerRule for OneSortedSide {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let corrected = plan.transform_up(|node| {
            let Some(join) = node.downcast_ref::<HashJoinExec>() else {
                return Ok(Transformed::no(node));
            };
            if !may_be_sorted(join.left())? || !may_be_sorted(join.right())? {
                return Ok(Transformed::no(node));
            }
            let sides = vec![forget_facts(Arc::clone(join.left())), Arc::clone(join.right())];
            node.with_new_children(sides).map(Transformed::yes)
        });
        corrected.data()
    }

    fn name(&self) -> &str {
        "OneSortedSide"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// The sorts that operators require are added later.
fn may_be_sorted(plan: &Arc<dyn ExecutionPlan>) -> Result<bool> {
    plan.exists(|node| {
        let requires_order = node.required_input_ordering().iter().any(Option::is_some);
        Ok(requires_order || node.output_ordering().is_some())
    })
}
