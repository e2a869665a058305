//! Turns a store into a running member of a cluster. [`start`] lists the steps.
//!
//! A recorder starts in one of three ways:
//!
//! - It *restarts* if its folder has a Raft log.
//! - It *founds* a cluster if it has no log and no addresses to join, and no [old peer](old_peers)
//!   calls it.
//! - It *joins* otherwise. That needs its peers, so a [`Joiner`] does it in the background.
//!
//! In a sharded cluster the folder also has a *share*: the id of its group, and the shard map.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use openraft::{BasicNode, Config};
use parking_lot::Mutex;
use tidewire_store::Store;
use tidewire_store::replication::shards::Share;
use tidewire_store::tables::Catalog;
use tokio::net::TcpListener;
use tokio::runtime::Handle;

use crate::gossip::GossipStates;
use crate::identity::{FIRST_GROUP, Identity, random_id};
use crate::join::Joiner;
use crate::raft::files::CLUSTER_DIR;
use crate::raft::idempotency::IdempotencyKeys;
use crate::raft::log::RaftLog;
use crate::raft::network::Network;
use crate::raft::repair::{self, Repair};
use crate::raft::state_machine::{StateMachine, StateMachineHandles};
use crate::raft::{Raft, config, tier_wait};
use crate::recorder::Recorder;
use crate::rpc::{Handshaker, Peer, Request, Tls, listen};
use crate::rpc_handler::RpcHandler;
use crate::shards::{self, GroupLink, ShardState};
use crate::tasks::Tasks;
use crate::{
    ClusterError, ClusterOptions, Extensions, checksums, correction, expiry, failure_detector,
    file_shipping, gossip, heal, maintenance, old_peers, volumes, watch,
};

/// Starts Raft, the RPC server and all background tasks on the current runtime. Returns the
/// recorder and the address that it listens on.
pub async fn start(
    store: &Arc<Store>,
    mut options: ClusterOptions,
    mut extensions: Extensions,
) -> Result<(Arc<Recorder>, SocketAddr), ClusterError> {
    let folder = RecorderFolder::read(store)?;
    let is_first_join = folder.identity.is_none() && !options.join.is_empty();
    if is_first_join && folder.has_rows && folder.share.is_none() {
        return Err(ClusterError::HasRows(store.dir().to_owned()));
    }

    let previous_address = folder.identity.as_ref().and_then(|identity| identity.address);
    let (listener, address) = bind(options.address, previous_address)
        .await
        .map_err(|source| ClusterError::Listen { address: options.address, source })?;
    let advertised = options.name.clone().unwrap_or_else(|| address.to_string());
    let is_own_address = |seed: &String| *seed == advertised || *seed == address.to_string();
    if is_first_join && options.join.iter().all(is_own_address) {
        return Err(ClusterError::Itself(advertised));
    }

    let old_peer = folder.find_old_peer(&listener, &advertised, &options, &extensions).await?;
    if let Some(peer) = &old_peer {
        tracing::warn!(
            "{peer} looks for a recorder at this address, so this one joins its cluster"
        );
        options.join.push(peer.clone());
        // The caller may be of another group than the one that this command has founded.
        extensions.group.get_or_insert_with(|| FIRST_GROUP.to_owned());
    }
    let has_seeds = !options.join.is_empty();
    let mut identity = folder.establish_identity(address, has_seeds, old_peer)?;
    let handshaker = new_handshaker(&identity, advertised, &options, extensions.encrypt);
    if let Some(previous) = previous_address
        && previous != address
    {
        folder.refuse_if_copy(previous, &handshaker).await?;
    }

    let tasks = Tasks::new(Handle::current());
    let OpenRaft { raft, log, handles, repair } =
        folder.open_raft(&handshaker, &tasks, options.keep_log_bytes).await?;
    let has_log = raft.is_initialized().await.map_err(start_error)?;
    folder.settle_group(&mut identity, extensions.group.as_deref(), has_log, has_seeds)?;
    handshaker.group.lock().clone_from(&identity.group);

    let link = GroupLink::new(handshaker.clone(), tasks.clone());
    if let Some(share) = &folder.share {
        link.learn_map(share.map.clone().into());
    }
    let shard_state = ShardState::new(extensions.records, extensions.sharding);
    let recorder = Recorder::new(raft, link, shard_state, handles, store);
    *recorder.repair.lock() = repair;
    recorder.restore_acknowledged_index().map_err(ClusterError::io(&folder.cluster_dir))?;
    recorder.unsynced_gossip.store(extensions.gossip.len(), Ordering::Release);

    let handler =
        RpcHandler::new(recorder.clone(), store.clone(), log.clone(), extensions.gossip.clone());
    tasks.spawn(listen(listener, handshaker, Arc::new(handler), tasks.clone()));
    if !has_log && !has_seeds {
        recorder.handshaker.expect_old_peers();
        folder.found_cluster(&recorder, &mut identity).await?;
    }

    spawn_background_tasks(&recorder, store, log, extensions.gossip, options.keep_log_bytes);
    let joiner = Joiner {
        recorder: recorder.clone(),
        identity,
        wanted_group: extensions.group,
        seeds: options.join,
        restored_share: folder.into_restored_share(),
    };
    tasks.spawn(joiner.run());
    Ok((recorder, address))
}

/// A recording's folder, and what it held before this start.
struct RecorderFolder<'a> {
    store: &'a Arc<Store>,
    cluster_dir: PathBuf,
    /// This is `None` at the folder's first start in a cluster.
    identity: Option<Identity>,
    has_rows: bool,
    share: Option<Share>,
}

/// Raft after its start, with the parts of it that other tasks use.
struct OpenRaft {
    raft: Raft,
    log: RaftLog,
    handles: StateMachineHandles,
    /// This is set while the log lacks entries that were lost to damage.
    repair: Option<Repair>,
}

impl<'a> RecorderFolder<'a> {
    fn read(store: &'a Arc<Store>) -> Result<Self, ClusterError> {
        let cluster_dir = store.dir().join(CLUSTER_DIR);
        let identity = Identity::read(&cluster_dir)?;
        let has_rows = store.has_topics() || *store.catalog() != Catalog::default();
        let share = read_share(store.dir(), identity.is_some())?;
        Ok(Self { store, cluster_dir, identity, has_rows, share })
    }

    /// Returns the old peer through which a recorder without addresses to join has to join.
    async fn find_old_peer(
        &self,
        listener: &TcpListener,
        advertised: &str,
        options: &ClusterOptions,
        extensions: &Extensions,
    ) -> Result<Option<String>, ClusterError> {
        // No peer knows a port that was just chosen.
        if !options.join.is_empty() || options.address.port() == 0 {
            return Ok(None);
        }
        if let Some(identity) = &self.identity {
            return Ok(identity.old_peer.clone());
        }

        let nobody = Identity::default();
        let handshaker =
            new_handshaker(&nobody, advertised.to_owned(), options, extensions.encrypt);
        match old_peers::listen(listener, handshaker).await {
            Some(peer) if self.has_rows => {
                Err(ClusterError::OldCluster { dir: self.store.dir().to_owned(), peer })
            }
            peer => Ok(peer),
        }
    }

    /// Returns the identity for this run. A folder that has none gets a new one.
    fn establish_identity(
        &self,
        address: SocketAddr,
        has_seeds: bool,
        old_peer: Option<String>,
    ) -> Result<Identity, ClusterError> {
        fs::create_dir_all(&self.cluster_dir).map_err(ClusterError::io(&self.cluster_dir))?;
        let mut identity = match self.identity.clone() {
            Some(saved) => Identity { address: Some(address), ..saved },
            None => self.create_identity(address, has_seeds, old_peer)?,
        };

        if let Some(share) = &self.share {
            identity.sharded = true;
            if identity.group.is_none() {
                identity.group = share.map.group(share.group).map(|group| group.name.clone());
            }
        }
        Ok(identity)
    }

    fn create_identity(
        &self,
        address: SocketAddr,
        has_seeds: bool,
        old_peer: Option<String>,
    ) -> Result<Identity, ClusterError> {
        let identity = Identity {
            node: random_id(),
            // A joining recorder learns the cluster's name from its first handshake.
            cluster: if has_seeds { None } else { Some(new_cluster_name()) },
            address: Some(address),
            old_peer,
            ..Identity::default()
        };
        if self.has_rows {
            maintenance::mark_unlogged_rows(&self.cluster_dir)
                .map_err(ClusterError::io(&self.cluster_dir))?;
            IdempotencyKeys::forget_log(self.store)?;
        }
        self.save_identity(&identity)?;
        Ok(identity)
    }

    fn save_identity(&self, identity: &Identity) -> Result<(), ClusterError> {
        let file = self.cluster_dir.join(Identity::FILE);
        identity.write(&self.cluster_dir).map_err(ClusterError::io(&file))
    }

    /// Fails if a recorder with this node id still runs at the folder's previous address. Two
    /// recorders with one node id would vote twice.
    async fn refuse_if_copy(
        &self,
        previous: SocketAddr,
        handshaker: &Arc<Handshaker>,
    ) -> Result<(), ClusterError> {
        let original = Peer::new(previous.to_string(), Some(handshaker.node), handshaker.clone());
        if original.probe(Request::Status).await.is_ok() {
            return Err(ClusterError::Copy { dir: self.store.dir().to_owned(), address: previous });
        }
        Ok(())
    }

    async fn open_raft(
        &self,
        handshaker: &Arc<Handshaker>,
        tasks: &Tasks,
        keep_log_bytes: u64,
    ) -> Result<OpenRaft, ClusterError> {
        let store = self.store;
        let repair = repair::prepare(&self.cluster_dir, handshaker.node)?;
        let log = RaftLog::open(&self.cluster_dir, keep_log_bytes)?;
        log.report_to(store.activity().clone());

        // The store may have parts of any entry that the log has, or had before it was damaged.
        let last_lost_index = repair.as_ref().map_or(0, |repair| repair.ahead);
        let last_index = log.last_index().max(last_lost_index);
        store.expire_by_log();
        let machine = StateMachine::open(store.clone(), &self.cluster_dir, &log, last_index)?;
        let handles = machine.handles();

        let applied_index = *handles.applied_index.borrow();
        if tier_wait::may_wait(store, &log, applied_index) {
            // Otherwise `Raft::new` would apply those entries, and hang while the tier is down.
            log.forget_committed();
        }

        let network = Network {
            handshaker: handshaker.clone(),
            store: store.clone(),
            log: log.clone(),
            tasks: tasks.clone(),
            peers: HashMap::new(),
        };
        let config = Config { enable_elect: repair.is_none(), ..config() };
        let raft = Raft::new(handshaker.node, Arc::new(config), network, log.clone(), machine)
            .await
            .map_err(start_error)?;
        Ok(OpenRaft { raft, log, handles, repair })
    }

    /// Names the group of a recorder that will not learn it by joining. Fails if the folder belongs
    /// to another group than `wanted`.
    fn settle_group(
        &self,
        identity: &mut Identity,
        wanted: Option<&str>,
        has_log: bool,
        has_seeds: bool,
    ) -> Result<(), ClusterError> {
        if identity.group.is_none() && (has_log || !has_seeds) {
            // A log without a group's name is from a release without groups.
            let name = if has_log { FIRST_GROUP } else { wanted.unwrap_or(FIRST_GROUP) };
            identity.group = Some(name.to_owned());
            self.save_identity(identity)?;
        }

        if let Some(own_group) = &identity.group
            && let Some(wanted) = wanted
            && own_group != wanted
        {
            return Err(ClusterError::OtherGroup {
                dir: self.store.dir().to_owned(),
                own: own_group.clone(),
                wanted: wanted.to_owned(),
            });
        }
        Ok(())
    }

    /// Begins a Raft log with this recorder as the only voter.
    async fn found_cluster(
        &self,
        recorder: &Recorder,
        identity: &mut Identity,
    ) -> Result<(), ClusterError> {
        if identity.sharded && self.share.is_none() {
            let what =
                "this folder has begun to join a cluster: give --join, or use an empty folder";
            return Err(ClusterError::Start(what.into()));
        }
        if identity.cluster.is_none() {
            // An earlier start was to join a cluster, and never did.
            identity.cluster = Some(new_cluster_name());
            self.save_identity(identity)?;
            recorder.handshaker.cluster.lock().clone_from(&identity.cluster);
        }

        let node = BasicNode::new(&recorder.handshaker.address);
        let members = BTreeMap::from([(recorder.node_id, node)]);
        recorder.raft.initialize(members).await.map_err(start_error)
    }

    /// Returns the share if it was restored from a backup, which leaves its group without
    /// addresses.
    fn into_restored_share(self) -> Option<Share> {
        let share = self.share?;
        let is_restored = share.map.group(share.group)?.nodes.is_empty();
        is_restored.then_some(share)
    }
}

/// Reads the share that a folder holds. If the folder is no member's, it was restored, and the
/// addresses in its map are erased, since they no longer hold.
fn read_share(recording: &Path, is_member: bool) -> Result<Option<Share>, ClusterError> {
    let mut share = Share::read(recording)?;
    if !is_member && let Some(share) = &mut share {
        for group in &mut share.map.groups {
            group.nodes.clear();
        }
        share.write(recording).map_err(ClusterError::io(recording))?;
    }
    Ok(share)
}

/// Listens at `wanted`. If any port will do, it prefers the previous one, which the peers know.
async fn bind(
    wanted: SocketAddr,
    previous: Option<SocketAddr>,
) -> std::io::Result<(TcpListener, SocketAddr)> {
    let listener = if wanted.port() == 0
        && let Some(previous) = previous
        && previous.ip() == wanted.ip()
        && let Ok(listener) = TcpListener::bind(previous).await
    {
        listener
    } else {
        TcpListener::bind(wanted).await?
    };
    let address = listener.local_addr()?;
    Ok((listener, address))
}

fn new_handshaker(
    identity: &Identity,
    address: String,
    options: &ClusterOptions,
    encrypt: bool,
) -> Arc<Handshaker> {
    let secret = options.secret.clone().unwrap_or_default();
    Arc::new(Handshaker {
        node: identity.node,
        address,
        http: options.http.clone(),
        cluster: Mutex::new(identity.cluster.clone()),
        is_sharded: identity.sharded.into(),
        tls: Tls::new(&secret, encrypt),
        secret,
        ..Handshaker::default()
    })
}

fn spawn_background_tasks(
    recorder: &Arc<Recorder>,
    store: &Arc<Store>,
    log: RaftLog,
    gossip_states: GossipStates,
    keep_log_bytes: u64,
) {
    let tasks = &recorder.link.tasks;
    for (name, state) in gossip_states {
        tasks.spawn(gossip::pull(recorder.clone(), name, state));
    }
    tasks.spawn(heal::watch(recorder.clone(), store.clone(), log.clone()));
    tasks.spawn(maintenance::run(recorder.clone(), store.clone(), log, keep_log_bytes));
    tasks.spawn(watch::poll_peers(recorder.clone()));
    tasks.spawn(watch::follow_elections(recorder.clone(), store.activity().clone()));
    tasks.spawn(expiry::run(recorder.clone(), store.clone()));
    tasks.spawn(checksums::leader::run(recorder.clone()));
    tasks.spawn(correction::announce_ability(recorder.clone()));
    tasks.spawn(failure_detector::run(recorder.clone()));
    tasks.spawn(file_shipping::ship(recorder.clone(), store.clone()));
    tasks.spawn(volumes::reconcile::run(recorder.clone(), store.clone()));
    tasks.spawn(volumes::reconcile::run_history_upkeep(recorder.clone()));
    tasks.spawn(volumes::leader::run(recorder.clone(), store.clone()));
    shards::spawn_tasks(recorder);
}

fn new_cluster_name() -> String {
    format!("{:016x}", rand::random::<u64>())
}

fn start_error(error: impl ToString) -> ClusterError {
    ClusterError::Start(error.to_string())
}
