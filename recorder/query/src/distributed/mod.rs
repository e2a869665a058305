//! Distributed queries: one statement on several recorders that replicate the same rows.
//!
//! For an aggregate over many rows, each recorder scans a part of the time range and returns partial aggregates. `rule` finds such
//! aggregates, `codec` encodes the scans and `worker` runs them; datafusion-distributed does the rest. If a peer fails, the coordinator
//! runs the query alone.
//!
//! In a sharded cluster, `groups` gives each replica group a task for its own rows instead, and `feed` follows their writes.

mod assign;
mod codec;
mod feed;
mod groups;
mod nodes;
mod rule;
mod worker;

use std::any::Any;
use std::collections::HashMap;
use std::fmt::Debug;
use std::net::TcpStream;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use async_trait::async_trait;
use datafusion::common::tree_node::TreeNode;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::context::{QueryPlanner, SessionContext};
use datafusion::execution::{SendableRecordBatchStream, SessionState, SessionStateBuilder};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::combine_partial_final_agg::CombinePartialFinalAggregate;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, execute_stream};
use datafusion_distributed::grpc::{BoxCloneSyncChannel, create_worker_client};
use datafusion_distributed::{
    ChannelResolver, DistributedExt, RouteTasksEvent, RouteTasksEventResponse,
    ScaleUpLeafNodeEvent, SessionStateBuilderExt, WorkerChannel, WorkerResolver,
};
use hyper_util::rt::TokioIo;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tonic::transport::{Channel, Endpoint};
use url::Url;

pub use assign::DataLocation;
pub use feed::ClusterFeed;
pub(crate) use groups::{listen_for_tasks, run_in_groups};
pub use worker::PeerListener;
pub(crate) use worker::listen;

use codec::Codec;
use nodes::RecordersExec;
use rule::DistributeAggregates;

use crate::sql::buffer_start;

/// The header with the log position that a worker must have reached.
const POSITION_HEADER: &str = "tidewire-reached";

/// A peer that is silent for this long has failed.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// The recorders that replicate the same rows.
pub trait Peers: Debug + Send + Sync {
    /// The addresses of those that can take part now, including this one.
    fn places(&self) -> Vec<String>;

    /// Connects to a peer, which passes its end to [`PeerListener::receive`].
    ///
    /// # Errors
    /// The peer is unreachable.
    fn visit(&self, place: &str) -> io::Result<TcpStream>;

    /// The smallest row count for which a distributed scan is faster than a local one.
    fn worth(&self) -> u64 {
        1 << 20
    }

    /// The time ranges that only some recorders store.
    fn homes(&self) -> Vec<DataLocation> {
        Vec::new()
    }

    /// This recorder's position in the replicated log.
    fn reached(&self) -> u64;

    /// Makes the log up to a position visible in this recorder's files. Returns `false` on timeout.
    fn show(&self, reached: u64) -> bool;

    /// Waits until this recorder has all that any peer has now, so that reads are monotonic.
    fn catch_up(&self);

    /// Reports a failed peer: the list of live peers must be refreshed.
    fn forget(&self);
}

/// Distributes queries among peers.
pub(crate) struct Coordinator {
    peers: Arc<dyn Peers>,
    connections: Arc<Connections>,
}

impl fmt::Debug for Coordinator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Spread").field("others", &self.peers).finish_non_exhaustive()
    }
}

impl Coordinator {
    /// The connections run on `runtime`.
    pub fn new(peers: Arc<dyn Peers>, runtime: Handle) -> Self {
        let visited = peers.clone();
        Self {
            peers,
            connections: Connections::new(Arc::new(move |place| visited.visit(place)), runtime),
        }
    }

    /// Runs a plan, with peers if it reads enough rows.
    pub async fn run(
        &self,
        context: &SessionContext,
        logical: &LogicalPlan,
    ) -> Result<SendableRecordBatchStream> {
        let local = context.state();
        let rule = Arc::new(DistributeAggregates::new(self.peers.clone()));
        let state = with_rule(&local, rule.clone());
        let plan = state.create_physical_plan(logical).await?;
        if !plan.exists(|node| Ok(node.is::<RecordersExec>()))? {
            return execute_stream(plan, state.task_ctx());
        }
        match self.run_distributed(local.clone(), logical, plan, rule.places()).await {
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
        places: Vec<String>,
    ) -> Result<SendableRecordBatchStream> {
        let reached = self.peers.reached().into();
        let headers = [(POSITION_HEADER.parse().map_err(external)?, reached)].into_iter().collect();
        let urls = urls(&places)?;
        let peers = self.peers.clone();
        let homes = spawn_blocking(move || peers.homes()).await.map_err(external)?;
        // Each task must run on the recorder that its span was assigned to.
        let workers = urls.clone();
        let route = move |event: RouteTasksEvent<'_>| {
            let urls = (workers.len() == event.task_count).then(|| workers.clone())?;
            Some(Ok(RouteTasksEventResponse::new(urls)))
        };
        let state = distributing(local, plan, urls, self.connections.clone())
            .with_distributed_user_codec(Codec::default())
            .with_distributed_scale_up_leaf_node_handler(move |event: ScaleUpLeafNodeEvent<'_>| {
                rule::split_scan(event, &places, &homes)
            })
            .with_distributed_route_tasks_handler(route)
            .with_distributed_passthrough_headers(headers)?
            .build();
        let plan = state.query_planner().create_physical_plan(logical, &state).await?;
        let result = buffer_start(execute_stream(plan, state.task_ctx())?).await?;
        let peers = self.peers.clone();
        // IMPORTANT: the next query here must see all rows that the peers have contributed to this one.
        let _ = spawn_blocking(move || peers.catch_up()).await;
        Ok(result)
    }
}

/// Adds a rule that distributes partial aggregates.
fn with_rule(
    local: &SessionState,
    rule: Arc<dyn PhysicalOptimizerRule + Send + Sync>,
) -> SessionState {
    let mut rules = local.physical_optimizers().to_vec();
    // That rule merges partial and final aggregates, so ours must run first.
    let at =
        rules.iter().position(|rule| (&**rule as &dyn Any).is::<CombinePartialFinalAggregate>());
    rules.insert(at.unwrap_or(rules.len()), rule);
    SessionStateBuilder::new_from_existing(local.clone())
        .with_physical_optimizer_rules(rules)
        .build()
}

/// A session whose query planner returns `plan`, with its stages on workers.
fn distributing(
    local: SessionState,
    plan: Arc<dyn ExecutionPlan>,
    workers: Vec<Url>,
    connections: Arc<Connections>,
) -> SessionStateBuilder {
    let plan: Arc<dyn ExecutionPlan> = match plan.output_partitioning().partition_count() {
        1 => plan,
        _ => Arc::new(CoalescePartitionsExec::new(plan)),
    };
    SessionStateBuilder::new_from_existing(local)
        .with_query_planner(Arc::new(FixedPlanner(plan)))
        .with_distributed_planner()
        .with_distributed_worker_resolver(Workers(workers))
        .with_distributed_channel_resolver(connections as Arc<dyn ChannelResolver + Send + Sync>)
}

fn urls(places: &[String]) -> Result<Vec<Url>> {
    places.iter().map(|place| Url::parse(&format!("http://{place}")).map_err(external)).collect()
}

/// The root cause of an error.
fn root_cause(error: &dyn std::error::Error) -> String {
    let reasons = std::iter::successors(Some(error), |error| error.source());
    reasons.last().map(ToString::to_string).unwrap_or_default()
}

fn external(error: impl std::error::Error + Send + Sync + 'static) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}

/// Returns a finished plan.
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

struct Workers(Vec<Url>);

impl WorkerResolver for Workers {
    fn get_urls(&self) -> Result<Vec<Url>> {
        Ok(self.0.clone())
    }
}

/// Connects to an address.
type Connect = Arc<dyn Fn(&str) -> io::Result<TcpStream> + Send + Sync>;

/// One persistent channel to each peer.
struct Connections {
    connect: Connect,
    runtime: Handle,
    channels: Mutex<HashMap<Url, Channel>>,
}

impl Connections {
    fn new(connect: Connect, runtime: Handle) -> Arc<Self> {
        Arc::new(Self { connect, runtime, channels: Mutex::default() })
    }

    fn channel(&self, url: &Url) -> Result<Channel> {
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(channel) = channels.get(url) {
            return Ok(channel.clone());
        }
        let (visit, place) = (self.connect.clone(), url.authority().to_owned());
        let connect = move |_| {
            let (visit, place) = (visit.clone(), place.clone());
            async move {
                let stream = spawn_blocking(move || visit(&place)).await??;
                stream.set_nonblocking(true)?;
                tokio::net::TcpStream::from_std(stream).map(TokioIo::new)
            }
        };
        // The channel must outlive the query's own threads.
        let _on = self.runtime.enter();
        let endpoint = Endpoint::from_shared(url.to_string()).map_err(external)?;
        let channel = endpoint
            .http2_keep_alive_interval(PEER_TIMEOUT)
            .keep_alive_timeout(PEER_TIMEOUT)
            .connect_with_connector_lazy(tower::service_fn(connect));
        channels.insert(url.clone(), channel.clone());
        Ok(channel)
    }
}

#[async_trait]
impl ChannelResolver for Connections {
    async fn get_worker_client_for_url(&self, url: &Url) -> Result<Box<dyn WorkerChannel>> {
        Ok(create_worker_client(BoxCloneSyncChannel::new(self.channel(url)?)))
    }
}
