//! Where a recorder meets the others.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::Gossip;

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
    /// Where it listens, and where the others reach it.
    pub address: SocketAddr,
    /// A name with a port under which the others reach it, where its address may change.
    pub name: Option<String>,
    /// Where programs write and ask, for people who look after the cluster.
    pub http: String,
    /// Recorders of the cluster that it joins. Without any, it begins a cluster of its own. Once it belongs to one,
    /// this has no effect.
    pub join: Vec<String>,
    /// What all recorders of the cluster know, and nobody else. Beyond loopback it has to be there.
    pub secret: Option<String>,
    /// Bytes of the log that are kept for recorders that come back. One that missed more gets all files anew.
    pub keep_log_bytes: u64,
}

/// Further settings, for [`Cluster::start_with`](crate::Cluster::start_with).
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Extensions {
    /// Talk to other recorders over TLS only. The key is derived from the secret.
    pub encrypt: bool,
    /// State beside the rows that is kept the same on all recorders, by name.
    pub gossip: BTreeMap<String, Arc<dyn Gossip>>,
}

impl std::fmt::Debug for Extensions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Extensions {{ encrypt: {}, gossip: {:?} }}", self.encrypt, self.gossip.keys())
    }
}

impl ClusterOptions {
    /// A cluster of its own.
    pub fn new(address: SocketAddr) -> Self {
        Self {
            address,
            name: None,
            http: String::new(),
            join: Vec::new(),
            secret: None,
            keep_log_bytes: 256 << 20,
        }
    }
}

impl std::fmt::Debug for ClusterOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The secret stays one.
        let Self { address, join, keep_log_bytes, .. } = self;
        write!(
            f,
            "ClusterOptions {{ {address}, join: {join:?}, keep_log_bytes: {keep_log_bytes} }}"
        )
    }
}
