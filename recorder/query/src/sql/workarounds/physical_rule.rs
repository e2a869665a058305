//! Makes a rule of the physical optimiser from a function, and answers what several such functions
//! ask about a plan.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;

use crate::sql::walk::WalkDyn;

pub(super) type Plan = Arc<dyn ExecutionPlan>;

type Rewrite = fn(Plan, &ConfigOptions) -> Result<Plan>;

#[derive(Clone, Copy, Debug)]
pub(crate) struct PhysicalRule {
    name: &'static str,
    rewrite: Rewrite,
    keeps_schema: bool,
}

impl PhysicalRule {
    pub(super) const fn new(name: &'static str, rewrite: Rewrite) -> Self {
        Self { name, rewrite, keeps_schema: true }
    }

    /// Turns off DataFusion's check that the plan has the same schema after the rule.
    pub(super) const fn changing_schema(self) -> Self {
        Self { keeps_schema: false, ..self }
    }
}

impl PhysicalOptimizerRule for PhysicalRule {
    fn optimize(&self, plan: Plan, config: &ConfigOptions) -> Result<Plan> {
        (self.rewrite)(plan, config)
    }

    fn name(&self) -> &str {
        self.name
    }

    fn schema_check(&self) -> bool {
        self.keeps_schema
    }
}

pub(super) fn count_nodes(plan: &Plan, test: fn(&Plan) -> bool) -> Result<usize> {
    let mut count = 0;
    plan.apply_dyn(|node| {
        count += usize::from(test(node));
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(count)
}

/// Whether an operator needs sorted input.
pub(super) fn requires_order(node: &Plan) -> bool {
    node.required_input_ordering().iter().any(Option::is_some)
}
