//! The client for all groups of a cluster: finds their leaders, and keeps the newest shard map that
//! it has seen.
//!
//! The map has the addresses of each group, but not its leader. So a request tries the recorders in
//! turn, and the one that accepts it is remembered. A recorder that has failed lately is a
//! *suspect*, and is tried last.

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
use crate::session::{ClientSession, InFlight};
use crate::tasks::Tasks;

/// How long a request waits for a group to elect a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(30);

/// A recorder that has not responded for this long is probed.
const PROBE_INTERVAL: Duration = Duration::from_millis(1500);

/// How long a recorder that failed is tried last.
const SUSPECT_TIME: Duration = Duration::from_secs(10);

/// The connections of one process to the recorders of all groups.
pub struct GroupLink {
    pub handshaker: Arc<Handshaker>,
    /// It numbers the commands of this process.
    pub session: Arc<ClientSession>,
    pub tasks: Tasks,
    newest_map: RwLock<Option<Arc<ShardMap>>>,
    peers: Mutex<HashMap<String, Arc<Peer>>>,
    /// When each recorder failed last.
    suspects: Mutex<HashMap<String, Instant>>,
    groups: Mutex<HashMap<GroupId, GroupState>>,
}

#[derive(Clone, Debug, Default)]
struct GroupState {
    /// The recorder that last responded as the group's leader.
    leader: Option<String>,
    /// The highest index of its log that this process has seen.
    position: u64,
    /// The last request found no leader in time. The next ones do not wait for one.
    is_down: bool,
}

/// Why each recorder of a group has failed a request.
#[derive(Default)]
struct FailedAttempts {
    reasons: Vec<String>,
    /// Some recorder is running, and has declined the request.
    has_response: bool,
    /// Some recorder runs a release without this request, which no election changes.
    is_unknown: bool,
}

impl FailedAttempts {
    fn describe(&self, target: Recipient) -> String {
        let reasons = self.reasons.join("; ");
        if reasons.is_empty() {
            "it has no recorder: start its folder".into()
        } else if self.has_response && target == Recipient::Leader {
            format!("no quorum ({reasons})")
        } else {
            format!("no recorder of it responds ({reasons})")
        }
    }
}

/// Which recorder of a group responds to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recipient {
    Any,
    Leader,
}

impl std::fmt::Debug for GroupLink {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Link").finish_non_exhaustive()
    }
}

impl GroupLink {
    pub fn new(handshaker: Arc<Handshaker>, tasks: Tasks) -> Arc<Self> {
        Arc::new(Self {
            handshaker,
            session: ClientSession::new(),
            tasks,
            newest_map: RwLock::default(),
            peers: Mutex::default(),
            suspects: Mutex::default(),
            groups: Mutex::default(),
        })
    }

    /// Starts a future from outside the runtime. The channel closes without a result if the runtime
    /// stops.
    pub fn start<F>(&self, work: F) -> Receiver<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let (reply, result) = sync_channel(1);
        self.tasks.spawn(async move {
            let _ = reply.send(work.await);
        });
        result
    }

    /// Blocks on a future, from outside the runtime; `None` if that stops meanwhile.
    pub fn block_on<F>(self: &Arc<Self>, work: impl FnOnce(Arc<Self>) -> F) -> Option<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.start(work(self.clone())).recv().ok()
    }

    /// Returns the newest shard map that this process has seen.
    pub fn map(&self) -> Option<Arc<ShardMap>> {
        self.newest_map.read().clone()
    }

    /// Notes a committed map, and returns the newest one.
    pub fn learn_map(&self, map: Arc<ShardMap>) -> Arc<ShardMap> {
        if let Some(known) = self.map().filter(|known| known.version >= map.version) {
            return known;
        }
        self.handshaker.is_sharded.store(true, Ordering::Release);

        let mut newest = self.newest_map.write();
        match &*newest {
            // Another thread has been faster.
            Some(known) if known.version >= map.version => known.clone(),
            _ => newest.insert(map).clone(),
        }
    }

    /// Notes an index of a group's log, and returns the highest that this process has seen.
    pub fn advance_position(&self, group: GroupId, seen: u64) -> u64 {
        let mut groups = self.groups.lock();
        let position = &mut groups.entry(group).or_default().position;
        *position = seen.max(*position);
        *position
    }

    /// Returns the RPC client for a recorder of any group.
    pub fn peer(&self, address: &str) -> Arc<Peer> {
        let new = || Arc::new(Peer::of_any_group(address.to_owned(), self.handshaker.clone()));
        self.peers.lock().entry(address.to_owned()).or_insert_with(new).clone()
    }

    /// Returns the addresses of a group in the order in which to try them: this recorder first, and
    /// suspects last.
    pub fn nodes(&self, group: GroupId) -> Vec<String> {
        let nodes = self.map().and_then(|map| Some(map.group(group)?.nodes.clone()));
        let mut nodes = nodes.unwrap_or_default();
        // Each recorder begins at another address, which spreads the load. The sort is stable.
        let first = self.handshaker.node as usize % nodes.len().max(1);
        nodes.rotate_left(first);
        nodes.sort_by_cached_key(|node| (self.is_suspect(node), *node != self.handshaker.address));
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

    /// Makes a recorder a suspect or clears it, and passes the result on.
    fn note_outcome<T>(&self, address: &str, result: io::Result<T>) -> io::Result<T> {
        match result {
            Ok(_) => self.suspects.lock().remove(address),
            Err(_) => self.suspects.lock().insert(address.to_owned(), Instant::now()),
        };
        result
    }

    /// Whether a recorder responds now.
    pub async fn probe(&self, address: &str) -> bool {
        self.note_outcome(address, self.peer(address).probe(Request::Heartbeat).await).is_ok()
    }

    /// Opens a connection for another protocol. It blocks, so call it from outside the runtime.
    pub fn connect(self: &Arc<Self>, address: &str, service: Service) -> io::Result<TcpStream> {
        let address = address.to_owned();
        let connected = self.block_on(|link| async move {
            link.note_outcome(&address, upgrade(&address, service, &link.handshaker).await)
        });
        connected.unwrap_or_else(|| Err(io::ErrorKind::NotConnected.into()))
    }

    /// Returns the error for a group that cannot serve a request, with the group's name.
    pub fn unavailable(&self, group: GroupId, what: String) -> StoreError {
        let group = self.map().map_or_else(|| group.to_string(), |map| map.name(group));
        StoreError::GroupUnavailable { group, what }
    }

    /// Sends one request to one recorder. It gives up early if that stops responding to probes.
    pub async fn call(&self, address: &str, request: Request, body: Bytes) -> io::Result<Response> {
        let peer = self.peer(address);
        let is_suspect = self.is_suspect(address);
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
        self.note_outcome(address, response)
    }

    /// Tries the recorders of a group until one does not fail. A request for the leader also waits
    /// for an election.
    async fn send(
        &self,
        group: GroupId,
        target: Recipient,
        request: impl Fn() -> Request,
        body: &Bytes,
    ) -> Result<Response, StoreError> {
        let state = self.groups.lock().get(&group).cloned().unwrap_or_default();
        let deadline = Instant::now() + LEADER_TIMEOUT;
        loop {
            let mut nodes = self.nodes(group);
            if target == Recipient::Leader {
                // The last known leader comes first, unless it is a suspect.
                nodes.sort_by_key(|node| {
                    Some(node) != state.leader.as_ref() || self.is_suspect(node)
                });
            }
            let failures = match self.try_each(nodes, &request, body).await {
                Ok((address, response)) => {
                    if target == Recipient::Leader {
                        self.note_leader(group, address);
                    }
                    return Ok(response);
                }
                Err(failures) => failures,
            };

            let is_late = Instant::now() > deadline;
            let may_be_electing =
                target == Recipient::Leader && failures.has_response && !state.is_down;
            if is_late || !may_be_electing || failures.is_unknown {
                self.groups.lock().entry(group).or_default().is_down |= is_late;
                return Err(self.unavailable(group, failures.describe(target)));
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns the first of some addresses that accepts a request, and its response.
    async fn try_each(
        &self,
        addresses: Vec<String>,
        request: impl Fn() -> Request,
        body: &Bytes,
    ) -> Result<(String, Response), FailedAttempts> {
        let mut failures = FailedAttempts::default();
        for address in addresses {
            let reason = match self.call(&address, request(), body.clone()).await {
                Ok(failed @ Response::Failed { .. }) => {
                    failures.has_response = true;
                    failures.is_unknown |= failed.is_unknown_request();
                    failed.into_error().to_string()
                }
                Ok(response) => return Ok((address, response)),
                // The kind alone reads better than the system's text with its error number.
                Err(error) if error.raw_os_error().is_some() => error.kind().to_string(),
                Err(error) => error.to_string(),
            };
            failures.reasons.push(format!("{address}: {reason}"));
        }
        Err(failures)
    }

    fn note_leader(&self, group: GroupId, address: String) {
        let mut groups = self.groups.lock();
        let state = groups.entry(group).or_default();
        state.leader = Some(address);
        state.is_down = false;
    }

    /// Sends a request to a group.
    pub async fn ask(
        &self,
        group: GroupId,
        target: Recipient,
        request: GroupRequest,
    ) -> Result<GroupResponse, StoreError> {
        self.ask_with(group, target, request, &Bytes::new()).await
    }

    /// Sends a request with a payload to a group.
    pub async fn ask_with(
        &self,
        group: GroupId,
        target: Recipient,
        request: GroupRequest,
        body: &Bytes,
    ) -> Result<GroupResponse, StoreError> {
        let request = || Request::Group { group: Some(group), request: request.clone().into() };
        match self.send(group, target, request, body).await? {
            Response::Group(response) => Ok(*response),
            other => Err(self.unavailable(group, other.into_error().to_string())),
        }
    }

    /// Commits a command in a group's log.
    pub async fn commit(&self, group: GroupId, command: &InFlight) -> Result<Applied, StoreError> {
        match self.send(group, Recipient::Leader, || Request::Propose, &command.bytes).await? {
            Response::Applied(applied) => {
                if !applied.stale {
                    self.advance_position(group, applied.index);
                }
                Ok(applied)
            }
            other => Err(self.unavailable(group, other.into_error().to_string())),
        }
    }

    /// Brings this process and a group to the newer of their maps.
    pub async fn sync(&self, group: GroupId) -> Result<(), StoreError> {
        let Some(known) = self.map() else { return Ok(()) };
        match self.ask(group, Recipient::Any, GroupRequest::Map { version: known.version }).await? {
            GroupResponse::Map { applied, newer, .. } => {
                let newest = match newer {
                    Some(map) => self.learn_map(map.into()),
                    None => known,
                };
                if applied < newest.version && newest.group(group).is_some() {
                    let header = CommandHeader::of_map(&newest, group);
                    self.commit(group, &self.session.begin(header, Vec::new())).await?;
                }
                Ok(())
            }
            other => Err(self.unavailable(group, other.into_error())),
        }
    }

    /// Runs `work` for several groups at the same time. The results are in their order.
    pub async fn in_parallel<F>(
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
        self.sync_groups(map.ids()).await
    }

    /// Runs [`Self::sync`] for several groups at the same time, and returns the first error.
    pub async fn sync_groups(self: &Arc<Self>, groups: Vec<GroupId>) -> Result<(), StoreError> {
        let sync = |link: Arc<Self>, group| async move { link.sync(group).await };
        self.in_parallel(groups, sync).await.into_iter().collect()
    }
}
