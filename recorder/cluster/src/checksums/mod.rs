//! Replicas compare checksums of their rows at one position of the log (`docs/decisions/0040-replica-checksums.md`).
//!
//! The `leader` announces a round to each `replica`, and commits a [`ChecksumOrder`]. Each replica takes a snapshot when it applies
//! that, and reads it in the background. The leader collects the checksums, and sends out the `verdict`.

pub mod leader;
mod replica;
mod schedule;
mod verdict;

use serde::{Deserialize, Serialize};
use tidewire_store::replication::checksum::{Checksum, Scope};

pub use leader::Requests;
pub use replica::Replica;
use verdict::Verdict;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChecksumOrder {
    /// A random number.
    pub round: u64,
    pub scope: Scope,
    /// No user waits for this round, so it yields the CPU to writes and queries.
    #[serde(default)]
    pub is_routine: bool,
}

/// The steps of a round, in order.
#[derive(Debug, Serialize, Deserialize)]
pub enum ChecksumRequest {
    /// `now` is the leader's clock.
    Announce {
        now: i64,
    },
    Collect,
    Verdict(Verdict),
}

#[derive(Debug, Serialize, Deserialize)]
pub enum ChecksumResponse {
    Scope(Scope),
    Pending,
    Checksums(Vec<Checksum>),
    Done,
}
