//! The proposer forwards this recorder's writes to the leader. It also holds the state that the cluster's tasks share.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use openraft::{BasicNode, StoredMembership};
use parking_lot::{Mutex, RwLock};
use tidewire_store::replication::shards::{GroupId, Service, ShardMap};
use tidewire_store::replication::{
    ClusterCondition, ConnectionHandler, Member, MembershipError, OnPeerDown,
};
use tidewire_store::{Store, StoreError};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::batcher::Batcher;
use crate::checksums::{Replica, Requests};
use crate::command::{Applied, CommandHeader};
use crate::file_shipping::FileShipping;
use crate::raft::repair::Repair;
use crate::raft::share::OwnShare;
use crate::raft::state_machine::Shared;
use crate::raft::unapplied::Unapplied;
use crate::raft::writers::SeenWriters;
use crate::raft::{ELECTION_TIMEOUT_MS, Raft};
use crate::rpc::{Handshaker, NodeStatus, Peer, Request, Response};
use crate::session::InFlight;
use crate::shards::{GroupTasks, Link};
use crate::snapshot::DIR;
use crate::volumes::fetch::RemoteCache;
use crate::volumes::{PlacementCommand, SharedPlacement};
use crate::watch::MemberHealth;

/// How long a write waits for a quorum.
pub const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a committed write waits until it is applied here too.
pub const APPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// A leader without a quorum's acknowledgement for this long counts as partitioned.
const QUORUM_TIMEOUT_MS: u64 = 2 * ELECTION_TIMEOUT_MS.1;

const NO_QUORUM: &str = "no quorum: too few recorders of the cluster are reachable";

const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Sends commands to the leader, and retries until they are committed. Each is applied once.
pub struct Proposer {
    pub node_id: u64,
    pub raft: Raft,
    pub batcher: Batcher,
    pub handshaker: Arc<Handshaker>,
    pub applied_index: watch::Receiver<u64>,
    /// The last entry that this recorder has acknowledged to a client. It is ahead of `applied_index` while the recorder lags.
    pub acknowledged_index: AtomicU64,
    /// Which samples of the bus have come through the log.
    pub writers: Arc<RwLock<SeenWriters>>,
    /// Which recorders store old data.
    pub volumes: Arc<SharedPlacement>,
    pub remote: RemoteCache,
    pub shipping: FileShipping,
    /// IMPORTANT: weak, so that running queries do not keep it open.
    pub store: Weak<Store>,
    pub dir: PathBuf,
    /// Takes connections that were upgraded to another protocol.
    pub on_upgrade: Mutex<HashMap<Service, ConnectionHandler>>,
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
    /// What it has last seen of the other recorders.
    pub condition: Mutex<ClusterCondition>,
    pub share: Arc<OwnShare>,
    pub unapplied: Arc<Unapplied>,
    /// See [`Shared::is_stopped`].
    pub is_stopped: Arc<AtomicBool>,
    pub checksums: Arc<Replica>,
    pub comparison_requests: Requests,
    pub link: Arc<Link>,
    pub groups: GroupTasks,
    peers: Mutex<HashMap<String, Arc<Peer>>>,
}

impl fmt::Debug for Proposer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proposer {{ node_id: {} }}", self.node_id)
    }
}

impl Proposer {
    pub fn new(
        raft: Raft,
        link: Arc<Link>,
        groups: GroupTasks,
        shared: Shared,
        store: &Arc<Store>,
    ) -> Arc<Self> {
        let Shared {
            applied_index,
            writers,
            volumes,
            seq_index,
            share,
            unapplied,
            checksums,
            is_stopped,
        } = shared;
        let handshaker = link.handshaker.clone();
        Arc::new(Self {
            node_id: handshaker.node,
            batcher: Batcher::open(raft.clone()),
            raft,
            handshaker,
            applied_index,
            acknowledged_index: AtomicU64::default(),
            writers,
            volumes,
            remote: RemoteCache::default(),
            shipping: FileShipping::new(seq_index),
            store: Arc::downgrade(store),
            dir: store.dir().join(DIR),
            on_upgrade: Mutex::default(),
            bus_id: Mutex::default(),
            dead_peers: Mutex::default(),
            is_declared_dead: AtomicBool::default(),
            is_replaced: AtomicBool::default(),
            refused: Mutex::default(),
            fatal: Mutex::default(),
            repair: Mutex::default(),
            unsynced: AtomicUsize::default(),
            condition: Mutex::default(),
            share,
            unapplied,
            is_stopped,
            checksums,
            comparison_requests: Requests::default(),
            link,
            groups,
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

    /// The addresses of the members that count for the quorum, including this one.
    pub fn voter_addresses(&self) -> Vec<String> {
        let known = self.membership();
        let members = known.membership();
        let voters = members.voter_ids().filter_map(|id| members.get_node(&id));
        voters.map(|node| node.addr.clone()).collect()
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

    pub fn open_store(&self) -> Result<Arc<Store>, StoreError> {
        self.store.upgrade().ok_or(StoreError::Closed)
    }

    /// This recorder's group and the newest known shard map. `None` if the cluster has no map.
    pub fn route(&self) -> Result<Option<(GroupId, Arc<ShardMap>)>, String> {
        let Some((own, applied)) = self.share.get() else {
            return match self.handshaker.is_sharded.load(Ordering::Acquire) {
                true => Err("this recorder is waiting for the shard map".into()),
                false => Ok(None),
            };
        };
        let map = self.link.learn(applied);
        if map.group(own).is_none() {
            let name = self.handshaker.group.lock().clone().unwrap_or_default();
            return Err(format!(
                "group {name} was removed from the cluster: stop this recorder, and use one of another group"
            ));
        }
        Ok(Some((own, map)))
    }

    /// Why nothing can be written now, if so.
    pub fn trouble(&self) -> Option<String> {
        let known = self.raft.metrics().borrow().clone();
        let members = known.membership_config.membership();
        let why = || self.refused.lock().as_ref().map_or(String::new(), |why| format!(" ({why})"));
        if let Err(error) = &known.running_state {
            if self.is_replaced.load(Ordering::Acquire) {
                return Some("this recorder is opening the files that its group has sent".into());
            }
            return Some(format!("this recorder has stopped replicating: {error}"));
        }
        if !members.voter_ids().any(|voter| voter == self.node_id) {
            return Some(format!("this recorder is joining its cluster{}", why()));
        }
        if let Err(what) = self.route() {
            return Some(format!("{what}{}", why()));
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

    /// `None` if it is this recorder's group.
    fn other_group(&self, group: Option<GroupId>) -> Option<GroupId> {
        let (own, _) = self.share.get()?;
        group.filter(|group| *group != own)
    }

    /// Commits a command in a group; `None` is this recorder's. After a stale command both sides have the newer shard map.
    async fn submit_to(
        &self,
        group: Option<GroupId>,
        command: InFlight,
    ) -> Result<Applied, StoreError> {
        let done = match self.other_group(group) {
            Some(other) => self.link.commit(other, &command).await?,
            None => self.commit_here(&command).await?,
        };
        if let Some(group) = group.filter(|_| done.stale) {
            self.sync_map(group).await?;
        }
        Ok(done)
    }

    async fn commit_here(&self, command: &InFlight) -> Result<Applied, StoreError> {
        let done = if self.is_outside() { None } else { self.commit(command.bytes.clone()).await };
        let what = || self.trouble().unwrap_or_else(|| NO_QUORUM.into());
        done.ok_or_else(|| StoreError::Alone { what: what() })
    }

    /// Brings this recorder and a group to the newer of their shard maps.
    pub async fn sync_map(&self, group: GroupId) -> Result<(), StoreError> {
        let Some((own, applied)) = self.share.get() else { return Ok(()) };
        let newest = self.link.learn(applied.clone());
        if group != own {
            self.link.sync(group).await?;
        } else if newest.version > applied.version {
            let head = CommandHeader::of_map(&newest, own);
            self.commit_here(&self.link.session.begin(head, Vec::new())).await?;
        }
        Ok(())
    }

    /// Commits a command in the group that its fence names, else in this one.
    pub async fn submit(&self, head: CommandHeader, rows: Vec<u8>) -> Result<Applied, StoreError> {
        let group = head.fence.map(|fence| fence.group);
        self.submit_to(group, self.link.session.begin(head, rows)).await
    }

    /// Blocks on [`Self::submit`].
    pub fn propose(
        self: &Arc<Self>,
        head: CommandHeader,
        rows: Vec<u8>,
    ) -> Result<Applied, StoreError> {
        self.propose_all(vec![(head, rows)]).remove(0)
    }

    /// Commits several commands at the same time, and returns the result of each.
    pub fn propose_all(
        self: &Arc<Self>,
        commands: Vec<(CommandHeader, Vec<u8>)>,
    ) -> Vec<Result<Applied, StoreError>> {
        let start = |(head, rows): (CommandHeader, Vec<u8>)| {
            let (own, group) = (self.clone(), head.fence.map(|fence| fence.group));
            let must_be_read = head.is_from_client() && self.other_group(group).is_none();
            let command = self.link.session.begin(head, rows);
            self.link.start(async move {
                let done = own.submit_to(group, command).await?;
                if must_be_read {
                    own.acknowledged_index.fetch_max(done.index, Ordering::AcqRel);
                }
                Ok(done)
            })
        };
        let pending: Vec<_> = commands.into_iter().map(start).collect();
        let stopped = |_| Err(StoreError::Alone { what: "this recorder is stopping".into() });
        pending.into_iter().map(|done| done.recv().unwrap_or_else(stopped)).collect()
    }

    /// Blocks on a future, from outside the runtime; `None` if the cluster stops meanwhile.
    pub fn wait<F>(self: &Arc<Self>, work: impl FnOnce(Arc<Self>) -> F) -> Option<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.link.start(work(self.clone())).recv().ok()
    }

    /// Polls the status of all members, including this one.
    pub async fn members(&self) -> Vec<Member> {
        self.members_with_damage().await.into_iter().map(|(member, _)| member).collect()
    }

    /// [`Self::members`], each with the number of its damaged files.
    pub async fn members_with_damage(&self) -> Vec<(Member, u64)> {
        let members = self.members_with_health().await.into_iter();
        members.map(|(member, health)| (member, health.damaged_files)).collect()
    }

    pub async fn members_with_health(&self) -> Vec<(Member, MemberHealth)> {
        let known = self.raft.metrics().borrow().clone();
        let members = known.membership_config.membership();
        if members.nodes().next().is_none() {
            let (address, http) = (self.handshaker.name.clone(), self.handshaker.http.clone());
            let own = Member { address, http, here: true, answers: true, ..Member::default() };
            return vec![(own, MemberHealth::default())];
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
            let Some(status) = status else { return (member, MemberHealth::default()) };
            let health =
                MemberHealth { damaged_files: status.damaged, is_failing: status.is_failing };
            let NodeStatus { full, http, bytes_on_disk, volumes, moving, .. } = status;
            let member =
                Member { answers: true, full, http, bytes_on_disk, volumes, moving, ..member };
            (Member { free_bytes: status.free, behind: last - status.applied, ..member }, health)
        };
        members.nodes().zip(statuses).map(member).collect()
    }

    /// Proposes a change of placement; `false` without a quorum.
    pub fn propose_placement(self: &Arc<Self>, command: PlacementCommand) -> bool {
        let head = CommandHeader { placement_command: Some(command), ..Default::default() };
        self.propose(head, Vec::new()).is_ok()
    }

    pub async fn remove(&self, address: String) -> Result<(), MembershipError> {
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
