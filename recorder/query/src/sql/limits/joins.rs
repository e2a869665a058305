//! Cancels a join while it runs.
//!
//! A join compares a batch with all rows of its other side before it looks for input again. That
//! can take minutes, during which its thread would not notice that the runtime has shut down.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::config::ConfigOptions;
use datafusion::physical_expr::ScalarFunctionExpr;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::joins::utils::JoinFilter;
use datafusion::physical_plan::joins::{
    CrossJoinExec, HashJoinExec, NestedLoopJoinExec, NestedLoopJoinExecBuilder,
};

use super::large_values::checked;
use crate::sql::walk::WalkDyn;

/// Makes joins yield between output batches, and check for cancellation whenever they evaluate
/// their filter.
#[derive(Debug)]
pub(crate) struct CancellableJoins;

impl PhysicalOptimizerRule for CancellableJoins {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        config: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        plan.transform_up_dyn(|node| make_cancellable(node, config)).data()
    }

    fn name(&self) -> &str {
        "CancellableJoins"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn make_cancellable(
    node: Arc<dyn ExecutionPlan>,
    config: &ConfigOptions,
) -> Result<Transformed<Arc<dyn ExecutionPlan>>> {
    let join: Arc<dyn ExecutionPlan> = if let Some(join) = node.downcast_ref::<NestedLoopJoinExec>()
    {
        let filter = join.filter().map(|filter| with_check(filter, config));
        Arc::new(NestedLoopJoinExecBuilder::from(join).with_filter(filter).build()?)
    } else if let Some(join) = node.downcast_ref::<HashJoinExec>()
        && let Some(filter) = join.filter()
    {
        join.builder().with_filter(Some(with_check(filter, config))).build_exec()?
    } else if node.is::<HashJoinExec>() || node.is::<CrossJoinExec>() {
        node
    } else {
        return Ok(Transformed::no(node));
    };
    Ok(Transformed::yes(Arc::new(CooperativeExec::new(join))))
}

/// Wraps a filter in the function [`checked`], which fails once the query is cancelled.
fn with_check(filter: &JoinFilter, config: &ConfigOptions) -> JoinFilter {
    let function = checked();
    let name = function.name().to_owned();
    let arguments = vec![filter.expression().clone()];
    let result = Arc::new(Field::new("filter", DataType::Boolean, true));
    let call =
        ScalarFunctionExpr::new(&name, function, arguments, result, Arc::new(config.clone()));
    JoinFilter::new(Arc::new(call), filter.column_indices().to_vec(), filter.schema().clone())
}
