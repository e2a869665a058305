//! Raft, by way of openraft, which runs the elections and the replication.
//!
//! openraft needs three things of us: a [`log`] on disk, a [`network`] to the peers, and a
//! [`state_machine`] that applies committed entries to the store. [`entry`] and [`repair`] belong
//! to the log. Most other modules here are parts of the state machine.

pub mod applied;
pub mod contained;
pub mod entry;
pub mod files;
pub mod idempotency;
pub mod log;
pub mod network;
pub mod repair;
pub mod replay;
pub mod share;
pub mod state_machine;
pub mod tier_wait;
pub mod unapplied;
pub mod writers;

use openraft::{BasicNode, Config, SnapshotPolicy};

use crate::command::{Applied, CommandBatch};
use applied::AppliedState;

openraft::declare_raft_types!(
    /// `D` is what an entry carries, `R` the outcome of each of its commands.
    pub Types:
    D = CommandBatch,
    R = Vec<Applied>,
    NodeId = u64,
    Node = BasicNode,
    SnapshotData = AppliedState,
);

pub type Raft = openraft::Raft<Types>;
pub type Entry = openraft::Entry<Types>;
pub type LogId = openraft::LogId<u64>;
pub type Vote = openraft::Vote<u64>;
pub type StorageError = openraft::StorageError<u64>;

/// This is also openraft's timeout for an AppendEntries RPC.
const HEARTBEAT_INTERVAL_MS: u64 = 200;

const MIN_ELECTION_TIMEOUT_MS: u64 = 400;

/// openraft also adds this to each election timeout, as the leader's lease.
pub const MAX_ELECTION_TIMEOUT_MS: u64 = 800;

/// A snapshot is a whole recording, and can take long to copy.
const SNAPSHOT_TIMEOUT_MS: u64 = 3_600_000;

pub fn config() -> Config {
    Config {
        cluster_name: "tidewire".into(),
        heartbeat_interval: HEARTBEAT_INTERVAL_MS,
        election_timeout_min: MIN_ELECTION_TIMEOUT_MS,
        election_timeout_max: MAX_ELECTION_TIMEOUT_MS,
        install_snapshot_timeout: SNAPSHOT_TIMEOUT_MS,
        max_payload_entries: 64,
        // `maintenance` triggers snapshots and purges, by time and bytes rather than by entries.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        ..Config::default()
    }
}
