//! The members of a cluster.

use std::fmt::Debug;

use serde::{Deserialize, Serialize};

/// Is told of those that have died.
pub type Mourn = Box<dyn Fn(&str) + Send + Sync>;

/// One of those that keep the same rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Where the others reach it.
    pub address: String,
    /// Whether it is the one that tells this.
    pub here: bool,
    /// Whether all writes go through it.
    pub leads: bool,
    /// Whether it counts when most have to agree. One that has just joined catches up first.
    pub votes: bool,
    /// Whether it answers. If not, the rest is empty.
    pub answers: bool,
    /// Entries of the common log that it has not carried out yet.
    pub behind: u64,
    /// Whether its disk is full.
    pub full: bool,
    /// Where programs write and ask, as it listens there itself.
    pub http: String,
    /// Bytes of its recording.
    pub bytes_on_disk: u64,
    /// Bytes that its disk has left, if it says so.
    #[serde(default)]
    pub free_bytes: Option<u64>,
    /// Volumes that it keeps for the others. `None` if its release knows of none.
    #[serde(default)]
    pub volumes: Option<u64>,
    /// Volumes on their way to it, or about to go.
    #[serde(default)]
    pub moving: u64,
    /// Whether others take over what it keeps, so that it can leave.
    #[serde(default)]
    pub leaves: bool,
}

/// Why a cluster stays as it is.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StaysError {
    /// Nobody is there.
    #[error("the cluster has no recorder at {address}; it has {known}")]
    Unknown {
        /// Where it should be.
        address: String,
        /// The addresses that there are.
        known: String,
    },
    /// It would ask to come back.
    #[error("{0} still runs: stop it first")]
    Runs(String),
    /// Most of the others, and of all with it, have to agree.
    #[error("too few recorders of the cluster answer ({0}): start more of them first")]
    Alone(String),
    /// It makes no sense.
    #[error("{0}")]
    Impossible(String),
}
