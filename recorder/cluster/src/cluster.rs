//! The public handle on a member of a cluster: starts it, reports its state, and stops it.
//!
//! Callers need no async runtime, since a [`Cluster`] owns one. While it runs, every write of
//! the store goes through the Raft log.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::{Duration, Instant};

use openraft::error::Fatal;
use serde::Serialize;
use tidewire_store::Store;
use tidewire_store::replication::{ClusterServices, ReplicatedLog};
use tidewire_store::volumes::TierAccess;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use crate::identity::Identity;
use crate::raft::files::CLUSTER_DIR;
use crate::recorder::Recorder;
use crate::services::{RunningServices, StoppedServices};
use crate::shards::MemberShards;
use crate::{ClusterError, ClusterOptions, Extensions, snapshot, startup};

/// Threads for RPCs and log writes.
const WORKER_THREADS: usize = 4;

/// Each step of the shutdown is abandoned after this long.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(10);

const MAX_GROUP_NAME_BYTES: usize = 32;

/// A member of a cluster, until it is stopped or dropped.
#[derive(Debug)]
pub struct Cluster {
    store: Arc<Store>,
    recorder: Arc<Recorder>,
    address: SocketAddr,
    /// This is `None` only during the drop, which consumes the runtime.
    runtime: Option<Runtime>,
}

/// A handle on the cluster's membership. It keeps neither the cluster nor the store alive.
#[derive(Clone, Debug)]
pub struct View(pub(crate) Arc<Recorder>);

impl View {
    /// The handles through which a server reaches the cluster.
    pub fn services(&self) -> ClusterServices {
        ClusterServices::of(Arc::new(RunningServices(self.0.clone())))
    }

    /// The name of this recorder's group, once it has joined one.
    pub fn group(&self) -> Option<String> {
        self.0.group_name()
    }

    /// The current membership.
    pub fn status(&self) -> Status {
        let metrics = self.0.raft.metrics().borrow().clone();
        let members = metrics.membership_config.membership();
        Status {
            node: self.0.node_id,
            leader: metrics.current_leader,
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
    /// Installs a snapshot that was received. Call this before opening the recording in `dir`.
    ///
    /// # Errors
    /// An I/O error.
    pub fn prepare(dir: impl AsRef<Path>) -> Result<(), ClusterError> {
        Self::prepare_tiered(dir, TierAccess::default())
    }

    /// Prepares like [`Self::prepare`] a recording that may have a tier, whose volumes a snapshot
    /// can make outdated.
    ///
    /// # Errors
    /// An I/O error.
    pub fn prepare_tiered(dir: impl AsRef<Path>, tier: TierAccess) -> Result<(), ClusterError> {
        snapshot::prepare(dir.as_ref(), tier)
    }

    /// Starts replicating a store.
    ///
    /// # Errors
    /// The address cannot be used, a store that is not empty would join a cluster, or the Raft log
    /// is damaged.
    pub fn start(store: &Arc<Store>, options: ClusterOptions) -> Result<Self, ClusterError> {
        Self::start_with(store, options, Extensions::default())
    }

    /// Starts like [`Self::start`], with further settings such as encryption or gossiped state.
    ///
    /// # Errors
    /// It fails like [`Self::start`], and if encryption is requested without a secret.
    pub fn start_with(
        store: &Arc<Store>,
        options: ClusterOptions,
        extensions: Extensions,
    ) -> Result<Self, ClusterError> {
        validate(&options, &extensions)?;

        let address = options.address;
        let runtime = Builder::new_multi_thread()
            .worker_threads(WORKER_THREADS)
            .thread_name("cluster")
            .enable_all()
            .build()
            .map_err(|source| ClusterError::Listen { address, source })?;
        let started = runtime.block_on(startup::start(store, options, extensions));
        let (recorder, address) = match started {
            Ok(started) => started,
            Err(error) => {
                runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
                return Err(error);
            }
        };

        let cluster = Self { store: store.clone(), recorder, address, runtime: Some(runtime) };
        store.set_cluster(Some(cluster.view().services()));
        Ok(cluster)
    }

    /// The address it listens on, with the chosen port if port 0 was given.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Whether this recorder has received a snapshot, or was deposed while it sent one. The store
    /// then has to be closed, and reopened after [`Self::prepare`].
    pub fn is_replaced(&self) -> bool {
        self.recorder.is_replaced.load(Ordering::Acquire)
            || self.recorder.has_lost_replication_stream()
    }

    /// Whether another recorder declared this one dead while it was suspended. Its participant on
    /// the bus is then no longer known.
    pub fn is_declared_dead(&self) -> bool {
        self.recorder.is_declared_dead.load(Ordering::Acquire)
    }

    /// Waits until this recorder has applied the leader's log, so that its reads are no staler than
    /// its peers' or its own before a restart. Without a quorum it returns after `max_wait`.
    pub fn catch_up(&self, max_wait: Duration) {
        let until = Instant::now() + max_wait;
        while Instant::now() < until && !self.is_replaced() && self.failure().is_none() {
            if self.recorder.why_unwritable().is_none() {
                return RunningServices(self.recorder.clone()).catch_up();
            }
            sleep(CATCH_UP_POLL_INTERVAL);
        }
    }

    /// Tells the replicas now how far data has aged, if this recorder leads. A simulation cannot
    /// wait for the next order.
    #[doc(hidden)]
    pub fn order_expiry(&self) {
        if let Some(runtime) = &self.runtime {
            runtime.block_on(crate::expiry::commit_order(&self.recorder, &self.store));
        }
    }

    /// The fatal error for which this recorder should stop, if any.
    pub fn failure(&self) -> Option<String> {
        if let Some(error) = self.recorder.fatal_error.lock().clone() {
            return Some(error);
        }

        let metrics = self.recorder.raft.metrics();
        let running = metrics.borrow().running_state.clone();
        let why = match running {
            // The channel has closed although Raft's task has reported no end.
            Ok(()) if metrics.has_changed().is_err() => "it has panicked".to_owned(),
            Ok(()) | Err(Fatal::Stopped) => return None,
            Err(_) if self.recorder.has_lost_replication_stream() => return None,
            Err(error) => error.to_string(),
        };
        Some(format!(
            "this recorder can no longer apply the Raft log: {why}; restart it, and if that does \
             not help, keep its folder and join with an empty one"
        ))
    }

    /// Whether a recording belongs to a cluster.
    pub fn is_member(dir: impl AsRef<Path>) -> bool {
        dir.as_ref().join(CLUSTER_DIR).join(Identity::FILE).exists()
    }

    /// Returns the node id of the recorder of a folder, or `None` if that belongs to no cluster.
    ///
    /// # Errors
    /// The recorder's files cannot be read.
    #[doc(hidden)]
    pub fn node_id(dir: &Path) -> Result<Option<u64>, ClusterError> {
        let identity = Identity::read(&dir.join(CLUSTER_DIR))?;
        Ok(identity.map(|identity| identity.node))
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
        View(self.recorder.clone())
    }

    /// Leaves replication. The store refuses writes from now on, since they would not be
    /// replicated.
    pub fn stop(self) {
        drop(self);
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let shards = Arc::new(MemberShards(self.recorder.clone()));
        let stopped = StoppedServices { tier: self.recorder.tier(), shards };
        self.store.set_cluster(Some(ClusterServices::of(Arc::new(stopped))));
        self.recorder.shard_state.standby.report_unsent();

        // From now on the store neither ships its flushed files nor waits for the leader's.
        self.store.on_flush(None);
        self.store.expect_shipped_files(false);

        if let Some(runtime) = self.runtime.take() {
            let raft = self.recorder.raft.clone();
            let _ = runtime.block_on(async { timeout(SHUTDOWN_TIMEOUT, raft.shutdown()).await });
            // A task that is doing blocking work would panic if its runtime ended first.
            let tasks = &self.recorder.link.tasks;
            let _ = runtime.block_on(async { timeout(SHUTDOWN_TIMEOUT, tasks.stop()).await });
            runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
        }

        // A recorder that catches up gets the whole log as one batch, which would hold the store
        // for minutes.
        self.recorder.is_stopped.store(true, Ordering::Relaxed);
        self.recorder.checksums.stop();

        if self.is_replaced()
            && let Err(error) = self.recorder.save_acknowledged_index()
        {
            tracing::warn!(%error, "queries may lack the newest rows until the recorder has caught up");
        }
    }
}

/// Whether a replica group may have this name.
pub fn is_group_name(name: &str) -> bool {
    let is_plain = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || b"-_".contains(&c);
    (1..=MAX_GROUP_NAME_BYTES).contains(&name.len()) && name.bytes().all(is_plain)
}

/// Refuses settings that are wrong whatever the recording's folder holds.
fn validate(options: &ClusterOptions, extensions: &Extensions) -> Result<(), ClusterError> {
    let has_secret = options.secret.as_ref().is_some_and(|secret| !secret.is_empty());
    if extensions.encrypt && !has_secret {
        return Err(ClusterError::NoKey);
    }
    if let Some(name) = &extensions.group
        && !is_group_name(name)
    {
        return Err(ClusterError::GroupName(name.clone()));
    }

    let address = options.address;
    if address.ip().is_unspecified() {
        return Err(ClusterError::Nowhere(address));
    }
    if !address.ip().is_loopback() && !has_secret {
        return Err(ClusterError::NoSecret(address));
    }
    Ok(())
}
