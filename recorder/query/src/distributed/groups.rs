//! Runs a query in a sharded cluster, with its partial aggregates in the replica groups that have
//! the rows. The recorder that runs the query is its *coordinator*.
//!
//! Each group has planned its scan in its snapshot. A task runs the aggregate over that scan, on
//! the same recorder. The replicas of a group split a large scan by time. If a task fails, the
//! coordinator reads the rows instead.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::config::ConfigOptions;
use datafusion::error::Result;
use datafusion::execution::context::SessionContext;
use datafusion::execution::{SendableRecordBatchStream, SessionState};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::analyze::AnalyzeExec;
use datafusion::physical_plan::recursive_query::RecursiveQueryExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{ExecutionPlan, execute_stream};
use datafusion_distributed::DistributedExt;
use futures::{StreamExt, future, stream};
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;

use super::connections::{WorkerConnections, external, root_cause, worker_urls};
use super::nodes::RecordersExec;
use super::rule::{aggregated_scan, on_recorders};
use super::session::{distributed_session, session_with_rule};
use super::tasks::{TaskCodec, TasksExec, route_tasks, split_tasks};
use crate::source::shards::ClusterSession;
use crate::source::shards::protocol::WorkerRequest;
use crate::sql::walk::WalkDyn;
use crate::sql::{ScanExec, buffer_start, limits};

/// Sending fewer rows than this is faster than starting tasks.
const MIN_ROWS: u64 = 8192;

/// Runs a plan whose scans read from the groups of `session`.
pub async fn run_in_groups(
    context: &SessionContext,
    logical: &LogicalPlan,
    session: &Arc<ClusterSession>,
) -> Result<SendableRecordBatchStream> {
    let local = context.state();
    let state = session_with_rule(&local, Arc::new(AggregateInGroups));
    let plan = state.create_physical_plan(logical).await?;
    if !plan.exists_dyn(|node| Ok(node.is::<RecordersExec>()))? {
        return execute_stream(plan, state.task_ctx());
    }

    match run_tasks(local, logical, plan, session.clone()).await {
        Ok(result) => Ok(result),
        Err(error) => {
            tracing::info!(error = %root_cause(&error), "a distributed query failed: this recorder reads its rows");
            limits::execute(context, logical).await
        }
    }
}

async fn run_tasks(
    local: SessionState,
    logical: &LogicalPlan,
    plan: Arc<dyn ExecutionPlan>,
    session: Arc<ClusterSession>,
) -> Result<SendableRecordBatchStream> {
    let groups = session.groups.clone();
    let connect = move |address: &str| {
        let mut connection = groups.connect(address)?;
        connection.send(&WorkerRequest::Tasks)?;
        Ok(connection.into_stream())
    };
    let workers = worker_urls(&session.addresses())?;
    let connections = WorkerConnections::new(Arc::new(connect), Handle::current());

    let state = distributed_session(local, plan, workers, connections)
        .with_distributed_user_codec(TaskCodec::default())
        .with_distributed_scale_up_leaf_node_handler(split_tasks)
        .with_distributed_route_tasks_handler(route_tasks)
        // The workers' shortcuts change their plans, so that metrics would not match.
        .with_distributed_metrics_collection(false)?
        .build();
    let plan = state.query_planner().create_physical_plan(logical, &state).await?;
    let rows = execute_stream(plan, state.task_ctx())?;
    // The first rows are held back, so that the caller can still fall back after an early failure.
    buffer_start(then_collect_notes(rows, session)).await
}

/// Tasks cannot report damage and warnings, so the groups are asked for them after the last row. If
/// that fails, the stream ends with the error.
fn then_collect_notes(
    rows: SendableRecordBatchStream,
    session: Arc<ClusterSession>,
) -> SendableRecordBatchStream {
    let notes = stream::once(async move {
        spawn_blocking(move || session.collect_notes()).await.map_err(external)?.map_err(external)
    });
    let failure = notes.filter_map(|done: Result<()>| future::ready(done.err().map(Err)));
    Box::pin(RecordBatchStreamAdapter::new(rows.schema(), rows.chain(failure)))
}

/// Turns each partial aggregate over a large scan into tasks.
#[derive(Debug)]
struct AggregateInGroups;

impl PhysicalOptimizerRule for AggregateInGroups {
    fn name(&self) -> &str {
        "groups"
    }

    fn schema_check(&self) -> bool {
        true
    }

    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        // Each iteration of a recursive query would repeat the tasks, and they have no metrics.
        if plan
            .exists_dyn(|node| Ok(node.is::<RecursiveQueryExec>() || node.is::<AnalyzeExec>()))?
        {
            return Ok(plan);
        }
        plan.transform_down_dyn(distribute_aggregate).data()
    }
}

fn distribute_aggregate(
    node: Arc<dyn ExecutionPlan>,
) -> Result<Transformed<Arc<dyn ExecutionPlan>>> {
    let large_scan = aggregated_scan(&node).filter(|scan| scan.estimated_rows() >= MIN_ROWS);
    let Some(tasks) = large_scan.and_then(TasksExec::for_scan) else {
        return Ok(Transformed::no(node));
    };

    let addresses = tasks.addresses();
    let stage = replace_scan(node.clone(), Arc::new(tasks))?;
    let distributed = on_recorders(&node, stage, addresses)?;
    Ok(Transformed::new(distributed, true, TreeNodeRecursion::Jump))
}

fn replace_scan(
    plan: Arc<dyn ExecutionPlan>,
    replacement: Arc<dyn ExecutionPlan>,
) -> Result<Arc<dyn ExecutionPlan>> {
    let replaced = plan.transform_up_dyn(|node| {
        if node.is::<ScanExec>() {
            Ok(Transformed::yes(replacement.clone()))
        } else {
            Ok(Transformed::no(node))
        }
    });
    replaced.data()
}
