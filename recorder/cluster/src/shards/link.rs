//! The client for all groups of a cluster: finds their leaders, and keeps the newest shard map that it has seen.

use std::collections::HashMap;
use std::io;
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use tidewire_store::StoreError;
use tidewire_store::replication::shards::{GroupId, Service, ShardMap};
use tokio::time::{Instant, sleep};

use crate::command::{Applied, CommandHeader};
use crate::rpc::{GroupRequest, GroupResponse, Handshaker, Peer, Request, Response, upgrade};
use crate::session::{InFlight, Session};
use crate::tasks::Tasks;

/// How long a request waits for a group to elect a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(30);
/// A recorder that has not responded for this long is probed.
const PROBE_INTERVAL: Duration = Duration::from_millis(1500);
/// How long a recorder that failed is tried last.
const SUSPECT_TIME: Duration = Duration::from_secs(10);

pub struct Link {
    pub handshaker: Arc<Handshaker>,
    pub session: Arc<Session>,
    pub tasks: Tasks,
    newest: RwLock<Option<Arc<ShardMap>>>,
    peers: Mutex<HashMap<String, Arc<Peer>>>,
    /// When each recorder failed last.
    suspects: Mutex<HashMap<String, Instant>>,
    groups: Mutex<HashMap<GroupId, GroupState>>,
}

#[derive(Clone, Debug, Default)]
struct GroupState {
    leader: Option<String>,
    /// The highest index of its log that this process has seen.
    position: u64,
    /// The last request found no leader in time. The next ones do not wait for one.
    is_down: bool,
}

/// Which recorder of a group responds to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    Any,
    Leader,
}

impl std::fmt::Debug for Link {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Link").finish_non_exhaustive()
    }
}

impl Link {
    pub fn new(handshaker: Arc<Handshaker>, tasks: Tasks) -> Arc<Self> {
        let (newest, peers, suspects, groups) = Default::default();
        Self { handshaker, session: Session::new(), tasks, newest, peers, suspects, groups }.into()
    }

    /// Starts a future from outside the runtime. The channel closes without a result if the runtime stops.
    pub fn start<F>(&self, work: F) -> Receiver<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let (reply, done) = sync_channel(1);
        self.tasks.spawn(async move { drop(reply.send(work.await)) });
        done
    }

    /// Blocks on a future, from outside the runtime; `None` if that stops meanwhile.
    pub fn blocking<F>(self: &Arc<Self>, work: impl FnOnce(Arc<Self>) -> F) -> Option<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.start(work(self.clone())).recv().ok()
    }

    pub fn map(&self) -> Option<Arc<ShardMap>> {
        self.newest.read().clone()
    }

    /// Notes a committed map, and returns the newest one.
    pub fn learn(&self, map: Arc<ShardMap>) -> Arc<ShardMap> {
        if let Some(known) = self.map().filter(|known| known.version >= map.version) {
            return known;
        }
        self.handshaker.is_sharded.store(true, Ordering::Release);
        let mut newest = self.newest.write();
        newest.take_if(|known| known.version < map.version);
        newest.get_or_insert(map).clone()
    }

    pub fn position(&self, group: GroupId, seen: u64) -> u64 {
        let mut groups = self.groups.lock();
        let position = &mut groups.entry(group).or_default().position;
        *position = seen.max(*position);
        *position
    }

    pub fn peer(&self, address: &str) -> Arc<Peer> {
        let new = || Arc::new(Peer::of_any_group(address.to_owned(), self.handshaker.clone()));
        self.peers.lock().entry(address.to_owned()).or_insert_with(new).clone()
    }

    /// The addresses of a group. This recorder comes first, and those that failed lately last. Recorders prefer different ones.
    pub fn nodes(&self, group: GroupId) -> Vec<String> {
        let nodes = self.map().and_then(|map| Some(map.group(group)?.nodes.clone()));
        let mut nodes = nodes.unwrap_or_default();
        let first = self.handshaker.node as usize % nodes.len().max(1);
        nodes.rotate_left(first);
        nodes.sort_by_cached_key(|node| (self.is_suspect(node), *node != self.handshaker.name));
        nodes
    }

    /// The recorder that last responded as a group's leader.
    pub fn leader(&self, group: GroupId) -> Option<String> {
        self.groups.lock().get(&group)?.leader.clone()
    }

    /// Whether all recorders of a group have failed lately.
    pub fn seems_down(&self, group: GroupId) -> bool {
        self.nodes(group).iter().all(|address| self.is_suspect(address))
    }

    fn is_suspect(&self, address: &str) -> bool {
        self.suspects.lock().get(address).is_some_and(|since| since.elapsed() < SUSPECT_TIME)
    }

    fn note<T>(&self, address: &str, result: io::Result<T>) -> io::Result<T> {
        match result {
            Ok(_) => self.suspects.lock().remove(address),
            Err(_) => self.suspects.lock().insert(address.to_owned(), Instant::now()),
        };
        result
    }

    pub async fn probe(&self, address: &str) -> bool {
        self.note(address, self.peer(address).probe(Request::Heartbeat).await).is_ok()
    }

    /// Blocks, from outside the runtime.
    pub fn connect(self: &Arc<Self>, address: &str, service: Service) -> io::Result<TcpStream> {
        let (own, address) = (self.clone(), address.to_owned());
        let connect =
            async move { own.note(&address, upgrade(&address, service, &own.handshaker).await) };
        self.start(connect).recv().unwrap_or_else(|_| Err(io::ErrorKind::NotConnected.into()))
    }

    pub fn unavailable(&self, group: GroupId, what: String) -> StoreError {
        let group = self.map().map_or_else(|| group.to_string(), |map| map.name(group));
        StoreError::GroupUnavailable { group, what }
    }

    /// One request to one recorder. It waits for as long as that responds to probes.
    pub async fn call(&self, address: &str, request: Request, body: Bytes) -> io::Result<Response> {
        let (peer, is_suspect) = (self.peer(address), self.is_suspect(address));
        let silence = async {
            if !is_suspect {
                sleep(PROBE_INTERVAL).await;
            }
            while self.probe(address).await {
                sleep(PROBE_INTERVAL).await;
            }
        };
        let response = tokio::select! {
            biased;
            response = peer.call(request, body) => response,
            () = silence => Err(io::ErrorKind::TimedOut.into()),
        };
        self.note(address, response)
    }

    /// Tries the recorders of a group until one does not fail.
    async fn send(
        &self,
        group: GroupId,
        target: Target,
        request: impl Fn() -> Request,
        body: &Bytes,
    ) -> Result<Response, StoreError> {
        let state = self.groups.lock().get(&group).cloned().unwrap_or_default();
        let until = Instant::now() + LEADER_TIMEOUT;
        loop {
            let mut nodes = self.nodes(group);
            if target == Target::Leader {
                nodes.sort_by_key(|it| Some(it) != state.leader.as_ref() || self.is_suspect(it));
            }
            let (mut reasons, mut responds) = (Vec::new(), false);
            for address in nodes {
                let reason = match self.call(&address, request(), body.clone()).await {
                    Ok(Response::Failed { what }) => {
                        responds = true;
                        what
                    }
                    Ok(response) => {
                        if target == Target::Leader {
                            let mut groups = self.groups.lock();
                            let state = groups.entry(group).or_default();
                            (state.leader, state.is_down) = (Some(address), false);
                        }
                        return Ok(response);
                    }
                    Err(error) if error.raw_os_error().is_some() => error.kind().to_string(),
                    Err(error) => error.to_string(),
                };
                reasons.push(format!("{address}: {reason}"));
            }
            let is_late = Instant::now() > until;
            if target == Target::Leader && responds && !state.is_down && !is_late {
                sleep(RETRY_INTERVAL).await;
                continue;
            }
            self.groups.lock().entry(group).or_default().is_down |= is_late;
            let what = match (reasons.join("; "), responds) {
                (reasons, _) if reasons.is_empty() => "it has no recorder: start its folder".into(),
                (reasons, true) if target == Target::Leader => format!("no quorum ({reasons})"),
                (reasons, _) => format!("no recorder of it responds ({reasons})"),
            };
            return Err(self.unavailable(group, what));
        }
    }

    pub async fn ask(
        &self,
        group: GroupId,
        target: Target,
        request: GroupRequest,
    ) -> Result<GroupResponse, StoreError> {
        self.ask_with(group, target, request, &Bytes::new()).await
    }

    pub async fn ask_with(
        &self,
        group: GroupId,
        target: Target,
        request: GroupRequest,
        body: &Bytes,
    ) -> Result<GroupResponse, StoreError> {
        let request = || Request::Group { group: Some(group), request: request.clone().into() };
        match self.send(group, target, request, body).await? {
            Response::Group(response) => Ok(*response),
            other => Err(self.unavailable(group, other.into_error().to_string())),
        }
    }

    pub async fn commit(&self, group: GroupId, command: &InFlight) -> Result<Applied, StoreError> {
        match self.send(group, Target::Leader, || Request::Propose, &command.bytes).await? {
            Response::Applied(done) => {
                if !done.stale {
                    self.position(group, done.index);
                }
                Ok(done)
            }
            other => Err(self.unavailable(group, other.into_error().to_string())),
        }
    }

    /// Brings this process and a group to the newer of their maps.
    pub async fn sync(&self, group: GroupId) -> Result<(), StoreError> {
        let Some(known) = self.map() else { return Ok(()) };
        match self.ask(group, Target::Any, GroupRequest::Map { version: known.version }).await? {
            GroupResponse::Map { applied, newer } => {
                let newest = newer.map_or(known, |map| self.learn(map.into()));
                if applied < newest.version && newest.group(group).is_some() {
                    let head = CommandHeader::of_map(&newest, group);
                    self.commit(group, &self.session.begin(head, Vec::new())).await?;
                }
                Ok(())
            }
            other => Err(self.unavailable(group, other.into_error())),
        }
    }

    /// Runs `work` for several groups at the same time. The results are in their order.
    pub async fn each<F>(
        self: &Arc<Self>,
        groups: impl IntoIterator<Item = GroupId>,
        work: impl Fn(Arc<Self>, GroupId) -> F,
    ) -> Vec<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let tasks: Vec<_> =
            groups.into_iter().map(|group| tokio::spawn(work(self.clone(), group))).collect();
        let mut results = Vec::new();
        for task in tasks {
            match task.await {
                Ok(result) => results.push(result),
                Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                // The runtime is stopping.
                Err(_) => std::future::pending().await,
            }
        }
        results
    }

    /// Returns once all groups of a map have it or a newer one.
    pub async fn sync_all(self: &Arc<Self>, map: &ShardMap) -> Result<(), StoreError> {
        let sync = |own: Arc<Self>, group| async move { own.sync(group).await };
        self.each(map.ids(), sync).await.into_iter().collect()
    }
}
