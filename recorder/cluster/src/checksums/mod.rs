//! Replicas compare checksums of their rows at one position of the log
//! (`docs/decisions/0040-replica-checksums.md`).
//!
//! The `leader` announces a round to each `replica`, and commits a [`ChecksumOrder`]. Each replica
//! takes a snapshot when it applies that, and reads it in the background. The leader collects the
//! checksums, and sends out the `verdict`. Old data that not all replicas have is compared in `parts`.

pub mod leader;
mod parts;
mod replica;
mod schedule;
mod verdict;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tidewire_store::StoreError;
use tidewire_store::replication::checksum::{Checksum, PartChecksums, Scope};

pub use leader::ComparisonRequests;
pub use replica::ChecksumReplica;
use verdict::ReplicaVerdict;

/// Why a round fails, or leaves a replica out. In the texts, "it" is that replica.
#[derive(Debug, thiserror::Error)]
pub enum ChecksumError {
    #[error("it has restarted, or another comparison has begun")]
    OtherRound,
    #[error("it lags behind the leader")]
    Lagging,
    #[error("its checksums were collected before")]
    AlreadyCollected,
    #[error("it has panicked")]
    Panicked,
    #[error("it sent an unexpected response")]
    UnexpectedResponse,
    /// The computation could not be started, for this reason.
    #[error("{0}")]
    NotStarted(String),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// The command in the Raft log at which the replicas take their snapshots.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChecksumOrder {
    /// A random number that identifies the round.
    pub round: u64,
    /// The data that all replicas must have, and that is therefore compared.
    pub scope: Scope,
    /// No user waits for this round, so it yields the CPU to writes and queries.
    #[serde(default)]
    pub is_routine: bool,
}

/// The steps of a round, in order.
#[derive(Debug, Serialize, Deserialize)]
pub enum ChecksumRequest {
    /// Asks for the data that the replica must have. `now` is the leader's clock.
    Announce {
        now: i64,
    },
    /// Polls for the checksums.
    Collect,
    /// Asks for the checksums of the old data, once those of the rest are collected.
    CollectParts,
    Verdict(ReplicaVerdict),
    /// The replica's copies of these volumes differ from the majority.
    OutvotedCopies(BTreeSet<u64>),
}

#[derive(Debug, Serialize, Deserialize)]
pub enum ChecksumResponse {
    Scope(Scope),
    Pending,
    Checksums(Vec<Checksum>),
    Parts(Vec<PartChecksums>),
    Done,
}
