//! `node.json`: which recorder a folder belongs to.

use std::net::SocketAddr;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::raft::files;

/// The name of a cluster's first group, unless it is given one.
pub const FIRST_GROUP: &str = "a";

/// A recorder's node id, and the names of its cluster and group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Identity {
    pub node: u64,
    pub cluster: Option<String>,
    /// Where it listened last.
    #[serde(default)]
    pub address: Option<SocketAddr>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// It joined a cluster that had a shard map, so it is not ready before its log has one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sharded: bool,
}

impl Identity {
    pub const FILE: &str = "node.json";

    pub fn write(&self, dir: &Path) -> std::io::Result<()> {
        files::write(&dir.join(Self::FILE), self)
    }
}
