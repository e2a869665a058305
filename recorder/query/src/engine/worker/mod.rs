//! Serves this replica group's share of the queries in a sharded cluster. The other end is
//! `source::shards`, on the recorder that runs a query: its *coordinator*.
//!
//! A coordinator first opens a *session*, which pins a snapshot until that connection closes it or
//! ends. Later requests name the session, and may come on any connection. All groups must answer
//! under the same version of the *shard map*, which says who owns which rows; else a row that is
//! moving could count twice or not at all. Each connection has a thread of its own.

mod changes;
mod pages;
mod snapshot;

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hasher};
use std::net::TcpStream;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};
use std::{fmt, io, thread};

use datafusion::common::exec_err;
use datafusion::execution::SessionState;
use parking_lot::Mutex;
use tidewire_store::Store;
use tidewire_store::replication::shards::{GroupId, Service, Shards};
use tidewire_text::duration::system_time_ns;
use tokio::runtime::Runtime;

use super::runtime::{new_runtime, shut_down};
use crate::distributed::{PeerListener, listen_for_tasks};
use crate::source::shards::protocol::{
    OpenedSnapshot, ScanMessage, WorkerFailure, WorkerReply, WorkerRequest,
};
use crate::source::shards::{WorkerConnection, encode};
use crate::source::{Catalog, IncomingMove, ReadScope, ReaderPool};
use crate::sql::limits::{self, Cancellation};
use crate::sql::{MemoryBudget, Sessions, default_memory};
use snapshot::PinnedSnapshot;

/// How often an idle connection checks whether the worker has stopped.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A connection without a session is closed after this time without a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a query may pin a snapshot, or leave rows unread. It frees what a lost coordinator
/// leaves behind.
const QUERY_TIMEOUT: Duration = Duration::from_secs(6 * 3600);

/// The reason why a request for an unknown session fails.
const RELEASED: &str = "it has released the query's snapshot";

/// Answers the queries and subscriptions of all recorders in a sharded cluster, this one included,
/// until it is dropped.
pub struct ShardWorker(Arc<WorkerState>);

struct WorkerState {
    /// IMPORTANT: queries must not keep the store open.
    store: Weak<Store>,
    pool: Arc<ReaderPool>,
    sessions: SessionSnapshots,
    /// The numbers begin with the time, so that no session of an earlier process is mistaken for a
    /// new one.
    next_session: AtomicU64,
    /// This and the task server are started by the first request that needs them.
    sql: OnceLock<WorkerReply<SqlResources>>,
    task_server: Mutex<Option<TaskServer>>,
}

/// The snapshot of each open session, by its number.
type SessionSnapshots = Arc<Mutex<HashMap<u64, Arc<PinnedSnapshot>>>>;

/// What the scans of all sessions share.
struct SqlResources {
    memory: MemoryBudget,
    state: Arc<SessionState>,
}

/// Runs *tasks*: partial aggregates over the scans that a session has planned.
struct TaskServer {
    runtime: Runtime,
    listener: PeerListener,
}

/// Closes a session when it is dropped.
struct SessionGuard {
    sessions: SessionSnapshots,
    session: u64,
}

impl ShardWorker {
    /// Starts to accept connections. Returns `None` if the store is in no cluster.
    pub fn start(store: &Arc<Store>) -> Option<Self> {
        let replication = store.replication()?;
        let shards = replication.log.shards()?;
        let pool = ReaderPool::new(store.dir().to_owned(), store.tier_access());
        pool.set_replication(replication);
        let worker = Arc::new(WorkerState {
            store: Arc::downgrade(store),
            pool: pool.into(),
            sessions: Arc::default(),
            next_session: AtomicU64::new(system_time_ns() as u64),
            sql: OnceLock::new(),
            task_server: Mutex::default(),
        });

        let weak_worker = Arc::downgrade(&worker);
        let accept = move |stream| spawn_connection(weak_worker.clone(), stream);
        shards.accept(Service::Sessions, Box::new(accept));
        Some(Self(worker))
    }
}

impl fmt::Debug for ShardWorker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShardWorker").field("sessions", &self.0.sessions.lock().len()).finish()
    }
}

impl Drop for ShardWorker {
    fn drop(&mut self) {
        self.0.sessions.lock().clear();
        if let Some(Ok(sql)) = self.0.sql.get() {
            sql.memory.remove_files();
        }
    }
}

impl Drop for WorkerState {
    fn drop(&mut self) {
        if let Some(server) = self.task_server.get_mut().take() {
            shut_down(server.runtime);
        }
    }
}

impl Drop for SessionGuard {
    fn drop(&mut self) {
        // The snapshot is freed after the lock is released.
        let snapshot = self.sessions.lock().remove(&self.session);
        drop(snapshot);
    }
}

fn spawn_connection(worker: Weak<WorkerState>, stream: TcpStream) {
    let thread = thread::Builder::new().name("shard-query".into()).stack_size(limits::STACK_BYTES);
    let spawned = thread.spawn(move || {
        if let Err(error) = serve(&worker, stream) {
            tracing::trace!(%error, "a connection for queries has ended");
        }
    });
    if let Err(error) = spawned {
        tracing::warn!(%error, "cannot serve a query of the cluster");
    }
}

/// Answers the requests of one connection.
///
/// The worker stops when its last strong reference is gone. So the connection holds none while it
/// waits, or while it streams rows or changes.
fn serve(weak_worker: &Weak<WorkerState>, stream: TcpStream) -> io::Result<()> {
    let mut connection = WorkerConnection::new(stream, POLL_INTERVAL, QUERY_TIMEOUT)?;
    let mut session_guard: Option<SessionGuard> = None;
    let is_running = || weak_worker.strong_count() > 0;
    loop {
        let timeout = if session_guard.is_some() { QUERY_TIMEOUT } else { IDLE_TIMEOUT };
        let deadline = Instant::now() + timeout;
        let request = connection.receive(&mut || is_running() && Instant::now() < deadline)?;
        let Some(worker) = weak_worker.upgrade() else { return Ok(()) };

        match request {
            WorkerRequest::Open { group, version, position, digest } => {
                let opened = worker.open(group, version, position, digest);
                session_guard = opened.as_ref().ok().map(|opened| SessionGuard {
                    sessions: worker.sessions.clone(),
                    session: opened.session,
                });
                connection.send(&opened)?;
            }
            WorkerRequest::Close => session_guard = None,
            WorkerRequest::Call { session, call } => {
                match worker.snapshot(session).and_then(|snapshot| snapshot.call(call)) {
                    Ok(reply) => connection.send_bytes(&reply)?,
                    Err(failure) => connection.send(&WorkerReply::<()>::Err(failure))?,
                }
            }
            WorkerRequest::Read { session, plan, partition, batch_rows, top } => {
                let snapshot = worker.snapshot(session);
                drop(worker);
                let notes = snapshot.and_then(|snapshot| {
                    snapshot.stream_partition(plan, partition, batch_rows, top, &mut connection)
                });
                connection.send(&notes.map(ScanMessage::End))?;
            }
            WorkerRequest::Tasks => return worker.serve_tasks(connection.into_stream()),
            WorkerRequest::Changes { group } => {
                let feed = worker.store(group).map(|store| store.subscribe());
                drop(worker);
                return match feed {
                    Ok(feed) => changes::send(&feed, &mut connection, &is_running),
                    Err(failure) => connection.send(&WorkerReply::<()>::Err(failure)),
                };
            }
        }
    }
}

impl WorkerState {
    /// The worker's store, if that belongs to `group`.
    fn store(&self, group: GroupId) -> WorkerReply<Arc<Store>> {
        let store =
            self.store.upgrade().ok_or_else(|| WorkerFailure::unavailable("it is stopping"))?;
        let shards = store.replicated_log().and_then(|log| log.shards());
        match shards.map(|shards| shards.own_group()) {
            Some(Some(own_group)) if own_group == group => Ok(store),
            // This recorder's version of the map has no group for it.
            Some(None) => Err(WorkerFailure::OtherMap),
            _ => Err(WorkerFailure::unavailable("it is not in that group")),
        }
    }

    fn sql(&self) -> WorkerReply<&SqlResources> {
        let sql = self.sql.get_or_init(|| {
            let memory = MemoryBudget::new(default_memory()).map_err(WorkerFailure::unavailable)?;
            let sessions =
                Sessions::new(memory.runtime.clone(), &[]).map_err(WorkerFailure::unavailable)?;
            let state = sessions.start(None).map_err(WorkerFailure::unavailable)?;
            Ok(SqlResources { memory, state: Arc::new(state) })
        });
        sql.as_ref().map_err(WorkerFailure::clone)
    }

    /// Opens a session under a `version` of the shard map, with the replicated log up to at least
    /// `position`. The reply describes the tables, unless the coordinator has their digest.
    fn open(
        &self,
        group: GroupId,
        version: u64,
        position: u64,
        known_digest: Option<u64>,
    ) -> WorkerReply<OpenedSnapshot> {
        let store = self.store(group)?;
        let state = self.sql()?.state.clone();
        let log = store.replicated_log().ok_or(WorkerFailure::OtherMap)?;
        let shards = log.shards().ok_or(WorkerFailure::OtherMap)?;
        log.catch_up();
        if !log.wait_for(position) {
            return Err(WorkerFailure::unavailable("it is behind its group"));
        }

        let mut catalog = self.catalog_at_version(&store, &*shards, group, version)?;
        let map = match shards.map().map_err(WorkerFailure::unavailable)? {
            Some(map) if map.version == version => map,
            _ => return Err(WorkerFailure::OtherMap),
        };
        // Rows that are being moved here stay hidden until this group owns them.
        catalog.copies = IncomingMove::of(map, group, state.clone());

        let description = catalog.describe();
        let mut hasher = DefaultHasher::new();
        hasher.write(&encode(&description).map_err(WorkerFailure::unavailable)?);
        let digest = hasher.finish();

        let session = self.next_session.fetch_add(1, Ordering::Relaxed);
        self.sessions.lock().insert(session, Arc::new(PinnedSnapshot::new(catalog, state)));
        let description = if known_digest == Some(digest) { None } else { Some(description) };
        Ok(OpenedSnapshot { session, position: log.applied_index(), digest, description })
    }

    /// Takes a snapshot while the store has exactly the rows of `group` under a version of the map.
    fn catalog_at_version(
        &self,
        store: &Store,
        shards: &dyn Shards,
        group: GroupId,
        version: u64,
    ) -> WorkerReply<Catalog> {
        // Topics are read from the files. These must have the samples that were moved here before
        // this version, so the version is checked before the sync too.
        let reads_files = store.has_topics();
        if reads_files {
            if !shards.at_version(group, version, &mut || {}) {
                return Err(WorkerFailure::OtherMap);
            }
            store.sync_for_readers().map_err(WorkerFailure::unavailable)?;
        }

        let mut catalog = Err(WorkerFailure::OtherMap);
        let is_at_version = shards.at_version(group, version, &mut || {
            catalog = self.current_catalog(store, reads_files);
        });
        if is_at_version { catalog } else { Err(WorkerFailure::OtherMap) }
    }

    fn current_catalog(&self, store: &Store, reads_files: bool) -> WorkerReply<Catalog> {
        if reads_files {
            let snapshot =
                self.pool.snapshot(&ReadScope::all()).map_err(WorkerFailure::unavailable)?;
            return Ok(Catalog::new(snapshot));
        }
        if store.has_topics() {
            // The first topic has only just arrived, so the files were not synced for it.
            return Err(WorkerFailure::OtherMap);
        }
        Ok(Catalog::of_row_tables(store.tables()))
    }

    fn snapshot(&self, session: u64) -> WorkerReply<Arc<PinnedSnapshot>> {
        let snapshot = self.sessions.lock().get(&session).cloned();
        snapshot.ok_or_else(|| WorkerFailure::unavailable(RELEASED))
    }

    /// Hands a connection over to the task server.
    fn serve_tasks(&self, stream: TcpStream) -> io::Result<()> {
        let Ok(sql) = self.sql() else { return Ok(()) };
        let mut task_server = self.task_server.lock();
        if task_server.is_none() {
            *task_server = Some(self.start_task_server(&sql.memory)?);
        }
        if let Some(server) = &*task_server {
            server.listener.receive(stream);
        }
        Ok(())
    }

    fn start_task_server(&self, memory: &MemoryBudget) -> io::Result<TaskServer> {
        let runtime = new_runtime(Cancellation::default()).map_err(io::Error::other)?;
        let sessions = self.sessions.clone();
        let find_scan = move |session, plan, times| {
            let snapshot = sessions.lock().get(&session).cloned();
            match snapshot {
                Some(snapshot) => snapshot.scan(plan, times),
                None => exec_err!("{RELEASED}"),
            }
        };
        let listener = listen_for_tasks(&runtime, memory.runtime.clone(), Arc::new(find_scan));
        Ok(TaskServer { runtime, listener })
    }
}
