//! Tells a window operator that its input is sorted by the keys of `PARTITION BY`.
//!
//! DataFusion proves this when it checks the plan. The operator proves it again when it starts, by a weaker method that fails if a key
//! equals another column or a constant.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::config::ConfigOptions;
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, InputOrderMode};

use super::declared::declare;

/// It must follow all rules that build window operators.
#[derive(Debug)]
pub(crate) struct SortedPartitions;

impl PhysicalOptimizerRule for SortedPartitions {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        plan.transform_up(declare_partitions).data()
    }

    fn name(&self) -> &str {
        "SortedPartitions"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn declare_partitions(node: Arc<dyn ExecutionPlan>) -> Result<Transformed<Arc<dyn ExecutionPlan>>> {
    let Some(keys) = unproven_keys(&node) else { return Ok(Transformed::no(node)) };
    let input = Arc::clone(node.children()[0]);
    // The operator only looks for the rows at which a key changes, so any direction will do.
    let order = keys.iter().cloned().map(PhysicalSortExpr::new_default);
    let sorted = EquivalenceProperties::new_with_orderings(input.schema(), [order]);
    // IMPORTANT: the operators above must not learn of that direction, or they could leave out a sort.
    let true_facts = node.equivalence_properties().clone();
    let window = node.with_new_children(vec![declare(input, sorted)])?;
    Ok(Transformed::yes(declare(window, true_facts)))
}

/// The keys of a window operator that would refuse to start.
fn unproven_keys(node: &Arc<dyn ExecutionPlan>) -> Option<&[Arc<dyn PhysicalExpr>]> {
    let (functions, proven) = if let Some(window) = node.downcast_ref::<WindowAggExec>() {
        (window.window_expr(), window.partition_by_sort_keys())
    } else if let Some(window) = node.downcast_ref::<BoundedWindowAggExec>()
        && window.input_order_mode == InputOrderMode::Sorted
    {
        (window.window_expr(), window.partition_by_sort_keys())
    } else {
        return None;
    };
    let keys = functions.first()?.partition_by();
    let is_proven = proven.is_ok_and(|proven| proven.len() == keys.len());
    (!is_proven).then_some(keys)
}
