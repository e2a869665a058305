//! Runs the parts of queries that other recorders coordinate.
//!
//! The gRPC server of datafusion-distributed has no port of its own: the cluster passes it
//! connections through a [`PeerListener`]. For each part, it takes a snapshot that has all rows
//! that the coordinator has, and turns the [`RemoteScan`] in the plan into scans of that snapshot.

use std::net::TcpStream;
use std::sync::Arc;

use datafusion::common::{exec_err, plan_err};
use datafusion::error::Result;
use datafusion::execution::SessionState;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion_distributed::{
    DistributedExt, Worker, WorkerPlanRewriteEvent, WorkerPlanRewriteEventResponse,
    WorkerQueryContext,
};
use futures::{StreamExt, stream};
use tokio::runtime::Runtime;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::spawn_blocking;
use tonic::transport::Server;

use super::assign::{NEVER, Span};
use super::codec::ScanCodec;
use super::connections::{PEER_TIMEOUT, external};
use super::nodes::RemoteScan;
use super::peers::{POSITION_HEADER, Peers};
use crate::rollup;
use crate::source::{Catalog, Diagnostics, ReadScope, ReaderPool, ScanRequest};
use crate::sql::workarounds::spill_one_batch_per_file;
use crate::sql::{ScanExec, Sessions, Shortcuts, register_functions};

/// Accepts connections from peers for as long as the engine exists.
#[derive(Clone, Debug)]
pub struct PeerListener(UnboundedSender<TcpStream>);

impl PeerListener {
    /// Serves the requests on a connection.
    pub fn receive(&self, connection: TcpStream) {
        // After the engine is dropped, the connection is closed.
        let _ = self.0.send(connection);
    }
}

/// Serves peers on `runtime`.
pub fn listen(
    runtime: &Runtime,
    pool: Arc<ReaderPool>,
    memory: Arc<RuntimeEnv>,
    peers: Arc<dyn Peers>,
) -> PeerListener {
    let session_memory = memory.clone();
    let worker = Worker::from_session_builder(move |context: WorkerQueryContext| {
        start_session(context, pool.clone(), session_memory.clone(), peers.clone())
    });
    serve(runtime, worker.with_runtime_env(memory))
}

/// Builds the session in which one part of a query is decoded and run.
async fn start_session(
    context: WorkerQueryContext,
    pool: Arc<ReaderPool>,
    memory: Arc<RuntimeEnv>,
    peers: Arc<dyn Peers>,
) -> Result<SessionState> {
    let log_position = required_log_position(&context).unwrap_or(0);
    let opening = spawn_blocking(move || WorkerSession::new(&pool, memory, &*peers, log_position));
    let worker = opening.await.map_err(external)??;

    let codec = ScanCodec { worker: Some(Arc::new(worker)) };
    let builder = context.builder.with_distributed_user_codec(codec);
    let mut state = builder.with_distributed_worker_plan_rewrite_handler(apply_shortcuts).build();
    // The coordinator's options do not reach this session.
    spill_one_batch_per_file(state.config_mut());
    register_functions(&mut state)?;
    rollup::register(&mut state)?;
    Ok(state)
}

/// Optimises the plan of a task on its worker, where the placeholder has become a real scan.
pub(super) fn apply_shortcuts(
    event: WorkerPlanRewriteEvent<'_>,
) -> Result<WorkerPlanRewriteEventResponse> {
    let shortcuts = Shortcuts { disabled: Vec::new() };
    shortcuts
        .optimize(event.plan, event.session_config.options())
        .map(WorkerPlanRewriteEventResponse::new)
}

fn required_log_position(context: &WorkerQueryContext) -> Option<u64> {
    let header = context.headers.get(POSITION_HEADER)?;
    header.to_str().ok()?.parse().ok()
}

/// Serves the tasks that arrive on the listener's connections.
pub(super) fn serve(runtime: &Runtime, worker: Worker) -> PeerListener {
    let (listener, connections) = unbounded_channel::<TcpStream>();
    let connections = stream::unfold(connections, async |mut connections| {
        Some((connections.recv().await?, connections))
    });
    let connections = connections.map(|connection| {
        connection.set_nonblocking(true)?;
        tokio::net::TcpStream::from_std(connection)
    });

    runtime.spawn(async move {
        let server = Server::builder()
            .http2_keepalive_interval(Some(PEER_TIMEOUT))
            .http2_keepalive_timeout(Some(PEER_TIMEOUT))
            .add_service(worker.into_worker_server());
        if let Err(error) = server.serve_with_incoming(connections).await {
            tracing::warn!(%error, "this recorder no longer serves distributed queries");
        }
    });
    PeerListener(listener)
}

/// The snapshot for one part of a distributed query.
pub(crate) struct WorkerSession {
    catalog: Catalog,
    state: SessionState,
}

impl WorkerSession {
    /// Waits until the files have the replicated log up to a position, and takes the snapshot.
    fn new(
        pool: &Arc<ReaderPool>,
        memory: Arc<RuntimeEnv>,
        peers: &dyn Peers,
        log_position: u64,
    ) -> Result<Self> {
        if !peers.show(log_position) {
            return exec_err!("this recorder is behind");
        }
        let mut snapshot = pool.snapshot(&ReadScope::all()).map_err(external)?;
        // Fail on damage: another recorder may have an intact copy.
        snapshot.diagnostics = Arc::new(Diagnostics::strict());
        Ok(Self {
            catalog: Catalog::new(snapshot),
            state: Sessions::new(memory, &[])?.start(None)?,
        })
    }

    /// Plans a scan with exactly the number of partitions that the coordinator expects.
    pub(super) fn scan(&self, remote: &RemoteScan) -> Result<Arc<dyn ExecutionPlan>> {
        if remote.more.is_empty() {
            return self.scan_span(remote, remote.times, remote.partitions);
        }

        // Several spans are dealt out to the partitions in turn.
        let partition_count = remote.partitions.max(1);
        let mut scans_by_partition = vec![Vec::new(); partition_count];
        for (index, times) in remote.spans().enumerate() {
            scans_by_partition[index % partition_count].push(self.scan_span(remote, times, 1)?);
        }

        let empty_scan = self.scan_span(remote, NEVER, 1)?;
        let mut partitions = Vec::with_capacity(partition_count);
        for mut scans in scans_by_partition {
            partitions.push(match scans.len() {
                0 => empty_scan.clone(),
                1 => scans.remove(0),
                _ => Arc::new(CoalescePartitionsExec::new(UnionExec::try_new(scans)?)),
            });
        }
        UnionExec::try_new(partitions)
    }

    fn scan_span(
        &self,
        remote: &RemoteScan,
        times: Span,
        partitions: usize,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Some(table) = self.catalog.open(&remote.table) else {
            return plan_err!("this recorder does not have {:?}", remote.table);
        };
        let schema = table.scan_schema();
        let filters = remote.filters.clone();
        let projection =
            remote.columns.iter().map(|name| schema.index_of(name)).collect::<Result<_, _>>()?;

        let request = ScanRequest { projection, filters, limit: None, max_partitions: partitions };
        let scan = ScanExec::new(table, &self.state, request.within(times))?;
        Ok(Arc::new(scan.padded(partitions)))
    }
}
