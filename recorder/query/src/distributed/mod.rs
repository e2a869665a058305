//! Distributed queries: one statement on several recorders that replicate the same rows. The one
//! that has received the statement is the *coordinator*, and its peers are the *workers*
//! (docs/decisions/0014-distributed-queries.md).
//!
//! For an aggregate over many rows, each recorder scans a part of the time range and returns
//! partial aggregates. `rule` finds such aggregates, `codec` encodes the scans and `worker` runs
//! them; datafusion-distributed does the rest. If a peer fails, the coordinator runs the query
//! alone.
//!
//! In a sharded cluster, `groups` and `tasks` give each replica group a task for its own rows
//! instead, and `feed` follows their writes.

mod assign;
mod codec;
mod connections;
mod feed;
mod groups;
mod nodes;
mod peers;
mod rule;
mod session;
mod tasks;
mod worker;

use std::fmt;
use std::sync::Arc;

use datafusion::error::Result;
use datafusion::execution::context::SessionContext;
use datafusion::execution::{SendableRecordBatchStream, SessionState};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::{ExecutionPlan, execute_stream};
use datafusion_distributed::{
    DistributedExt, RouteTasksEvent, RouteTasksEventResponse, ScaleUpLeafNodeEvent,
};
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;

pub use assign::DataLocation;
pub use feed::ClusterFeed;
pub(crate) use groups::run_in_groups;
pub use peers::Peers;
pub(crate) use tasks::listen_for_tasks;
pub use worker::PeerListener;
pub(crate) use worker::listen;

use codec::ScanCodec;
use connections::{WorkerConnections, external, root_cause, worker_urls};
use nodes::RecordersExec;
use peers::POSITION_HEADER;
use rule::DistributeAggregates;
use session::{distributed_session, session_with_rule};

use crate::sql::buffer_start;
use crate::sql::walk::WalkDyn;

/// Distributes queries among peers.
pub(crate) struct Coordinator {
    peers: Arc<dyn Peers>,
    connections: Arc<WorkerConnections>,
}

impl fmt::Debug for Coordinator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Spread").field("others", &self.peers).finish_non_exhaustive()
    }
}

impl Coordinator {
    /// The connections run on `runtime`.
    pub fn new(peers: Arc<dyn Peers>, runtime: Handle) -> Self {
        let connector = peers.clone();
        let connect = Arc::new(move |address: &str| connector.visit(address));
        Self { peers, connections: WorkerConnections::new(connect, runtime) }
    }

    /// Runs a plan, with peers if it reads enough rows.
    pub async fn run(
        &self,
        context: &SessionContext,
        logical: &LogicalPlan,
    ) -> Result<SendableRecordBatchStream> {
        let local = context.state();
        let rule = Arc::new(DistributeAggregates::new(self.peers.clone()));
        let state = session_with_rule(&local, rule.clone());
        let plan = state.create_physical_plan(logical).await?;
        if !plan.exists_dyn(|node| Ok(node.is::<RecordersExec>()))? {
            return execute_stream(plan, state.task_ctx());
        }

        match self.run_distributed(local.clone(), logical, plan, rule.addresses()).await {
            Ok(result) => Ok(result),
            Err(error) => {
                tracing::info!(error = %root_cause(&error), "a distributed query failed: this recorder runs it alone");
                self.peers.forget();
                execute_stream(local.create_physical_plan(logical).await?, local.task_ctx())
            }
        }
    }

    async fn run_distributed(
        &self,
        local: SessionState,
        logical: &LogicalPlan,
        plan: Arc<dyn ExecutionPlan>,
        addresses: Vec<String>,
    ) -> Result<SendableRecordBatchStream> {
        let log_position = self.peers.reached().into();
        let headers =
            [(POSITION_HEADER.parse().map_err(external)?, log_position)].into_iter().collect();
        let urls = worker_urls(&addresses)?;
        let peers = self.peers.clone();
        let locations = spawn_blocking(move || peers.homes()).await.map_err(external)?;

        // Each task must run on the recorder that its span was assigned to.
        let workers = urls.clone();
        let route = move |event: RouteTasksEvent<'_>| {
            if workers.len() != event.task_count {
                return None;
            }
            Some(Ok(RouteTasksEventResponse::new(workers.clone())))
        };
        let state = distributed_session(local, plan, urls, self.connections.clone())
            .with_distributed_user_codec(ScanCodec::default())
            .with_distributed_scale_up_leaf_node_handler(move |event: ScaleUpLeafNodeEvent<'_>| {
                rule::split_scan(event, &addresses, &locations)
            })
            .with_distributed_route_tasks_handler(route)
            .with_distributed_passthrough_headers(headers)?
            .build();
        let plan = state.query_planner().create_physical_plan(logical, &state).await?;

        // The first rows are held back, so that the caller can still fall back after an early
        // failure.
        let result = buffer_start(execute_stream(plan, state.task_ctx())?).await?;
        let peers = self.peers.clone();
        // IMPORTANT: the next query here must see all rows that the peers have contributed to this
        // one.
        let _ = spawn_blocking(move || peers.catch_up()).await;
        Ok(result)
    }
}
