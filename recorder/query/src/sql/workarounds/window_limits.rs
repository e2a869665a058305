//! Keeps a limit above windows that lie on each other.
//!
//! DataFusion sorts only the rows that the limit and the frames reach. But it takes the longest
//! frame, where it must add them: a centred mean of centred means is wrong in its last rows.

use datafusion::common::Result;
use datafusion::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::limit_pushdown_past_window::LimitPushPastWindows;
use datafusion::physical_plan::windows::BoundedWindowAggExec;

use super::physical_rule::{PhysicalRule, Plan, count_nodes};

/// Applies DataFusion's rule only to plans with a single window operator.
pub(super) const RULE: PhysicalRule = PhysicalRule::new("LimitPastOneWindow", push_limit);

fn push_limit(plan: Plan, config: &ConfigOptions) -> Result<Plan> {
    if count_nodes(&plan, |node| node.is::<BoundedWindowAggExec>())? != 1 {
        return Ok(plan);
    }
    LimitPushPastWindows::new().optimize(plan, config)
}
