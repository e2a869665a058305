//! Makes the smaller side of a range join the left one, which is held in memory.
//!
//! DataFusion does that only if it knows both sizes, and it knows none of a scan with a filter.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec};

use super::plan::RangeJoin;
use crate::sql::ScanExec;
use crate::sql::walk::WalkDyn;

/// A filter or an aggregate is taken to divide the number of rows by this.
const ASSUMED_REDUCTION: u64 = 5;

/// This rule must run before DataFusion's, which partition the sides.
#[derive(Debug)]
pub(crate) struct SmallerSideFirst;

impl PhysicalOptimizerRule for SmallerSideFirst {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        plan.transform_up_dyn(swap_if_left_is_larger).data()
    }

    fn name(&self) -> &str {
        "SmallerSideFirst"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn swap_if_left_is_larger(
    node: Arc<dyn ExecutionPlan>,
) -> Result<Transformed<Arc<dyn ExecutionPlan>>> {
    let [left, right] = node.children()[..] else { return Ok(Transformed::no(node)) };
    if RangeJoin::of(&node).is_none() || estimated_rows(left) <= estimated_rows(right) {
        Ok(Transformed::no(node))
    } else if let Some(join) = node.downcast_ref::<HashJoinExec>() {
        join.swap_inputs(*join.partition_mode()).map(Transformed::yes)
    } else if let Some(join) = node.downcast_ref::<NestedLoopJoinExec>() {
        join.swap_inputs().map(Transformed::yes)
    } else {
        Ok(Transformed::no(node))
    }
}

fn estimated_rows(plan: &Arc<dyn ExecutionPlan>) -> u64 {
    if let Some(scan) = plan.downcast_ref::<ScanExec>() {
        return scan.estimated_rows();
    }
    let input_rows: u64 = plan.children().into_iter().map(estimated_rows).sum();
    let reduces = plan.is::<FilterExec>() || plan.is::<AggregateExec>();
    if reduces { input_rows / ASSUMED_REDUCTION } else { input_rows }
}
