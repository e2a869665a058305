//! `node.json`: which recorder a folder belongs to.

use std::net::SocketAddr;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::ClusterError;
use crate::raft::files;

/// The name of a cluster's first group, unless it is given one.
pub const FIRST_GROUP: &str = "a";

/// Returns a random id of 53 bits, which every JSON parser keeps exact.
pub fn random_id() -> u64 {
    rand::random::<u64>() >> (u64::BITS - f64::MANTISSA_DIGITS)
}

/// A recorder's node id, and the names of its cluster and group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Identity {
    pub node: u64,
    /// A joining recorder has none until it has reached a member.
    pub cluster: Option<String>,
    /// Where the recorder listened last.
    #[serde(default)]
    pub address: Option<SocketAddr>,
    /// A joining recorder has none until it has found its group. Earlier releases stored none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// It joined a cluster that had a shard map, so it is not ready before its log has one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sharded: bool,
    /// An [old peer](crate::old_peers) through which it has begun to join. It must not found a
    /// cluster after a restart either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old_peer: Option<String>,
}

impl Identity {
    pub const FILE: &str = "node.json";

    /// Reads the identity in a cluster folder. Returns `None` if there is none yet.
    pub fn read(dir: &Path) -> Result<Option<Self>, ClusterError> {
        files::read(&dir.join(Self::FILE))
    }

    pub fn write(&self, dir: &Path) -> std::io::Result<()> {
        files::write(&dir.join(Self::FILE), self)
    }
}
