//! Keeps the `ORDER BY` of a statement that has a scalar subquery.
//!
//! DataFusion protects the last sort of a plan, but stops looking for it at the operator that runs the subqueries. If the sort's key is not
//! selected, it then removes the sort as useless.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::output_requirements::OutputRequirements;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::scalar_subquery::ScalarSubqueryExec;

#[derive(Debug)]
pub(super) struct OrderBelowSubqueries;

impl PhysicalOptimizerRule for OrderBelowSubqueries {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        config: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        if !plan.is::<ScalarSubqueryExec>() {
            return Ok(plan);
        }
        // The statement itself is the first child.
        let mut children: Vec<_> = plan.children().into_iter().cloned().collect();
        children[0] =
            OutputRequirements::new_add_mode().optimize(Arc::clone(&children[0]), config)?;
        plan.with_new_children(children)
    }

    fn name(&self) -> &str {
        "OrderBelowSubqueries"
    }

    fn schema_check(&self) -> bool {
        true
    }
}
