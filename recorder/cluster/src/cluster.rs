//! Starts and stops a member of a cluster.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::{Duration, Instant};

use openraft::error::Fatal;
use openraft::{BasicNode, Config};
use parking_lot::Mutex;
use serde::Serialize;
use tidewire_store::Store;
use tidewire_store::replication::Replicator;
use tidewire_store::replication::shards::Share;
use tidewire_store::tables::Catalog;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::timeout;

use crate::identity::{FIRST_GROUP, Identity};
use crate::join::Joiner;
use crate::proposer::Proposer;
use crate::raft::idempotency::IdempotencyKeys;
use crate::raft::log::Log;
use crate::raft::network::Network;
use crate::raft::state_machine::StateMachine;
use crate::raft::{Raft, config, files, repair};
use crate::replicator::{RaftReplicator, Stopped};
use crate::rpc::{Handshaker, Peer, Request, Tls, listen};
use crate::rpc_handler::RpcHandler;
use crate::shards::{self, GroupTasks, Link, MemberShards};
use crate::tasks::Tasks;
use crate::{
    ClusterError, ClusterOptions, Extensions, checksums, expiry, failure_detector, file_shipping,
    gossip, heal, maintenance, snapshot, volumes, watch,
};

/// Threads for RPCs and log writes.
const WORKER_THREADS: usize = 4;

const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// A member of a cluster, until it is stopped or dropped.
#[derive(Debug)]
pub struct Cluster {
    store: Arc<Store>,
    proposer: Arc<Proposer>,
    address: SocketAddr,
    runtime: Option<Runtime>,
}

/// A handle on the cluster's membership. It keeps neither the cluster nor the store alive.
#[derive(Clone, Debug)]
pub struct View(Arc<Proposer>);

impl View {
    /// The name of this recorder's group, once it has joined one.
    pub fn group(&self) -> Option<String> {
        self.0.handshaker.group.lock().clone()
    }

    /// The current membership.
    pub fn status(&self) -> Status {
        let known = self.0.raft.metrics().borrow().clone();
        let members = known.membership_config.membership();
        Status {
            node: self.0.node_id,
            leader: known.current_leader,
            nodes: members.nodes().map(|(id, node)| (*id, node.addr.clone())).collect(),
        }
    }
}

/// The membership, as one recorder sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Status {
    /// This recorder's node id.
    pub node: u64,
    /// The leader's node id, if there is one.
    pub leader: Option<u64>,
    /// The node ids and addresses of all voters and learners.
    pub nodes: Vec<(u64, String)>,
}

impl Cluster {
    /// To be called before the recording in a folder is opened: installs a snapshot that was received.
    ///
    /// # Errors
    /// An I/O error.
    pub fn prepare(dir: impl AsRef<Path>) -> Result<(), ClusterError> {
        snapshot::prepare(dir.as_ref())
    }

    /// Starts replicating a store.
    ///
    /// # Errors
    /// The address cannot be used, a store that is not empty would join a cluster, or the Raft log is damaged.
    pub fn start(store: &Arc<Store>, options: ClusterOptions) -> Result<Self, ClusterError> {
        Self::start_with(store, options, Extensions::default())
    }

    /// [`Self::start`] with encryption or gossiped state.
    ///
    /// # Errors
    /// As [`Self::start`], and encryption without a secret.
    pub fn start_with(
        store: &Arc<Store>,
        options: ClusterOptions,
        extensions: Extensions,
    ) -> Result<Self, ClusterError> {
        let has_secret = options.secret.as_ref().is_some_and(|secret| !secret.is_empty());
        if extensions.encrypt && !has_secret {
            return Err(ClusterError::NoKey);
        }
        if let Some(name) = extensions.group.as_ref().filter(|name| !is_group_name(name)) {
            return Err(ClusterError::GroupName(name.clone()));
        }
        let address = options.address;
        if address.ip().is_unspecified() {
            return Err(ClusterError::Nowhere(address));
        }
        if !address.ip().is_loopback() && !has_secret {
            return Err(ClusterError::NoSecret(address));
        }
        let runtime = Builder::new_multi_thread()
            .worker_threads(WORKER_THREADS)
            .thread_name("cluster")
            .enable_all()
            .build()
            .map_err(|source| ClusterError::Listen { address, source })?;
        let begun = runtime.block_on(begin(store, options, extensions));
        let (proposer, address) = match begun {
            Ok(begun) => begun,
            Err(error) => {
                runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
                return Err(error);
            }
        };
        store.set_replicator(Some(Arc::new(RaftReplicator(proposer.clone()))));
        Ok(Self { store: store.clone(), proposer, address, runtime: Some(runtime) })
    }

    /// The address it listens on, with the chosen port if port 0 was given.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Whether this recorder has received a snapshot. The store then has to be closed, and reopened after [`Self::prepare`].
    pub fn is_replaced(&self) -> bool {
        self.proposer.is_replaced.load(Ordering::Acquire)
    }

    /// Whether another recorder declared this one dead while it was suspended. Its participant on the bus is then no longer known.
    pub fn is_declared_dead(&self) -> bool {
        self.proposer.is_declared_dead.load(Ordering::Acquire)
    }

    /// Waits until this recorder has applied the leader's log, so that its reads are no staler than its peers' or its own before a
    /// restart. Without a quorum it returns after `max_wait`.
    pub fn catch_up(&self, max_wait: Duration) {
        let until = Instant::now() + max_wait;
        while Instant::now() < until && !self.is_replaced() && self.failure().is_none() {
            if self.proposer.trouble().is_none() {
                return RaftReplicator(self.proposer.clone()).catch_up();
            }
            sleep(Duration::from_millis(10));
        }
    }

    /// Tells the replicas now how far data has aged, if this recorder leads. A simulation cannot wait for the next order.
    #[doc(hidden)]
    pub fn order_expiry(&self) {
        if let Some(runtime) = &self.runtime {
            runtime.block_on(crate::expiry::order(&self.proposer, &self.store));
        }
    }

    /// The fatal error for which this recorder should stop, if any.
    pub fn failure(&self) -> Option<String> {
        if let Some(error) = self.proposer.fatal.lock().clone() {
            return Some(error);
        }
        let metrics = self.proposer.raft.metrics();
        let running = metrics.borrow().running_state.clone();
        let why = match running {
            Ok(()) if metrics.has_changed().is_err() => "it has panicked".to_owned(),
            Ok(()) | Err(Fatal::Stopped) => return None,
            Err(error) => error.to_string(),
        };
        Some(format!(
            "this recorder can no longer apply the Raft log: {why}; restart it, and if that does not help, keep its \
             folder and join with an empty one"
        ))
    }

    /// Whether a recording belongs to a cluster.
    pub fn is_member(dir: impl AsRef<Path>) -> bool {
        dir.as_ref().join(snapshot::DIR).join(Identity::FILE).exists()
    }

    /// The current membership.
    pub fn status(&self) -> Status {
        self.view().status()
    }

    /// The name of this recorder's group, once it has joined one.
    pub fn group(&self) -> Option<String> {
        self.view().group()
    }

    /// A handle on the membership that may outlive this one.
    pub fn view(&self) -> View {
        View(self.proposer.clone())
    }

    /// Leaves replication. The store refuses writes from now on, since they would not be replicated.
    pub fn stop(self) {
        drop(self);
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let shards = Arc::new(MemberShards(self.proposer.clone()));
        self.store.set_replicator(Some(Arc::new(Stopped { tier: self.proposer.tier(), shards })));
        self.proposer.groups.standby.report_unsent();
        self.store.on_packed(None);
        self.store.expect_packed(false);
        if let Some(runtime) = self.runtime.take() {
            let raft = self.proposer.raft.clone();
            let _ = runtime.block_on(async { timeout(SHUTDOWN_TIMEOUT, raft.shutdown()).await });
            let tasks = &self.proposer.link.tasks;
            let _ = runtime.block_on(async { timeout(SHUTDOWN_TIMEOUT, tasks.stop()).await });
            runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
        }
        // A recorder that catches up gets the whole log as one batch, which would hold the store for minutes.
        self.proposer.is_stopped.store(true, Ordering::Relaxed);
        self.proposer.checksums.stop();
    }
}

/// Whether a replica group may have this name.
pub fn is_group_name(name: &str) -> bool {
    let is_plain = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || b"-_".contains(&c);
    (1..=32).contains(&name.len()) && name.bytes().all(is_plain)
}

/// The share that a folder holds. Without a Raft log it was restored, and the addresses in its map no longer hold.
fn read_share(recording: &Path, is_member: bool) -> Result<Option<Share>, ClusterError> {
    let mut share = Share::read(recording)?;
    if let Some(share) = share.as_mut().filter(|_| !is_member) {
        share.map.groups.iter_mut().for_each(|group| group.nodes.clear());
        share.write(recording).map_err(ClusterError::io(recording))?;
    }
    Ok(share)
}

async fn begin(
    store: &Arc<Store>,
    options: ClusterOptions,
    extensions: Extensions,
) -> Result<(Arc<Proposer>, SocketAddr), ClusterError> {
    let dir: PathBuf = store.dir().join(snapshot::DIR);
    let file = dir.join(Identity::FILE);
    let known: Option<Identity> = files::read(&file)?;
    let has_rows = store.has_topics() || *store.catalog() != Catalog::default();
    let share = read_share(store.dir(), known.is_some())?;
    let own_group = share.as_ref().and_then(|share| share.map.group(share.group));
    if known.is_none() && has_rows && share.is_none() && !options.join.is_empty() {
        return Err(ClusterError::HasRows(store.dir().to_owned()));
    }
    let address = options.address;
    let failed = |source| ClusterError::Listen { address, source };
    // If any port will do, prefer the previous one, which the peers know.
    let before = known.as_ref().and_then(|known| known.address);
    let free = before.filter(|before| address.port() == 0 && before.ip() == address.ip());
    let same_port = match free {
        Some(before) => TcpListener::bind(before).await.ok(),
        None => None,
    };
    let listener = match same_port {
        Some(same_port) => same_port,
        None => TcpListener::bind(address).await.map_err(failed)?,
    };
    let address = listener.local_addr().map_err(failed)?;
    let name = options.name.clone().unwrap_or_else(|| address.to_string());
    let itself = |other: &String| *other == name || *other == address.to_string();
    if known.is_none() && !options.join.is_empty() && options.join.iter().all(itself) {
        return Err(ClusterError::Itself(name));
    }
    fs::create_dir_all(&dir).map_err(ClusterError::io(&dir))?;
    let new_name = || Some(format!("{:016x}", rand::random::<u64>()));
    let mut identity = match known {
        Some(known) => Identity { address: Some(address), ..known },
        None => {
            let alone = options.join.is_empty();
            // 53 bits, which every JSON parser keeps exact.
            let node = rand::random::<u64>() >> 11;
            let cluster = alone.then(new_name).flatten();
            let new = Identity { node, cluster, address: Some(address), ..Identity::default() };
            if has_rows {
                maintenance::mark_unlogged_rows(&dir).map_err(ClusterError::io(&dir))?;
                IdempotencyKeys::forget_log(store)?;
            }
            new.write(&dir).map_err(ClusterError::io(&file))?;
            new
        }
    };
    identity.sharded |= share.is_some();
    identity.group = identity.group.or(own_group.map(|group| group.name.clone()));
    let node_id = identity.node;
    let secret = options.secret.clone().unwrap_or_default();
    let handshaker = Arc::new(Handshaker {
        node: node_id,
        name: name.clone(),
        http: options.http.clone(),
        cluster: Mutex::new(identity.cluster.clone()),
        is_sharded: identity.sharded.into(),
        tls: Tls::new(&secret, extensions.encrypt),
        secret,
        ..Handshaker::default()
    });
    if let Some(before) = before.filter(|before| *before != address) {
        // Two recorders with one node id would vote twice.
        let other = Peer::new(before.to_string(), Some(node_id), handshaker.clone());
        if other.probe(Request::Status).await.is_ok() {
            return Err(ClusterError::Copy { dir: store.dir().to_owned(), address: before });
        }
    }
    let repair = repair::prepare(&dir, node_id)?;
    let log = Log::open(&dir, options.keep_log_bytes)?;
    log.report_to(store.activity().clone());
    let ahead = repair.as_ref().map_or(0, |it| it.ahead);
    let last = log.last().map_or(0, |last| last.index).max(ahead);
    store.expire_by_log();
    let machine = StateMachine::open(store.clone(), &dir, &log, last)?;
    let shared = machine.shared();
    let applied = *shared.applied_index.borrow();
    if crate::raft::tier_wait::may_wait(store, &log, applied) {
        log.forget_committed();
    }
    let tasks = Tasks::new(Handle::current());
    let network = Network {
        handshaker: handshaker.clone(),
        store: store.clone(),
        log: log.clone(),
        tasks: tasks.clone(),
        peers: HashMap::new(),
    };
    let start = |error: &dyn std::fmt::Display| ClusterError::Start(error.to_string());
    let config = Config { enable_elect: repair.is_none(), ..config() };
    let raft = Raft::new(node_id, Arc::new(config), network, log.clone(), machine).await;
    let raft = raft.map_err(|error| start(&error))?;
    let begun = raft.is_initialized().await.map_err(|error| start(&error))?;
    if identity.group.is_none() && (begun || options.join.is_empty()) {
        // A log without a group's name is from a release without groups.
        let given = extensions.group.clone().filter(|_| !begun);
        identity.group = given.or(Some(FIRST_GROUP.into()));
        identity.write(&dir).map_err(ClusterError::io(&file))?;
    }
    if let Some((own, wanted)) = identity.group.clone().zip(extensions.group.clone())
        && own != wanted
    {
        return Err(ClusterError::OtherGroup { dir: store.dir().to_owned(), own, wanted });
    }
    handshaker.group.lock().clone_from(&identity.group);
    let link = Link::new(handshaker.clone(), tasks.clone());
    share.as_ref().map(|share| link.learn(share.map.clone().into()));
    let groups = GroupTasks::new(extensions.records, extensions.sharding);
    let proposer = Proposer::new(raft.clone(), link, groups, shared, store);
    *proposer.repair.lock() = repair;
    proposer.unsynced.store(extensions.gossip.len(), Ordering::Release);
    let states = extensions.gossip.clone();
    let handler = RpcHandler::new(proposer.clone(), store.clone(), log.clone(), states);
    tasks.spawn(listen(listener, handshaker, Arc::new(handler), tasks.clone()));
    if !begun && options.join.is_empty() {
        if identity.sharded && share.is_none() {
            let what =
                "this folder has begun to join a cluster: give --join, or use an empty folder";
            return Err(ClusterError::Start(what.into()));
        }
        if identity.cluster.is_none() {
            // An earlier start was to join a cluster, and never did.
            identity.cluster = new_name();
            identity.write(&dir).map_err(ClusterError::io(&file))?;
            proposer.handshaker.cluster.lock().clone_from(&identity.cluster);
        }
        let members = BTreeMap::from([(node_id, BasicNode::new(&name))]);
        raft.initialize(members).await.map_err(|error| start(&error))?;
    }
    for (name, state) in extensions.gossip {
        tasks.spawn(gossip::pull(proposer.clone(), name, state));
    }
    tasks.spawn(heal::watch(proposer.clone(), store.clone(), log.clone()));
    tasks.spawn(maintenance::run(proposer.clone(), store.clone(), log, options.keep_log_bytes));
    tasks.spawn(watch::poll_peers(proposer.clone()));
    tasks.spawn(watch::follow_elections(proposer.clone(), store.activity().clone()));
    tasks.spawn(expiry::run(proposer.clone(), store.clone()));
    tasks.spawn(checksums::leader::run(proposer.clone()));
    tasks.spawn(failure_detector::run(proposer.clone()));
    tasks.spawn(file_shipping::ship(proposer.clone(), store.clone()));
    tasks.spawn(volumes::reconcile::run(proposer.clone(), store.clone()));
    tasks.spawn(volumes::leader::run(proposer.clone(), store.clone()));
    shards::spawn_tasks(&proposer);
    let is_restored = own_group.is_some_and(|group| group.nodes.is_empty());
    let (group, seeds, restored) = (extensions.group, options.join, share.filter(|_| is_restored));
    tasks.spawn(Joiner { proposer: proposer.clone(), identity, group, seeds, restored }.run());
    Ok((proposer, address))
}
