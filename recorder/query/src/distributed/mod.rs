//! One statement on several recorders that have the same rows.
//!
//! Where a statement groups or counts many rows, each recorder reads a part of the time and sends what it has counted.
//! `rule` finds such places in a plan, `wire` says what to read, `host` does it for others. The rest is datafusion-distributed.
//! If a recorder is lost meanwhile, the one that was asked answers alone.

mod assign;
mod codec;
mod nodes;
mod rule;
mod worker;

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
pub use worker::PeerListener;
pub(crate) use worker::listen;

use codec::Codec;
use nodes::RecordersExec;
use rule::DistributeAggregates;

use crate::sql::buffer_start;

/// Tells another recorder how far it has to be.
const POSITION_HEADER: &str = "tidewire-reached";

/// A recorder that says nothing for so long is lost.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// Recorders that have the same rows.
pub trait Peers: Debug + Send + Sync {
    /// Where those are that can answer a part now, this one among them.
    fn places(&self) -> Vec<String>;

    /// Connects to one of them, which hands its end to [`Engine::host`](crate::Engine::host).
    ///
    /// # Errors
    /// It does not answer.
    fn visit(&self, place: &str) -> io::Result<TcpStream>;

    /// Rows that are worth asking others for: this one reads fewer sooner than it has asked.
    fn worth(&self) -> u64 {
        1 << 20
    }

    /// Who has the rows that only some have.
    fn homes(&self) -> Vec<DataLocation> {
        Vec::new()
    }

    /// How far this one has come in what all have.
    fn reached(&self) -> u64;

    /// Makes everything up to there visible in this one's files; `false` if that takes too long.
    fn show(&self, reached: u64) -> bool;

    /// Waits until this one has what any other has now: none may show less than it did before.
    fn catch_up(&self);

    /// One of them did not answer: it has to be found out anew who is there.
    fn forget(&self);
}

/// Has others take part in statements.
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
    /// Connections live on the threads of `runtime`.
    pub fn new(peers: Arc<dyn Peers>, runtime: Handle) -> Self {
        let connections = Connections { peers: peers.clone(), runtime, channels: Mutex::default() };
        Self { peers, connections: Arc::new(connections) }
    }

    /// Runs a statement, together with others if it is worth it.
    pub async fn run(
        &self,
        context: &SessionContext,
        logical: &LogicalPlan,
    ) -> Result<SendableRecordBatchStream> {
        let usual = context.state();
        let rule = Arc::new(DistributeAggregates::new(self.peers.clone()));
        let mut rules = usual.physical_optimizers().to_vec();
        // Counting in two steps is undone where both are on one thread.
        let at = rules.iter().position(|rule| rule.name() == "CombinePartialFinalAggregate");
        rules.insert(at.unwrap_or(rules.len()), rule.clone());
        let state = SessionStateBuilder::new_from_existing(usual.clone())
            .with_physical_optimizer_rules(rules)
            .build();
        let plan = state.create_physical_plan(logical).await?;
        if !plan.exists(|node| Ok(node.is::<RecordersExec>()))? {
            return execute_stream(plan, state.task_ctx());
        }
        match self.together(usual.clone(), logical, plan, rule.places()).await {
            Ok(answer) => Ok(answer),
            Err(error) => {
                tracing::info!(error = %root(&error), "not all recorders could answer together: this one answers alone");
                self.peers.forget();
                execute_stream(usual.create_physical_plan(logical).await?, usual.task_ctx())
            }
        }
    }

    async fn together(
        &self,
        usual: SessionState,
        logical: &LogicalPlan,
        plan: Arc<dyn ExecutionPlan>,
        places: Vec<String>,
    ) -> Result<SendableRecordBatchStream> {
        let plan: Arc<dyn ExecutionPlan> = match plan.output_partitioning().partition_count() {
            1 => plan,
            _ => Arc::new(CoalescePartitionsExec::new(plan)),
        };
        let reached = self.peers.reached().into();
        let headers = [(POSITION_HEADER.parse().map_err(external)?, reached)].into_iter().collect();
        let urls = places.iter().map(|place| Url::parse(&format!("http://{place}")));
        let urls = urls.collect::<Result<Vec<_>, _>>().map_err(external)?;
        let peers = self.peers.clone();
        let homes = spawn_blocking(move || peers.homes()).await.map_err(external)?;
        // Each gets what was dealt out to it.
        let team = urls.clone();
        let route = move |event: RouteTasksEvent<'_>| {
            let urls = (team.len() == event.task_count).then(|| team.clone())?;
            Some(Ok(RouteTasksEventResponse::new(urls)))
        };
        let state = SessionStateBuilder::new_from_existing(usual)
            .with_query_planner(Arc::new(FixedPlanner(plan)))
            .with_distributed_planner()
            .with_distributed_worker_resolver(Workers(urls))
            .with_distributed_channel_resolver(
                self.connections.clone() as Arc<dyn ChannelResolver + Send + Sync>
            )
            .with_distributed_user_codec(Codec::default())
            .with_distributed_scale_up_leaf_node_handler(move |event: ScaleUpLeafNodeEvent<'_>| {
                rule::share(event, &places, &homes)
            })
            .with_distributed_route_tasks_handler(route)
            .with_distributed_passthrough_headers(headers)?
            .build();
        let plan = state.query_planner().create_physical_plan(logical, &state).await?;
        let answer = buffer_start(execute_stream(plan, state.task_ctx())?).await?;
        let peers = self.peers.clone();
        // IMPORTANT: what others had already must be here, too, when this one is asked next.
        let _ = spawn_blocking(move || peers.catch_up()).await;
        Ok(answer)
    }
}

/// What an error comes from.
fn root(error: &dyn std::error::Error) -> String {
    let reasons = std::iter::successors(Some(error), |error| error.source());
    reasons.last().map(ToString::to_string).unwrap_or_default()
}

/// An error of something else than DataFusion.
fn external(error: impl std::error::Error + Send + Sync + 'static) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}

/// Has a plan already.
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

/// Those that a statement runs on.
struct Workers(Vec<Url>);

impl WorkerResolver for Workers {
    fn get_urls(&self) -> Result<Vec<Url>> {
        Ok(self.0.clone())
    }
}

/// Connections to others, which last.
struct Connections {
    peers: Arc<dyn Peers>,
    runtime: Handle,
    channels: Mutex<HashMap<Url, Channel>>,
}

impl Connections {
    fn channel(&self, url: &Url) -> Result<Channel> {
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(channel) = channels.get(url) {
            return Ok(channel.clone());
        }
        let (peers, place) = (self.peers.clone(), url.authority().to_owned());
        let connect = move |_| {
            let (peers, place) = (peers.clone(), place.clone());
            async move {
                let stream = spawn_blocking(move || peers.visit(&place)).await??;
                stream.set_nonblocking(true)?;
                tokio::net::TcpStream::from_std(stream).map(TokioIo::new)
            }
        };
        // The threads of a statement end with it.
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
