//! Sorts again where DataFusion can no longer prove an order that it has planned.
//!
//! It shortens a sort whose keys are known to be equal. A later rule may lose that knowledge, and
//! its last check then rejects the plan. It does so too if it cannot compute the range of a sort
//! key.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::config::ConfigOptions;
use datafusion::physical_expr::{LexOrdering, OrderingRequirements};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::sanity_checker::SanityCheckPlan;
use datafusion::physical_plan::ExecutionPlanProperties;
use datafusion::physical_plan::sorts::sort::SortExec;

use super::physical_rule::{PhysicalRule, Plan};
use crate::sql::walk::WalkDyn;

/// This takes the place of DataFusion's last check, `SanityCheckPlan`.
pub(super) const RULE: PhysicalRule = PhysicalRule::new("RepairAndCheck", repair_and_check);

fn repair_and_check(plan: Plan, config: &ConfigOptions) -> Result<Plan> {
    let error = match SanityCheckPlan::new().optimize(plan.clone(), config) {
        Ok(plan) => return Ok(plan),
        Err(error) => error,
    };
    // An operator that now reads from a sort of its own needs no proof of that order.
    let repaired = plan.transform_up_dyn(sort_inputs)?;
    if !repaired.transformed || repaired.data.exists_dyn(|node| Ok(lacks_distribution(node)))? {
        return Err(error);
    }
    Ok(repaired.data)
}

/// Whether an input is not partitioned as its operator requires. The check also fails for that, and
/// no sort repairs it.
fn lacks_distribution(node: &Plan) -> bool {
    let mut inputs = node.children().into_iter().zip(node.required_input_distribution());
    inputs.any(|(input, required)| {
        let properties = input.equivalence_properties();
        !input.output_partitioning().satisfaction(&required, properties, true).is_satisfied()
    })
}

fn sort_inputs(node: Plan) -> Result<Transformed<Plan>> {
    let mut requirements = node.required_input_ordering().into_iter();
    node.map_children_dyn(|input| sort_unless_proven(input, requirements.next().flatten()))
}

fn sort_unless_proven(
    input: Plan,
    required: Option<OrderingRequirements>,
) -> Result<Transformed<Plan>> {
    let Some(required) = required.map(OrderingRequirements::into_single) else {
        return Ok(Transformed::no(input));
    };
    if input.equivalence_properties().ordering_satisfy_requirement(required.clone())? {
        return Ok(Transformed::no(input));
    }
    let sort = SortExec::new(LexOrdering::from(required), input).with_preserve_partitioning(true);
    Ok(Transformed::yes(Arc::new(sort)))
}
