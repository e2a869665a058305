//! What a cluster reports about its members, for status pages and health checks.

use std::collections::BTreeMap;
use std::fmt::Debug;

use serde::{Deserialize, Serialize};

/// A callback that gets the name of a failed peer.
pub type OnPeerDown = Box<dyn Fn(&str) + Send + Sync>;

/// A recorder in a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The recorder's address for peers.
    pub address: String,
    /// Whether it is the recorder that reports this list.
    pub here: bool,
    /// Whether it is the leader.
    pub leads: bool,
    /// Whether it counts for the quorum. A new member is a learner until it has caught up.
    pub votes: bool,
    /// Whether it responds. If not, the fields below are empty.
    pub answers: bool,
    /// Log entries that it has not applied yet.
    pub behind: u64,
    /// Whether its disk refuses writes.
    pub full: bool,
    /// The recorder's address for clients, as it has bound it.
    pub http: String,
    pub bytes_on_disk: u64,
    /// Free space on its disk, if it reports that.
    #[serde(default)]
    pub free_bytes: Option<u64>,
    /// The number of volumes that it holds. `None` if its release has no volumes.
    #[serde(default)]
    pub volumes: Option<u64>,
    /// Volumes that are moving to or from it.
    #[serde(default)]
    pub moving: u64,
    /// Whether it is being drained, so that it can leave.
    #[serde(default)]
    pub leaves: bool,
}

/// The cluster as a recorder has lately seen it.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ClusterCondition {
    pub has_leader: bool,
    pub is_leader: bool,
    /// The recorders of its group that count for the quorum.
    pub voters: usize,
    pub reachable_voters: usize,
    /// Log entries that it has not applied yet.
    pub entries_behind: u64,
    /// For each other replica group by name, whether a majority of it responds.
    pub other_groups: BTreeMap<String, bool>,
    /// Problems of other recorders and groups that need an operator.
    pub warnings: Vec<String>,
    /// Those of the warnings that tell of another recorder's background work.
    pub failing_peers: Vec<String>,
}

/// Why a change of membership or placement failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MembershipError {
    /// No member has this address. `known` lists those that exist.
    #[error("the cluster has no recorder at {address}; it has {known}")]
    Unknown { address: String, known: String },
    /// The member still runs and would rejoin.
    #[error("{0} is still running: stop it first")]
    Runs(String),
    /// There is no quorum, in the old or in the new membership.
    #[error("the cluster has no quorum ({0}): start more recorders first")]
    Alone(String),
    /// The request is invalid.
    #[error("{0}")]
    Impossible(String),
}
