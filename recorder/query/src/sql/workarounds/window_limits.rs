//! Keeps a limit above windows that lie on each other.
//!
//! DataFusion sorts only the rows that the limit and the frames reach. But it takes the longest frame, where it must add them: a centred
//! mean of centred means is wrong in its last rows.

use std::any::Any;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::limit_pushdown_past_window::LimitPushPastWindows;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::windows::BoundedWindowAggExec;

/// Puts our rule in place of [`LimitPushPastWindows`].
pub(super) fn guard_limits(rules: &mut [Arc<dyn PhysicalOptimizerRule + Send + Sync>]) {
    for rule in rules {
        if (&**rule as &dyn Any).is::<LimitPushPastWindows>() {
            *rule = Arc::new(LimitPastOneWindow);
        }
    }
}

#[derive(Debug)]
struct LimitPastOneWindow;

impl PhysicalOptimizerRule for LimitPastOneWindow {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        config: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let mut window_count = 0;
        plan.apply(|node| {
            window_count += usize::from(node.is::<BoundedWindowAggExec>());
            Ok(TreeNodeRecursion::Continue)
        })?;
        if window_count != 1 {
            return Ok(plan);
        }
        LimitPushPastWindows::new().optimize(plan, config)
    }

    fn name(&self) -> &str {
        "LimitPastOneWindow"
    }

    fn schema_check(&self) -> bool {
        true
    }
}
