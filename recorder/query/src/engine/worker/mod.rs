//! Serves this group's share of the queries in a sharded cluster: the other end of `source::shards`.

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
use tidewire_store::replication::shards::{GroupId, Service};
use tidewire_text::duration::system_time_ns;
use tokio::runtime::Runtime;

use super::runtime::{new_runtime, shut_down};
use crate::distributed::{PeerListener, listen_for_tasks};
use crate::source::shards::protocol::{Failure, Opened, Reply, Request, Streamed};
use crate::source::shards::{Connection, encode};
use crate::source::{Catalog, Copies, ReadScope, ReaderPool};
use crate::sql::limits::{self, Cancellation};
use crate::sql::{MemoryBudget, Sessions, default_memory};
use snapshot::Pinned;

/// How often an idle connection checks whether the worker has stopped.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a query may pin a snapshot, or leave rows unread. It frees what a lost coordinator leaves behind.
const QUERY_TIMEOUT: Duration = Duration::from_secs(6 * 3600);

const RELEASED: &str = "it has released the query's snapshot";

/// Answers the queries and subscriptions of all recorders in a sharded cluster, this one included, until it is dropped.
pub struct ShardWorker(Arc<Worker>);

struct Worker {
    /// IMPORTANT: queries must not keep the store open.
    store: Weak<Store>,
    pool: Arc<ReaderPool>,
    sessions: Arc<Mutex<HashMap<u64, Arc<Pinned>>>>,
    /// It begins with the time, so that no session of an earlier process is mistaken for a new one.
    next_session: AtomicU64,
    /// These are started by the first request that needs them.
    sql: OnceLock<Reply<(MemoryBudget, Arc<SessionState>)>>,
    tasks: Mutex<Option<(Runtime, PeerListener)>>,
}

/// A snapshot that lasts as long as this value.
struct Held(Arc<Mutex<HashMap<u64, Arc<Pinned>>>>, u64);

impl ShardWorker {
    /// `None` if the store is in no cluster.
    pub fn start(store: &Arc<Store>) -> Option<Self> {
        let replicator = store.replicator()?;
        let (shards, pool) = (replicator.shards()?, ReaderPool::new(store.dir().to_owned()));
        pool.set_replicator(replicator);
        let worker = Arc::new(Worker {
            store: Arc::downgrade(store),
            pool: pool.into(),
            sessions: Arc::default(),
            next_session: AtomicU64::new(system_time_ns() as u64),
            sql: OnceLock::new(),
            tasks: Mutex::default(),
        });
        let weak = Arc::downgrade(&worker);
        let accept = move |stream| {
            let worker = weak.clone();
            let thread =
                thread::Builder::new().name("shard-query".into()).stack_size(limits::STACK_BYTES);
            let serve = move || {
                if let Err(error) = serve(&worker, stream) {
                    tracing::trace!(%error, "a connection for queries has ended");
                }
            };
            if let Err(error) = thread.spawn(serve) {
                tracing::warn!(%error, "cannot serve a query of the cluster");
            }
        };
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
        if let Some(Ok((memory, _))) = self.0.sql.get() {
            memory.remove_files();
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.tasks.get_mut().take().into_iter().for_each(|(runtime, _)| shut_down(runtime));
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let pinned = self.0.lock().remove(&self.1);
        drop(pinned);
    }
}

/// Answers the requests of one connection.
fn serve(weak: &Weak<Worker>, stream: TcpStream) -> io::Result<()> {
    let mut connection = Connection::new(stream, POLL_INTERVAL, QUERY_TIMEOUT)?;
    let mut held: Option<Held> = None;
    let is_running = || weak.strong_count() > 0;
    loop {
        let deadline = Instant::now() + if held.is_some() { QUERY_TIMEOUT } else { IDLE_TIMEOUT };
        let request = connection.receive(&mut || is_running() && Instant::now() < deadline)?;
        let Some(worker) = weak.upgrade() else { return Ok(()) };
        match request {
            Request::Open { group, version, position, digest } => {
                let opened = worker.open(group, version, position, digest);
                held = opened.as_ref().ok().map(|it| Held(worker.sessions.clone(), it.session));
                connection.send(&opened)?;
            }
            Request::Close => held = None,
            Request::Call { session, call } => {
                match worker.pinned(session).and_then(|it| it.call(call)) {
                    Ok(reply) => connection.send_bytes(&reply)?,
                    Err(failure) => connection.send(&Reply::<()>::Err(failure))?,
                }
            }
            Request::Read { session, plan, partition, batch_rows, top } => {
                let pinned = worker.pinned(session);
                drop(worker);
                let read = pinned
                    .and_then(|it| it.read((plan, partition), batch_rows, top, &mut connection));
                connection.send(&read.map(Streamed::End))?;
            }
            Request::Tasks => return worker.serve_tasks(connection.into_stream()),
            Request::Changes { group } => {
                let feed = worker.store(group).map(|store| store.subscribe());
                drop(worker);
                return match feed {
                    Ok(feed) => changes::send(&feed, &mut connection, &is_running),
                    Err(failure) => connection.send(&Reply::<()>::Err(failure)),
                };
            }
        }
    }
}

impl Worker {
    /// Its store, if that belongs to this group.
    fn store(&self, group: GroupId) -> Reply<Arc<Store>> {
        let store = self.store.upgrade().ok_or_else(|| Failure::unavailable("it is stopping"))?;
        match store.replicator().and_then(|it| it.shards()).map(|it| it.own_group()) {
            Some(Some(own)) if own == group => Ok(store),
            Some(None) => Err(Failure::OtherMap),
            _ => Err(Failure::unavailable("it is not in that group")),
        }
    }

    fn sql(&self) -> Reply<&(MemoryBudget, Arc<SessionState>)> {
        let sql = self.sql.get_or_init(|| {
            let memory = MemoryBudget::new(default_memory()).map_err(Failure::unavailable)?;
            let state = Sessions::new(memory.runtime.clone(), &[]).and_then(|it| it.start(None));
            Ok((memory, Arc::new(state.map_err(Failure::unavailable)?)))
        });
        sql.as_ref().map_err(Failure::clone)
    }

    fn open(
        &self,
        group: GroupId,
        version: u64,
        position: u64,
        known: Option<u64>,
    ) -> Reply<Opened> {
        let (store, state) = (self.store(group)?, self.sql()?.1.clone());
        let replicator = store.replicator().ok_or(Failure::OtherMap)?;
        let shards = replicator.shards().ok_or(Failure::OtherMap)?;
        replicator.catch_up();
        if !replicator.wait_for(position) {
            return Err(Failure::unavailable("it is behind its group"));
        }
        // Topics are read from the files. These must have the samples that were moved here before this version.
        let reads_files = store.has_topics();
        if reads_files {
            if !shards.at_version(group, version, &mut || {}) {
                return Err(Failure::OtherMap);
            }
            store.sync_for_readers().map_err(Failure::unavailable)?;
        }
        let mut taken = None;
        let is_current = shards.at_version(group, version, &mut || {
            taken = Some(match reads_files {
                true => self
                    .pool
                    .snapshot(&ReadScope::all())
                    .map(Catalog::new)
                    .map_err(Failure::unavailable),
                false if store.has_topics() => Err(Failure::OtherMap),
                false => Ok(Catalog::of_row_tables(store.tables())),
            });
        });
        let mut catalog = taken.filter(|_| is_current).ok_or(Failure::OtherMap)??;
        let map = shards.map().map_err(Failure::unavailable)?.filter(|map| map.version == version);
        catalog.copies = Copies::of(map.ok_or(Failure::OtherMap)?, group, state.clone());

        let (description, mut digest) = (catalog.describe(), DefaultHasher::new());
        digest.write(&encode(&description).map_err(Failure::unavailable)?);
        let (digest, session) =
            (digest.finish(), self.next_session.fetch_add(1, Ordering::Relaxed));
        self.sessions.lock().insert(session, Arc::new(Pinned::new(catalog, state)));
        let description = (known != Some(digest)).then_some(description);
        Ok(Opened { session, position: replicator.reached(), digest, description })
    }

    fn pinned(&self, session: u64) -> Reply<Arc<Pinned>> {
        let pinned = self.sessions.lock().get(&session).cloned();
        pinned.ok_or_else(|| Failure::unavailable(RELEASED))
    }

    fn serve_tasks(&self, stream: TcpStream) -> io::Result<()> {
        let Ok((memory, _)) = self.sql() else { return Ok(()) };
        let mut tasks = self.tasks.lock();
        if tasks.is_none() {
            let runtime = new_runtime(Cancellation::default()).map_err(io::Error::other)?;
            let sessions = self.sessions.clone();
            let find = move |session, plan, times| {
                let pinned = sessions.lock().get(&session).cloned();
                pinned.map_or_else(|| exec_err!("{RELEASED}"), |it| it.scan(plan, times))
            };
            let listener = listen_for_tasks(&runtime, memory.runtime.clone(), Arc::new(find));
            *tasks = Some((runtime, listener));
        }
        if let Some((_, listener)) = &*tasks {
            listener.receive(stream);
        }
        Ok(())
    }
}
