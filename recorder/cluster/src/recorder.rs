//! This recorder as a member of its cluster: the state that all tasks share.
//!
//! This file answers what the recorder knows now: its peers, its leader, its shard map, and whether
//! it can write. Other files add the methods of their subject to [`Recorder`], above all
//! `proposer`, `members`, and those in `shards` and `volumes`.
//!
//! A *group* is the recorders that share one Raft log. A cluster with several has a *shard map*,
//! which says which group owns which rows.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::error::Fatal;
use openraft::{BasicNode, StoredMembership};
use parking_lot::{Mutex, RwLock};
use tidewire_store::replication::shards::Service;
use tidewire_store::replication::{ClusterCondition, ConnectionHandler, OnPeerDown};
use tidewire_store::volumes::TierAccess;
use tidewire_store::{Store, StoreError};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::batcher::Batcher;
use crate::checksums::{ChecksumReplica, ComparisonRequests};
use crate::correction::CorrectionState;
use crate::failure_detector::PeerSighting;
use crate::file_shipping::FileShipping;
use crate::leader_state::LeaderState;
use crate::raft::files::{self, CLUSTER_DIR};
use crate::raft::repair::Repair;
use crate::raft::share::{OwnShare, Route};
use crate::raft::state_machine::StateMachineHandles;
use crate::raft::unapplied::Unapplied;
use crate::raft::writers::SeenWriters;
use crate::raft::{MAX_ELECTION_TIMEOUT_MS, Raft};
use crate::rpc::{Handshaker, Peer};
use crate::shards::{GroupLink, ShardState};
use crate::volumes::SharedPlacement;
use crate::volumes::fetch::RemoteCache;

/// How long a request waits until a committed entry is applied here too.
pub const APPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// A leader without a quorum's acknowledgement for this long counts as partitioned.
const QUORUM_TIMEOUT_MS: u64 = 2 * MAX_ELECTION_TIMEOUT_MS;

const ACKNOWLEDGED_FILE: &str = "acknowledged.json";

pub const NO_QUORUM: &str = "no quorum: too few recorders of the cluster are reachable";

/// Why a recorder of a sharded cluster cannot tell where rows belong.
#[derive(Debug, thiserror::Error)]
pub enum RouteError {
    #[error("this recorder is waiting for the shard map")]
    NoMapYet,
    #[error(
        "group {name} was removed from the cluster: stop this recorder, and use one of another \
         group"
    )]
    GroupRemoved { name: String },
}

/// The leader of this recorder's group.
pub struct Leader {
    pub node_id: u64,
    pub address: String,
}

/// A recorder's participant on the bus.
pub struct BusPresence {
    pub id: String,
    /// The failure detector calls this with the bus id of each peer that has died.
    pub on_peer_down: OnPeerDown,
}

/// The state of this member of the cluster.
pub struct Recorder {
    pub node_id: u64,
    pub raft: Raft,
    /// The queue of commands, which is used while this recorder leads.
    pub batcher: Batcher,
    /// This recorder's names and credentials.
    pub handshaker: Arc<Handshaker>,
    /// The last entry that the store has applied.
    pub applied_index: watch::Receiver<u64>,
    /// The last entry that this recorder has acknowledged to a client. It is ahead of
    /// `applied_index` while the recorder lags.
    pub acknowledged_index: AtomicU64,
    /// Which samples of the bus have come through the log.
    pub writers: Arc<RwLock<SeenWriters>>,
    /// Which recorders store old data.
    pub volumes: Arc<SharedPlacement>,
    pub corrections: Arc<Mutex<CorrectionState>>,
    pub leader_state: Arc<Mutex<LeaderState>>,
    /// What this recorder has read of the volumes on its peers.
    pub remote_cache: RemoteCache,
    pub shipping: FileShipping,
    /// IMPORTANT: weak, so that running queries do not keep it open.
    pub store: Weak<Store>,
    /// Finds the store's tier, also after the store has been closed.
    pub tier_access: TierAccess,
    /// The folder of the cluster's state, inside the recording.
    pub dir: PathBuf,
    /// Takes connections that were upgraded to another protocol.
    pub upgrade_handlers: Mutex<HashMap<Service, ConnectionHandler>>,
    /// This is set while the recorder is on the bus.
    pub bus_presence: Mutex<Option<BusPresence>>,
    /// The bus ids of the peers that this recorder has lately declared dead.
    pub dead_peers: Mutex<VecDeque<String>>,
    /// What the failure detector has last seen of each peer, by its address.
    pub sightings: Mutex<HashMap<String, PeerSighting>>,
    /// A peer has declared this recorder dead.
    pub is_declared_dead: AtomicBool,
    /// A snapshot is staged: this recorder has to restart.
    pub is_replaced: AtomicBool,
    /// Why it cannot join or catch up, if so.
    pub join_problem: Mutex<Option<String>>,
    /// The error for which it should stop, if any.
    pub fatal_error: Mutex<Option<String>>,
    /// The repair of its log, while one is in progress.
    pub repair: Mutex<Option<Repair>>,
    /// The number of gossiped states that it has not pulled since its start.
    pub unsynced_gossip: AtomicUsize,
    /// What it has last seen of the other recorders.
    pub condition: Mutex<ClusterCondition>,
    /// The shard map that the store has applied.
    pub share: Arc<OwnShare>,
    /// The last entry that could not be applied because of a damaged file.
    pub unapplied: Arc<Unapplied>,
    /// Once this is set, the state machine applies no further entry.
    pub is_stopped: Arc<AtomicBool>,
    pub checksums: Arc<ChecksumReplica>,
    pub comparison_requests: ComparisonRequests,
    /// The client for the recorders of all groups.
    pub link: Arc<GroupLink>,
    pub shard_state: ShardState,
    /// The clients for the members of this group, by address.
    peers: Mutex<HashMap<String, Arc<Peer>>>,
}

impl fmt::Debug for Recorder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Recorder {{ node_id: {} }}", self.node_id)
    }
}

impl Recorder {
    pub fn new(
        raft: Raft,
        link: Arc<GroupLink>,
        shard_state: ShardState,
        handles: StateMachineHandles,
        store: &Arc<Store>,
    ) -> Arc<Self> {
        let StateMachineHandles {
            applied_index,
            writers,
            volumes,
            corrections,
            leader_state,
            seq_index,
            share,
            unapplied,
            checksums,
            is_stopped,
        } = handles;
        let handshaker = link.handshaker.clone();
        Arc::new(Self {
            node_id: handshaker.node,
            batcher: Batcher::start(raft.clone()),
            raft,
            handshaker,
            applied_index,
            acknowledged_index: AtomicU64::default(),
            writers,
            volumes,
            corrections,
            leader_state,
            remote_cache: RemoteCache::default(),
            shipping: FileShipping::new(seq_index),
            store: Arc::downgrade(store),
            tier_access: store.tier_access(),
            dir: store.dir().join(CLUSTER_DIR),
            upgrade_handlers: Mutex::default(),
            bus_presence: Mutex::default(),
            dead_peers: Mutex::default(),
            sightings: Mutex::default(),
            is_declared_dead: AtomicBool::default(),
            is_replaced: AtomicBool::default(),
            join_problem: Mutex::default(),
            fatal_error: Mutex::default(),
            repair: Mutex::default(),
            unsynced_gossip: AtomicUsize::default(),
            condition: Mutex::default(),
            share,
            unapplied,
            is_stopped,
            checksums,
            comparison_requests: ComparisonRequests::default(),
            link,
            shard_state,
            peers: Mutex::default(),
        })
    }

    /// Returns the RPC client for a member of this group.
    pub fn peer(&self, address: &str) -> Arc<Peer> {
        let mut peers = self.peers.lock();
        let new = || Arc::new(Peer::new(address.to_owned(), None, self.handshaker.clone()));
        peers.entry(address.to_owned()).or_insert_with(new).clone()
    }

    /// Returns the RPC clients for all other members of this group.
    pub fn other_members(&self) -> Vec<Arc<Peer>> {
        let membership = self.membership();
        let others = membership.nodes().filter(|(id, _)| **id != self.node_id);
        others.map(|(_, node)| self.peer(&node.addr)).collect()
    }

    /// Returns the name of this recorder's group, once it has joined one.
    pub fn group_name(&self) -> Option<String> {
        self.handshaker.group.lock().clone()
    }

    /// Returns this recorder's id on the bus, while it has one.
    pub fn bus_id(&self) -> Option<String> {
        self.bus_presence.lock().as_ref().map(|presence| presence.id.clone())
    }

    /// Whether Raft has been shut down or has failed. It does not start again.
    pub fn has_raft_stopped(&self) -> bool {
        let metrics = self.raft.metrics();
        metrics.borrow().running_state.is_err()
    }

    /// Whether Raft has stopped for no fault of the recording, so that reopening is the remedy.
    pub fn has_lost_replication_stream(&self) -> bool {
        let metrics = self.raft.metrics();
        let state = &metrics.borrow().running_state;
        state.as_ref().is_err_and(is_lost_replication_stream)
    }

    pub fn membership(&self) -> Arc<StoredMembership<u64, BasicNode>> {
        self.raft.server_metrics().borrow().membership_config.clone()
    }

    /// The addresses of the members that count for the quorum, including this one.
    pub fn voter_addresses(&self) -> Vec<String> {
        let membership = self.membership();
        let members = membership.membership();
        let voters = members.voter_ids().filter_map(|id| members.get_node(&id));
        voters.map(|node| node.addr.clone()).collect()
    }

    pub fn is_leader(&self) -> bool {
        self.leader().is_some_and(|leader| leader.node_id == self.node_id)
    }

    /// Whether this recorder should store a volume.
    pub fn is_replica(&self, volume: u64) -> bool {
        self.volumes.placement.read().keeps(volume, self.node_id)
    }

    /// Whether a volume was given up.
    pub fn is_lost(&self, volume: u64) -> bool {
        self.volumes.placement.read().volumes.get(&volume).is_some_and(|placed| placed.lost)
    }

    /// Waits until the log is applied up to `index`, and returns the applied index. `None` after
    /// `max_wait`.
    pub async fn wait_applied(&self, index: u64, max_wait: Duration) -> Option<u64> {
        let mut applied_index = self.applied_index.clone();
        match timeout(max_wait, applied_index.wait_for(|applied| *applied >= index)).await {
            Ok(Ok(applied)) => Some(*applied),
            _ => None,
        }
    }

    /// Leaves the acknowledged index to the next start. That installs a snapshot, which may be older
    /// than writes that clients have been told of.
    pub fn save_acknowledged_index(&self) -> std::io::Result<()> {
        let index = self.acknowledged_index.load(Ordering::Acquire);
        files::write(&self.dir.join(ACKNOWLEDGED_FILE), &index)
    }

    /// Takes over what [`Self::save_acknowledged_index`] has left.
    pub fn restore_acknowledged_index(&self) -> std::io::Result<()> {
        let file = self.dir.join(ACKNOWLEDGED_FILE);
        let Some(index) = files::read_if_intact(&file) else { return Ok(()) };
        self.acknowledged_index.store(index, Ordering::Release);
        std::fs::remove_file(file)
    }

    /// Waits a moment for this recorder to apply all that its leader has now. Returns `false` if
    /// there is no leader, or if that takes too long.
    pub async fn catch_up_briefly(&self) -> bool {
        let Some(last) = self.leader_last_index().await else { return false };
        self.wait_applied(last, APPLY_TIMEOUT).await.is_some()
    }

    /// Blocks on [`Self::catch_up_briefly`].
    pub fn catch_up_blocking(self: &Arc<Self>) -> bool {
        self.block_on(|recorder| async move { recorder.catch_up_briefly().await }) == Some(true)
    }

    pub fn leader(&self) -> Option<Leader> {
        let metrics = self.raft.server_metrics().borrow().clone();
        let leader = metrics.current_leader?;
        let node = metrics.membership_config.membership().get_node(&leader)?;
        Some(Leader { node_id: leader, address: node.addr.clone() })
    }

    /// Returns the store, unless it has been closed.
    pub fn open_store(&self) -> Result<Arc<Store>, StoreError> {
        self.store.upgrade().ok_or(StoreError::Closed)
    }

    /// This recorder's group and the newest known shard map. `None` if the cluster has no map.
    pub fn route(&self) -> Result<Option<Route>, RouteError> {
        let Some(Route { own_group, map: applied_map }) = self.share.get() else {
            let is_sharded = self.handshaker.is_sharded.load(Ordering::Acquire);
            return if is_sharded { Err(RouteError::NoMapYet) } else { Ok(None) };
        };

        let map = self.link.learn_map(applied_map);
        if map.group(own_group).is_none() {
            return Err(RouteError::GroupRemoved { name: self.group_name().unwrap_or_default() });
        }
        Ok(Some(Route { own_group, map }))
    }

    /// Tells a user why nothing can be written now. Returns `None` if the recorder is ready.
    pub fn why_unwritable(&self) -> Option<String> {
        let metrics = self.raft.metrics().borrow().clone();
        let members = metrics.membership_config.membership();
        if let Err(error) = &metrics.running_state {
            if self.is_replaced.load(Ordering::Acquire) {
                return Some("this recorder is opening the files that its group has sent".into());
            }
            if is_lost_replication_stream(error) {
                return Some("this recorder is reopening after a change of leader".into());
            }
            return Some(format!("this recorder has stopped replicating: {error}"));
        }
        if !members.voter_ids().any(|voter| voter == self.node_id) {
            return Some(self.with_join_problem("this recorder is joining its cluster"));
        }
        if let Some(peer) = self.old_peer_of_founder() {
            return Some(crate::old_peers::refusal(&peer));
        }
        if let Err(error) = self.route() {
            return Some(self.with_join_problem(error));
        }

        // A partitioned leader does not learn that it was deposed.
        let is_quorum_silent =
            metrics.millis_since_quorum_ack.is_some_and(|millis| millis > QUORUM_TIMEOUT_MS);
        let is_partitioned = is_quorum_silent && members.voter_ids().count() > 1;
        if metrics.current_leader.is_none() || is_partitioned {
            return Some(self.with_join_problem(NO_QUORUM));
        }

        if self.unsynced_gossip.load(Ordering::Acquire) > 0 {
            return Some("this recorder is waiting for the cluster's tokens and settings".into());
        }
        None
    }

    fn with_join_problem(&self, message: impl fmt::Display) -> String {
        match &*self.join_problem.lock() {
            Some(problem) => format!("{message} ({problem})"),
            None => message.to_string(),
        }
    }

    /// Asks the leader for the index of the last entry in its log.
    pub async fn leader_last_index(&self) -> Option<u64> {
        let leader = self.leader()?;
        if leader.node_id == self.node_id {
            return self.raft.metrics().borrow().last_log_index;
        }
        self.peer(&leader.address).status().await.map(|status| status.last)
    }

    /// A recorder of another cluster that has called this one while that is alone in its own.
    pub fn old_peer_of_founder(&self) -> Option<String> {
        self.handshaker.old_peer().filter(|_| self.membership().nodes().count() == 1)
    }

    /// Blocks on a future, from outside the runtime; `None` if the cluster stops meanwhile.
    pub fn block_on<F>(self: &Arc<Self>, work: impl FnOnce(Arc<Self>) -> F) -> Option<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.link.start(work(self.clone())).recv().ok()
    }
}

/// In openraft 0.9, the stream to a follower ends when it hears of a later term. If the deposed
/// leader orders a snapshot for that follower before it has heard too, that counts as an error of
/// the storage. Only its text tells it from a real one.
fn is_lost_replication_stream(fatal: &Fatal<u64>) -> bool {
    let Fatal::StorageError(error) = fatal else { return false };
    error.to_string().contains("replication channel closed")
}
