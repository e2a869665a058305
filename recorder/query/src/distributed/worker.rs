//! Runs the parts of queries that other recorders coordinate.

use std::net::TcpStream;
use std::sync::Arc;

use datafusion::common::{exec_err, plan_err};
use datafusion::error::Result;
use datafusion::execution::SessionState;
use datafusion::execution::runtime_env::RuntimeEnv;

use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion_distributed::{DistributedExt, Worker, WorkerQueryContext};
use futures::{StreamExt, stream};
use tokio::runtime::Runtime;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::spawn_blocking;
use tonic::transport::Server;

use super::assign::{NEVER, Span};
use super::codec::Codec;
use super::nodes::RemoteScan;
use super::{PEER_TIMEOUT, POSITION_HEADER, Peers, external};
use crate::rollup;
use crate::source::{Catalog, Diagnostics, ReadScope, ReaderPool, ScanRequest};
use crate::sql::{ScanExec, Sessions, register_functions};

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
    let shared = (pool, memory.clone(), peers);
    let worker = Worker::from_session_builder(move |context: WorkerQueryContext| {
        let (pool, memory, peers) = shared.clone();
        async move {
            let reached = context.headers.get(POSITION_HEADER).and_then(|text| text.to_str().ok());
            let reached = reached.and_then(|text| text.parse().ok()).unwrap_or(0);
            let worker =
                spawn_blocking(move || WorkerSession::new(&pool, memory, &*peers, reached));
            let worker = worker.await.map_err(external)??;
            let builder =
                context.builder.with_distributed_user_codec(Codec(Some(Arc::new(worker))));
            let mut state = builder.build();
            register_functions(&mut state)?;
            rollup::register(&mut state)?;
            Ok(state)
        }
    });
    serve(runtime, worker.with_runtime_env(memory))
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
    fn new(
        pool: &Arc<ReaderPool>,
        memory: Arc<RuntimeEnv>,
        peers: &dyn Peers,
        reached: u64,
    ) -> Result<Self> {
        if !peers.show(reached) {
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

    pub(super) fn scan(&self, remote: &RemoteScan) -> Result<Arc<dyn ExecutionPlan>> {
        if remote.more.is_empty() {
            return self.part(remote, remote.times, remote.partitions);
        }
        let mut parts = vec![Vec::new(); remote.partitions.max(1)];
        for (at, times) in std::iter::once(&remote.times).chain(&remote.more).enumerate() {
            parts[at % remote.partitions.max(1)].push(self.part(remote, *times, 1)?);
        }
        let never = self.part(remote, NEVER, 1)?;
        let one = |mut scans: Vec<Arc<dyn ExecutionPlan>>| match scans.len() {
            0 => Ok(never.clone()),
            1 => Ok(scans.remove(0)),
            _ => Ok(Arc::new(CoalescePartitionsExec::new(UnionExec::try_new(scans)?)) as _),
        };
        UnionExec::try_new(parts.into_iter().map(one).collect::<Result<_>>()?)
    }

    fn part(
        &self,
        remote: &RemoteScan,
        times: Span,
        partitions: usize,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Some(table) = self.catalog.open(&remote.table) else {
            return plan_err!("this recorder does not have {:?}", remote.table);
        };
        let (schema, filters) = (table.scan_schema(), remote.filters.clone());
        let projection =
            remote.columns.iter().map(|name| schema.index_of(name)).collect::<Result<_, _>>()?;

        let request = ScanRequest { projection, filters, limit: None, max_partitions: partitions };
        Ok(Arc::new(ScanExec::new(table, &self.state, request.within(times))?.padded(partitions)))
    }
}
