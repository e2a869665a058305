//! Keeps the `ORDER BY` of a statement that has a scalar subquery.
//!
//! DataFusion protects the last sort of a plan, but stops looking for it at the operator that runs
//! the subqueries. If the sort's key is not selected, it then removes the sort as useless.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::output_requirements::OutputRequirements;
use datafusion::physical_plan::scalar_subquery::ScalarSubqueryExec;

use super::physical_rule::{PhysicalRule, Plan};

pub(super) const RULE: PhysicalRule = PhysicalRule::new("OrderBelowSubqueries", protect_last_sort);

fn protect_last_sort(plan: Plan, config: &ConfigOptions) -> Result<Plan> {
    if !plan.is::<ScalarSubqueryExec>() {
        return Ok(plan);
    }
    // The statement itself is the first child.
    let mut children: Vec<_> = plan.children().into_iter().cloned().collect();
    children[0] = OutputRequirements::new_add_mode().optimize(Arc::clone(&children[0]), config)?;
    plan.with_new_children(children)
}
