//! The two DataFusion sessions in which a distributed query is planned.
//!
//! The first makes a physical plan in which a rule has marked the *stages*: the parts that other
//! recorders run. If there are any, the second passes that plan to datafusion-distributed, which
//! turns the stages into tasks for these workers.

use std::any::Any;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::error::Result;
use datafusion::execution::context::QueryPlanner;
use datafusion::execution::{SessionState, SessionStateBuilder};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::combine_partial_final_agg::CombinePartialFinalAggregate;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use datafusion_distributed::{
    ChannelResolver, DistributedExt, SessionStateBuilderExt, WorkerResolver,
};
use url::Url;

use super::connections::WorkerConnections;

/// Adds a rule that distributes partial aggregates.
pub(super) fn session_with_rule(
    local: &SessionState,
    rule: Arc<dyn PhysicalOptimizerRule + Send + Sync>,
) -> SessionState {
    let mut rules = local.physical_optimizers().to_vec();

    // Ours must run before the rule that merges partial and final aggregates into one.
    let position =
        rules.iter().position(|rule| (&**rule as &dyn Any).is::<CombinePartialFinalAggregate>());
    rules.insert(position.unwrap_or(rules.len()), rule);
    SessionStateBuilder::new_from_existing(local.clone())
        .with_physical_optimizer_rules(rules)
        .build()
}

/// A session whose query planner returns `plan`, with its stages on workers.
pub(super) fn distributed_session(
    local: SessionState,
    plan: Arc<dyn ExecutionPlan>,
    workers: Vec<Url>,
    connections: Arc<WorkerConnections>,
) -> SessionStateBuilder {
    let plan: Arc<dyn ExecutionPlan> = match plan.output_partitioning().partition_count() {
        1 => plan,
        _ => Arc::new(CoalescePartitionsExec::new(plan)),
    };
    SessionStateBuilder::new_from_existing(local)
        .with_query_planner(Arc::new(FixedPlanner(plan)))
        .with_distributed_planner()
        .with_distributed_worker_resolver(FixedWorkers(workers))
        .with_distributed_channel_resolver(connections as Arc<dyn ChannelResolver + Send + Sync>)
}

/// Returns a physical plan that is already made, whatever the logical plan is.
#[derive(Debug)]
struct FixedPlanner(Arc<dyn ExecutionPlan>);

#[async_trait]
impl QueryPlanner for FixedPlanner {
    async fn create_physical_plan(
        &self,
        _: &LogicalPlan,
        _: &SessionState,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(self.0.clone())
    }
}

struct FixedWorkers(Vec<Url>);

impl WorkerResolver for FixedWorkers {
    fn get_urls(&self) -> Result<Vec<Url>> {
        Ok(self.0.clone())
    }
}
