//! Agreeing on one order, by way of openraft: its log, its network and what it carries out.

pub mod again;
pub mod entry;
pub mod files;
pub mod keys;
pub mod log;
pub mod machine;
pub mod network;
pub mod repair;
pub mod saved;
pub mod writers;

use openraft::{BasicNode, Config, SnapshotPolicy};

use crate::order::{Bundle, Done};
use saved::Saved;

openraft::declare_raft_types!(
    /// What goes through the log, and what comes back.
    pub Types:
        D = Bundle,
        R = Vec<Done>,
        NodeId = u64,
        Node = BasicNode,
        SnapshotData = Saved,
);

pub type Raft = openraft::Raft<Types>;
pub type Entry = openraft::Entry<Types>;
pub type LogId = openraft::LogId<u64>;
pub type Vote = openraft::Vote<u64>;
pub type StorageError = openraft::StorageError<u64>;

/// How often the leader is heard, in milliseconds. It also bounds how long openraft waits for an answer to some entries.
const HEARTBEAT: u64 = 200;

/// Without hearing it for the second of these and then up to the second once more, another one becomes leader.
pub const ELECTION: (u64, u64) = (400, 800);

pub fn config() -> Config {
    Config {
        cluster_name: "tidewire".into(),
        heartbeat_interval: HEARTBEAT,
        election_timeout_min: ELECTION.0,
        election_timeout_max: ELECTION.1,
        // A recording can take long to copy.
        install_snapshot_timeout: 3_600_000,
        max_payload_entries: 64,
        // Both are done by bytes, not by entries.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        ..Config::default()
    }
}
