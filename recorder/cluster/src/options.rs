//! Settings of a cluster member.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use tidewire_store::replication::shards::Sharding;

use crate::Gossip;

const DEFAULT_KEEP_LOG_BYTES: u64 = 256 << 20;

/// The current setting of how series are divided among groups. `None` keeps that of the shard map.
pub type WantedSharding = Arc<dyn Fn() -> Option<Sharding> + Send + Sync>;

/// Settings of [`Cluster::start`](crate::Cluster::start).
///
/// ```
/// use tidewire_cluster::ClusterOptions;
///
/// let first = ClusterOptions::new("127.0.0.1:9001".parse()?);
/// let second = ClusterOptions {
///     join: vec!["127.0.0.1:9001".into()],
///     ..ClusterOptions::new("127.0.0.1:9002".parse()?)
/// };
/// assert!(first.join.is_empty() && first.secret.is_none());
/// # Ok::<(), std::net::AddrParseError>(())
/// ```
#[derive(Clone)]
pub struct ClusterOptions {
    /// The address on which the recorder listens for its peers.
    pub address: SocketAddr,
    /// A host name with a port under which the peers reach it, if its address may change.
    pub name: Option<String>,
    /// The recorder's HTTP address, which the cluster's status shows.
    pub http: String,
    /// Members of the cluster to join. Without any, it starts a new cluster. Once it is a member,
    /// this has no effect.
    pub join: Vec<String>,
    /// The cluster's shared secret. It is required unless the address is on loopback.
    pub secret: Option<String>,
    /// Bytes of the Raft log that are retained for followers that lag. One that lags further gets a
    /// snapshot.
    pub keep_log_bytes: u64,
}

/// Further settings, for [`Cluster::start_with`](crate::Cluster::start_with).
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Extensions {
    /// Talk to other recorders over TLS only. The key is derived from the secret.
    pub encrypt: bool,
    /// State outside the Raft log that is replicated by gossip, by name.
    pub gossip: BTreeMap<String, Arc<dyn Gossip>>,
    /// The replica group to join or create. Without one, it is that of the recorder that it joins.
    pub group: Option<String>,
    /// Whether this recorder records topics.
    pub records: bool,
    /// Tells how series should be divided among groups. A change applies from the next period on.
    pub sharding: Option<WantedSharding>,
}

impl std::fmt::Debug for Extensions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Extensions {{ encrypt: {}, gossip: {:?} }}", self.encrypt, self.gossip.keys())
    }
}

impl ClusterOptions {
    /// Options that start a new cluster.
    pub fn new(address: SocketAddr) -> Self {
        Self {
            address,
            name: None,
            http: String::new(),
            join: Vec::new(),
            secret: None,
            keep_log_bytes: DEFAULT_KEEP_LOG_BYTES,
        }
    }
}

impl std::fmt::Debug for ClusterOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The secret is left out.
        let Self { address, join, keep_log_bytes, .. } = self;
        write!(
            f,
            "ClusterOptions {{ {address}, join: {join:?}, keep_log_bytes: {keep_log_bytes} }}"
        )
    }
}
