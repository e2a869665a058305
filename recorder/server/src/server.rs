//! Starts and stops a server: binds its address, and accepts connections on a Tokio runtime of its
//! own. So the program that embeds the server need not be asynchronous.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use tidewire_store::replication::ClusterServices;
use tidewire_store::replication::shards::ShardAccess;
use tidewire_store::{Store, TableName};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{sleep, timeout};

use crate::alerting::{self, Alerting};
use crate::app::App;
use crate::bus::Bus;
use crate::connection_limit::ConnectionSlots;
use crate::context::MAX_UPLOADS;
use crate::embedding::{Embedding, FindSnapshots};
use crate::gone_series::SeriesSweeper;
use crate::groups::GroupName;
use crate::shutdown::ShutdownTrigger;
use crate::tls::TlsServer;
use crate::{ServerError, ServerOptions, connection};

/// Threads for network I/O. Blocking work has its own threads.
const IO_THREADS: usize = 2;

/// InfluxQL and Flux recurse over trees of limited depth, for which this stack has room.
const THREAD_STACK_BYTES: usize = 16 << 20;

/// The pause after `accept` has failed, which would otherwise fail again in a busy loop.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// How long shutdown waits for responses, and for clients that read them slowly.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);

/// A bound address for a server that has not started yet.
///
/// Binding first lets a port conflict fail before a recording is created. Clients that connect
/// meanwhile wait.
///
/// ```
/// use std::sync::Arc;
/// use tidewire_server::{Listener, ServerOptions};
/// use tidewire_store::{Store, StoreOptions};
///
/// let listener = Listener::bind("127.0.0.1:0".parse()?)?;
/// let dir = tempfile::tempdir()?;
/// let store = Store::open(dir.path(), StoreOptions::default())?;
/// let server = listener.serve(Arc::new(store), ServerOptions::default())?;
/// assert_ne!(server.address().port(), 0);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Listener {
    listener: TcpListener,
    address: SocketAddr,
    embedding: Embedding,
}

impl Listener {
    /// Binds an address.
    ///
    /// # Errors
    /// The address cannot be bound; the error names a remedy.
    pub fn bind(http: SocketAddr) -> Result<Self, ServerError> {
        let io_error = ServerError::from_io(http);
        let listener = TcpListener::bind(http).map_err(&io_error)?;
        listener.set_nonblocking(true).map_err(&io_error)?;
        let address = listener.local_addr().map_err(&io_error)?;
        Ok(Self { listener, address, embedding: Embedding::default() })
    }

    /// The bound address, with the actual port if port 0 was requested.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Lets the server show and change its cluster, and share queries with the other members.
    pub fn in_cluster(mut self, cluster: Option<ClusterServices>) -> Self {
        self.embedding.cluster = cluster;
        self
    }

    /// Lets SQL reach the other replica groups even if the server is no member of their cluster.
    pub fn with_shard_access(mut self, shards: ShardAccess) -> Self {
        self.embedding.shards = shards;
        self
    }

    /// Names the store's replica group, for the time before its cluster has a shard map.
    #[doc(hidden)]
    pub fn in_group(mut self, name: impl Fn() -> Option<String> + Send + Sync + 'static) -> Self {
        self.embedding.group = Some(GroupName(Box::new(name)));
        self
    }

    /// Names the commit that the program was built from, for `/health`.
    #[doc(hidden)]
    pub fn with_commit(mut self, commit: &'static str) -> Self {
        self.embedding.commit = Some(commit);
        self
    }

    /// Connects the server to a bus, for the graph of nodes and for reviews of incidents.
    #[doc(hidden)]
    pub fn on_bus(mut self, bus: Arc<dyn Bus>) -> Self {
        self.embedding.bus = Some(bus);
        self
    }

    /// Evaluates the alert rules of `/api/v1/alerts`. It is stopped with the server.
    #[doc(hidden)]
    pub fn with_alerting(mut self, alerting: Arc<dyn Alerting>) -> Self {
        self.embedding.alerting = Some(alerting);
        self
    }

    /// Adds the metrics and the troubles of these parts to those of the server.
    #[doc(hidden)]
    pub fn with_parts(mut self, parts: Vec<Arc<dyn crate::trouble::Monitored>>) -> Self {
        self.embedding.parts = parts;
        self
    }

    /// Names the units of the fields of row tables, for `/api/v1/schema`.
    #[doc(hidden)]
    pub fn with_units(
        mut self,
        unit: impl Fn(&TableName, &str) -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        self.embedding.units = Some(Box::new(unit));
        self
    }

    /// Finds the snapshots of an incident, for `/api/v1/incidents`.
    #[doc(hidden)]
    pub fn with_snapshots(mut self, find: FindSnapshots) -> Self {
        self.embedding.snapshots = Some(find);
        self
    }

    /// Supplies the robots of `/api/v1/fleet`.
    #[doc(hidden)]
    pub fn with_fleet(mut self, fleet: Arc<dyn crate::fleet::Fleet>) -> Self {
        self.embedding.fleet = Some(fleet);
        self
    }

    /// Serves a store on this listener. The address in the options is ignored.
    ///
    /// # Errors
    /// A thread cannot be spawned, or the certificate cannot be used.
    pub fn serve(self, store: Arc<Store>, options: ServerOptions) -> Result<Server, ServerError> {
        let Self { listener, address, embedding } = self;
        let io_error = ServerError::from_io(address);
        let tls = options.tls.clone().map(TlsServer::new).transpose()?.map(Arc::new);
        let runtime = build_runtime(&options).map_err(&io_error)?;
        let (stop, shutdown) = ShutdownTrigger::new();
        let max_connections = options.max_connections;
        let app = Arc::new(App::new(store, embedding, options, shutdown)?);
        let sweeper = SeriesSweeper::start(app.context()).map_err(&io_error)?;

        // The runtime gets a thread of its own, since it cannot be dropped on a thread of another
        // runtime.
        let run = move || {
            run_until_shutdown(runtime, listener, max_connections, app, tls);
            drop(sweeper);
        };
        let thread =
            std::thread::Builder::new().name("http-main".into()).spawn(run).map_err(&io_error)?;
        Ok(Server { address, stop, thread: Some(thread) })
    }
}

/// A running server. It runs on its own threads until it is stopped or dropped.
#[derive(Debug)]
pub struct Server {
    address: SocketAddr,
    stop: ShutdownTrigger,
    thread: Option<JoinHandle<()>>,
}

impl Server {
    /// Serves a store.
    ///
    /// # Errors
    /// The address cannot be bound; the error names a remedy.
    pub fn start(store: Arc<Store>, options: ServerOptions) -> Result<Self, ServerError> {
        Listener::bind(options.http)?.serve(store, options)
    }

    /// The bound address, with the actual port if port 0 was requested.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Shuts down gracefully: finishes open requests, accepts no new ones, and then returns.
    /// Clients in the middle of a request have two seconds to send the rest.
    pub fn stop(self) {
        drop(self);
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop.begin();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn build_runtime(options: &ServerOptions) -> io::Result<Runtime> {
    // Each admitted request may occupy a blocking thread.
    let max_admitted = options.max_writes + options.max_queries + options.max_streams + MAX_UPLOADS;
    Builder::new_multi_thread()
        .worker_threads(IO_THREADS)
        .max_blocking_threads(max_admitted + 1)
        .thread_name("http")
        .thread_stack_size(THREAD_STACK_BYTES)
        .enable_all()
        .build()
}

fn run_until_shutdown(
    runtime: Runtime,
    listener: TcpListener,
    max_connections: usize,
    app: Arc<App>,
    tls: Option<Arc<TlsServer>>,
) {
    let slots = ConnectionSlots::new(max_connections);
    runtime.spawn(app.clone().watch_tokens());
    runtime.spawn(alerting::watch(app.context()));
    runtime.spawn(crate::trouble::watch_counts(app.context()));
    runtime.spawn(crate::fleet::keep_table(app.context()));

    runtime.block_on(async {
        let listener = match tokio::net::TcpListener::from_std(listener) {
            Ok(listener) => listener,
            Err(error) => {
                tracing::error!(%error, "http");
                return;
            }
        };
        accept_connections(&listener, &slots, &app, tls.as_ref()).await;
        drop(listener);

        // From now on no rows arrive, which must not look like series that have stopped.
        if let Some(alerting) = &app.context().embedding.alerting {
            alerting.stop();
        }
        let _ = timeout(SHUTDOWN_TIMEOUT, slots.drained()).await;
    });
    runtime.shutdown_timeout(Duration::from_secs(1));
}

/// Serves each new connection in a task of its own. Returns when the shutdown begins.
async fn accept_connections(
    listener: &tokio::net::TcpListener,
    slots: &Arc<ConnectionSlots>,
    app: &Arc<App>,
    tls: Option<&Arc<TlsServer>>,
) {
    loop {
        let accept = async {
            let (stream, peer) = listener.accept().await?;
            let slot = slots.acquire().await;
            tokio::spawn(connection::serve(stream, peer, slot, app.clone(), tls.cloned()));
            io::Result::Ok(())
        };
        let accepted = tokio::select! {
            () = app.shutdown().begun() => return,
            accepted = accept => accepted,
        };
        if let Err(error) = accepted {
            // The usual cause is the limit on open files, so closing a connection helps.
            slots.evict_idlest();
            tracing::warn!(%error, "a connection could not be accepted");
            sleep(ACCEPT_RETRY_DELAY).await;
        }
    }
}
