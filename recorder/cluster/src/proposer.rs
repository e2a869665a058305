//! The proposer forwards this recorder's writes to the leader. It also holds the state that the cluster's tasks share.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{fmt, fs, io};

use bytes::Bytes;
use openraft::{BasicNode, StoredMembership};
use parking_lot::{Mutex, RwLock};
use sha2::{Digest, Sha256};
use tidewire_idl::SampleInfo;
use tidewire_store::deletion::Deletion;
use tidewire_store::replication::{
    Captured, Change, ConnectionHandler, IdempotencyKey, Member, MembershipError, OnPeerDown,
    Placement, PlacementChange, Replicator, WriteOutcome,
};
use tidewire_store::store::now_ns;
use tidewire_store::volumes::RemoteFiles;
use tidewire_store::{Store, StoreError};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::batcher::Batcher;
use crate::command::{Applied, Command, CommandHeader};
use crate::file_shipping::FileShipping;
use crate::raft::repair::Repair;
use crate::raft::state_machine::Shared;
use crate::raft::writers::SeenWriters;
use crate::raft::{ELECTION_TIMEOUT_MS, Raft};
use crate::rpc::{Handshaker, NodeStatus, Peer, Request, Response, upgrade};
use crate::snapshot::DIR;
use crate::volumes::fetch::RemoteCache;
use crate::volumes::{PlacementCommand, SharedPlacement};

/// How long a write waits for a quorum.
pub const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a committed write waits until it is applied here too.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// A leader without a quorum's acknowledgement for this long counts as partitioned.
const QUORUM_TIMEOUT_MS: u64 = 2 * ELECTION_TIMEOUT_MS.1;

/// The file with this recorder's id on the bus, while it has one.
const BUS_ID_FILE: &str = "called";

const NO_QUORUM: &str = "no quorum: too few recorders of the cluster are reachable";

const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Sends commands to the leader, and retries until they are committed. Each is applied once.
pub struct Proposer {
    pub node_id: u64,
    pub raft: Raft,
    pub batcher: Batcher,
    pub handshaker: Arc<Handshaker>,
    pub applied_index: watch::Receiver<u64>,
    /// Which samples of the bus have come through the log.
    pub writers: Arc<RwLock<SeenWriters>>,
    /// Which recorders store old data.
    pub volumes: Arc<SharedPlacement>,
    pub remote: RemoteCache,
    pub shipping: FileShipping,
    /// IMPORTANT: weak, so that running queries do not keep it open.
    pub store: Weak<Store>,
    pub dir: PathBuf,
    pub handle: Handle,
    /// Takes connections that were upgraded to another protocol.
    pub on_upgrade: Mutex<Option<ConnectionHandler>>,
    /// This recorder's id on the bus, and the callback for dead peers.
    pub bus_id: Mutex<Option<(String, OnPeerDown)>>,
    /// The ids of the peers that it has lately declared dead.
    pub dead_peers: Mutex<VecDeque<String>>,
    /// A peer has declared this recorder dead.
    pub is_declared_dead: AtomicBool,
    /// A snapshot is staged: this recorder has to restart.
    pub is_replaced: AtomicBool,
    /// Why it cannot join or catch up, if so.
    pub refused: Mutex<Option<String>>,
    /// The error for which it should stop, if any.
    pub fatal: Mutex<Option<String>>,
    /// The repair of its log, while one is in progress.
    pub repair: Mutex<Option<Repair>>,
    /// Gossiped states that it has not pulled since its start.
    pub unsynced: AtomicUsize,
    sender: u64,
    numbers: Mutex<Numbers>,
    peers: Mutex<HashMap<String, Arc<Peer>>>,
}

#[derive(Debug, Default)]
struct Numbers {
    last: u64,
    /// The numbers of commands in flight.
    open: BTreeSet<u64>,
}

impl fmt::Debug for Proposer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proposer {{ node_id: {} }}", self.node_id)
    }
}

/// Marks a command as in flight until it is dropped.
struct InFlight<'a>(&'a Proposer, u64);

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.numbers.lock().open.remove(&self.1);
    }
}

impl Proposer {
    pub fn new(
        raft: Raft,
        handshaker: Arc<Handshaker>,
        shared: Shared,
        store: &Arc<Store>,
    ) -> Arc<Self> {
        let (applied_index, writers, volumes, seq_index) = shared;
        Arc::new(Self {
            node_id: handshaker.node,
            batcher: Batcher::open(raft.clone()),
            raft,
            handshaker,
            applied_index,
            writers,
            volumes,
            remote: RemoteCache::default(),
            shipping: FileShipping::new(seq_index),
            store: Arc::downgrade(store),
            dir: store.dir().join(DIR),
            handle: Handle::current(),
            on_upgrade: Mutex::default(),
            bus_id: Mutex::default(),
            dead_peers: Mutex::default(),
            is_declared_dead: AtomicBool::default(),
            is_replaced: AtomicBool::default(),
            refused: Mutex::default(),
            fatal: Mutex::default(),
            repair: Mutex::default(),
            unsynced: AtomicUsize::default(),
            sender: rand::random::<u64>() >> 11,
            numbers: Mutex::default(),
            peers: Mutex::default(),
        })
    }

    /// The RPC client for an address.
    pub fn peer(&self, address: &str) -> Arc<Peer> {
        let mut peers = self.peers.lock();
        let new = || Arc::new(Peer::new(address.to_owned(), None, self.handshaker.clone()));
        peers.entry(address.to_owned()).or_insert_with(new).clone()
    }

    /// The addresses and RPC clients of all other members.
    pub fn others(&self) -> Vec<(String, Arc<Peer>)> {
        let known = self.membership();
        let others = known.nodes().filter(|(id, _)| **id != self.node_id);
        others.map(|(_, node)| (node.addr.clone(), self.peer(&node.addr))).collect()
    }

    pub fn membership(&self) -> Arc<StoredMembership<u64, BasicNode>> {
        self.raft.server_metrics().borrow().membership_config.clone()
    }

    pub fn is_leader(&self) -> bool {
        self.leader().is_some_and(|(leader, _)| leader == self.node_id)
    }

    pub fn is_replica(&self, volume: u64) -> bool {
        self.volumes.placement.read().keeps(volume, self.node_id)
    }

    /// Waits until the log is applied up to `index`, and returns the applied index. `None` after `max_wait`.
    pub async fn wait_applied(&self, index: u64, max_wait: Duration) -> Option<u64> {
        let mut now = self.applied_index.clone();
        timeout(max_wait, now.wait_for(|now| *now >= index)).await.ok()?.ok().map(|now| *now)
    }

    /// The leader's node id and address.
    pub fn leader(&self) -> Option<(u64, String)> {
        let known = self.raft.server_metrics().borrow().clone();
        let leader = known.current_leader?;
        let node = known.membership_config.membership().get_node(&leader)?;
        Some((leader, node.addr.clone()))
    }

    /// Why nothing can be written now, if so.
    pub fn trouble(&self) -> Option<String> {
        let known = self.raft.metrics().borrow().clone();
        let members = known.membership_config.membership();
        let why = || self.refused.lock().as_ref().map_or(String::new(), |why| format!(" ({why})"));
        if let Err(error) = &known.running_state {
            return Some(format!("this recorder has stopped replicating: {error}"));
        }
        if !members.voter_ids().any(|voter| voter == self.node_id) {
            return Some(format!("this recorder is joining its cluster{}", why()));
        }
        // A partitioned leader does not learn that it was deposed.
        let silent = known.millis_since_quorum_ack.is_some_and(|silent| silent > QUORUM_TIMEOUT_MS);
        if known.current_leader.is_none() || silent && members.voter_ids().nth(1).is_some() {
            return Some(format!("{NO_QUORUM}{}", why()));
        }
        let is_synced = self.unsynced.load(Ordering::Acquire) == 0;
        (!is_synced)
            .then(|| "this recorder is waiting for the cluster's tokens and settings".to_owned())
    }

    pub async fn leader_last_index(&self) -> Option<u64> {
        let (leader, address) = self.leader()?;
        if leader == self.node_id {
            return self.raft.metrics().borrow().last_log_index;
        }
        self.peer(&address).status().await.map(|status| status.last)
    }

    async fn attempt(&self, command: &Bytes) -> Option<Applied> {
        let (leader, address) = self.leader()?;
        if leader == self.node_id {
            return self.batcher.submit(command.clone()).await;
        }
        match self.peer(&address).call(Request::Propose, command.clone()).await {
            Ok(Response::Applied(done)) => Some(done),
            _ => None,
        }
    }

    async fn commit(&self, command: Bytes) -> Option<Applied> {
        let until = Instant::now() + PROPOSAL_TIMEOUT;
        let mut known = self.raft.server_metrics();
        while Instant::now() < until {
            let leader = known.borrow_and_update().current_leader;
            let done = tokio::select! {
                done = self.attempt(&command) => done,
                // The leader may have died without closing the connection.
                _ = known.wait_for(|now| now.current_leader != leader) => None,
                () = sleep_until(until) => None,
            };
            if let Some(done) = done {
                self.wait_applied(done.index, APPLY_TIMEOUT).await;
                return Some(done);
            }
            sleep(RETRY_INTERVAL).await;
        }
        None
    }

    /// Whether this recorder's join was refused, so that no leader accepts its commands.
    fn is_outside(&self) -> bool {
        self.membership().nodes().next().is_none() && self.refused.lock().is_some()
    }

    /// Blocks until the command is committed. `None` without a quorum.
    fn propose(self: &Arc<Self>, rows: Vec<u8>, mut head: CommandHeader) -> Option<Applied> {
        if self.is_outside() {
            return None;
        }
        let open = {
            let mut numbers = self.numbers.lock();
            numbers.last += 1;
            let number = numbers.last;
            numbers.open.insert(number);
            head.settled = numbers.open.first().copied().unwrap_or(number);
            (head.sender, head.number, head.time) = (self.sender, number, now_ns());
            InFlight(self, number)
        };
        let command = Command { head, rows: rows.into() }.encode();
        let done = self.wait(|own| async move { own.commit(command).await }).flatten();
        drop(open);
        done
    }

    /// Blocks on a future, from outside the runtime; `None` if the cluster stops meanwhile.
    pub fn wait<F>(self: &Arc<Self>, work: impl FnOnce(Arc<Self>) -> F) -> Option<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let (work, (reply, done)) = (work(self.clone()), sync_channel(1));
        self.handle.spawn(async move { drop(reply.send(work.await)) });
        done.recv().ok()
    }

    /// Polls the status of all members, including this one.
    pub async fn members(&self) -> Vec<Member> {
        self.members_with_damage().await.into_iter().map(|(member, _)| member).collect()
    }

    /// [`Self::members`], each with the number of its damaged files.
    pub async fn members_with_damage(&self) -> Vec<(Member, u64)> {
        let known = self.raft.metrics().borrow().clone();
        let members = known.membership_config.membership();
        if members.nodes().next().is_none() {
            let (address, http) = (self.handshaker.name.clone(), self.handshaker.http.clone());
            let own = Member { address, http, here: true, answers: true, ..Member::default() };
            return vec![(own, 0)];
        }
        let leaving = self.volumes.placement.read().leaving.clone();
        let poll = |peer: Arc<Peer>| tokio::spawn(async move { peer.status().await });
        let polls: Vec<_> = members.nodes().map(|(_, node)| poll(self.peer(&node.addr))).collect();
        let mut statuses = Vec::new();
        for poll in polls {
            statuses.push(poll.await.ok().flatten());
        }
        let applied = statuses.iter().flatten().map(|status| status.applied).max();
        let last = applied.max(known.last_log_index).unwrap_or(0);
        let member = |((id, node), status): ((&u64, &BasicNode), Option<NodeStatus>)| {
            let (here, leads) = (*id == self.node_id, Some(*id) == known.current_leader);
            let (votes, leaves) = (members.voter_ids().any(|it| it == *id), leaving.contains(id));
            let address = node.addr.clone();
            let member = Member { address, here, leads, votes, leaves, ..Member::default() };
            let Some(status) = status else { return (member, 0) };
            let NodeStatus { full, http, bytes_on_disk, volumes, moving, .. } = status;
            let member =
                Member { answers: true, full, http, bytes_on_disk, volumes, moving, ..member };
            (
                Member { free_bytes: status.free, behind: last - status.applied, ..member },
                status.damaged,
            )
        };
        members.nodes().zip(statuses).map(member).collect()
    }

    /// Proposes a change of placement; `false` without a quorum.
    pub fn propose_placement(self: &Arc<Self>, command: PlacementCommand) -> bool {
        let head = CommandHeader { placement_command: Some(command), ..Default::default() };
        self.propose(Vec::new(), head).is_some()
    }

    async fn remove(&self, address: String) -> Result<(), MembershipError> {
        let members = self.members().await;
        let Some(member) = members.iter().find(|member| member.address == address) else {
            let known: Vec<&str> = members.iter().map(|member| member.address.as_str()).collect();
            return Err(MembershipError::Unknown { address, known: known.join(", ") });
        };
        if member.answers {
            return Err(MembershipError::Runs(address));
        }
        // IMPORTANT: a membership change takes effect before it is committed, so it must not be proposed without a quorum.
        let voters = || members.iter().filter(|it| it.votes);
        let (here, all) = (voters().filter(|it| it.answers).count(), voters().count());
        if 2 * here <= all {
            return Err(MembershipError::Alone(format!("{here} of {all}")));
        }
        let own = members.iter().find(|member| member.here);
        let own =
            own.ok_or_else(|| MembershipError::Alone("this recorder has not joined yet".into()))?;
        // This recorder's RPC handler forwards it to the leader.
        match self.peer(&own.address).request(Request::Leave { address }).await {
            Ok(Response::Left) => Ok(()),
            other => Err(MembershipError::Alone(Response::error_text(other))),
        }
    }
}

/// The store's replicator.
#[derive(Debug)]
pub struct RaftReplicator(pub Arc<Proposer>);

impl RaftReplicator {
    fn propose(&self, rows: Vec<u8>, head: CommandHeader) -> Result<Applied, StoreError> {
        let what = || self.trouble().unwrap_or_else(|| NO_QUORUM.into());
        self.0.propose(rows, head).ok_or_else(|| StoreError::Alone { what: what() })
    }
}

impl Replicator for RaftReplicator {
    fn rows(
        &self,
        batch: Vec<u8>,
        key: Option<IdempotencyKey>,
    ) -> Result<WriteOutcome, StoreError> {
        Ok(self.propose(batch, CommandHeader { key, ..Default::default() })?.outcome)
    }

    fn change(&self, change: Change) -> Result<(), StoreError> {
        let head = CommandHeader { change: Some(change), ..Default::default() };
        self.propose(Vec::new(), head).map(drop)
    }

    fn delete(&self, deletion: Deletion, resolved: Vec<Change>) -> Result<(), StoreError> {
        self.propose(Vec::new(), CommandHeader { deletion: Some(deletion), ..Default::default() })?;
        let repeat = |it| CommandHeader { change: Some(it), repeats: true, ..Default::default() };
        resolved.into_iter().try_for_each(|it| self.propose(Vec::new(), repeat(it)).map(drop))
    }

    fn rollups(&self, batch: Vec<u8>, basis: u64) -> Result<Option<u64>, StoreError> {
        let done =
            self.propose(batch, CommandHeader { basis: Some(basis), ..Default::default() })?;
        Ok((done.outcome == WriteOutcome::Written).then_some(done.index))
    }

    fn captured(&self, captured: Captured) -> Result<u64, StoreError> {
        let (payload, samples, from) = match captured {
            Captured::Samples(samples) => (samples, true, Vec::new()),
            Captured::Rows { batch, from } => (batch, false, from),
        };
        Ok(self.propose(payload, CommandHeader { samples, from, ..Default::default() })?.known)
    }

    fn known(&self, samples: &mut dyn Iterator<Item = &SampleInfo>) -> usize {
        self.0.writers.read().known(samples)
    }

    fn rank(&self, topic: &str) -> usize {
        let known = self.0.membership();
        let weight = |node: u64| {
            let mut hash = Sha256::new_with_prefix(node.to_le_bytes());
            hash.update(topic);
            hash.finalize()
        };
        let own = weight(self.0.node_id);
        let is_in = known.voter_ids().any(|node| node == self.0.node_id);
        let others = known.voter_ids().filter(|node| *node != self.0.node_id);
        // A learner ranks last.
        others.filter(|node| !is_in || weight(*node) > own).count().max(usize::from(!is_in))
    }

    fn is_over(&self) -> bool {
        self.0.raft.metrics().borrow().running_state.is_err()
    }

    fn trouble(&self) -> Option<String> {
        self.0.trouble()
    }

    fn introduce(&self, own: Option<(String, OnPeerDown)>) {
        let file = self.0.dir.join(BUS_ID_FILE);
        let written = match &own {
            Some((bus_id, on_peer_down)) => {
                // The previous run was killed, maybe before the peers knew its id.
                if let Ok(before) = fs::read_to_string(&file) {
                    on_peer_down(&before);
                }
                fs::write(&file, bus_id)
            }
            None => fs::remove_file(&file),
        };
        if let Err(error) = written {
            tracing::debug!(%error, "{}", file.display());
        }
        *self.0.bus_id.lock() = own;
    }

    fn reached(&self) -> u64 {
        *self.0.applied_index.borrow()
    }

    fn wait_for(&self, index: u64) -> bool {
        let wait = |own: Arc<Proposer>| async move { own.wait_applied(index, APPLY_TIMEOUT).await };
        Replicator::reached(self) >= index || self.0.wait(wait).flatten().is_some()
    }

    fn catch_up(&self) {
        if let Some(Some(last)) = self.0.wait(|own| async move { own.leader_last_index().await }) {
            self.wait_for(last);
        }
    }

    fn visit(&self, address: &str) -> io::Result<TcpStream> {
        let address = address.to_owned();
        let connected = self.0.wait(|own| async move { upgrade(&address, &own.handshaker).await });
        connected.unwrap_or_else(|| Err(io::ErrorKind::NotConnected.into()))
    }

    fn welcome(&self, host: ConnectionHandler) {
        *self.0.on_upgrade.lock() = Some(host);
    }

    fn borrow(&self, volume: u64) -> Result<RemoteFiles, String> {
        self.0.remote_files(volume)
    }

    fn lost(&self) -> u64 {
        self.0.remote.lost.load(Ordering::Acquire)
    }

    fn shares(&self) -> Placement {
        self.0.shares()
    }

    fn arrange(&self, change: PlacementChange) -> Result<(), MembershipError> {
        self.0.arrange(change)
    }

    fn members(&self) -> Vec<Member> {
        self.0.wait(|own| async move { own.members().await }).unwrap_or_default()
    }

    fn members_with_damage(&self) -> Vec<(Member, u64)> {
        self.0.wait(|own| async move { own.members_with_damage().await }).unwrap_or_default()
    }

    fn remove(&self, address: &str) -> Result<(), MembershipError> {
        let address = address.to_owned();
        let removed = self.0.wait(|own| async move { own.remove(address).await });
        removed.unwrap_or_else(|| Err(MembershipError::Alone("this recorder is stopping".into())))
    }
}

/// The replicator after the cluster has stopped. It refuses writes, which would not be replicated.
#[derive(Debug)]
pub struct Stopped;

impl Replicator for Stopped {
    fn rows(&self, _: Vec<u8>, _: Option<IdempotencyKey>) -> Result<WriteOutcome, StoreError> {
        Err(StoreError::Closed)
    }

    fn change(&self, _: Change) -> Result<(), StoreError> {
        Err(StoreError::Closed)
    }
}
