//! Snapshots: whole recordings, for followers that need purged entries or have damaged files.
//!
//! A snapshot is the recording's files, and the `AppliedState` that says which entries they
//! contain. It takes three steps:
//!
//! 1. The sender hard-links its files into a folder, and sends them ([`mod@send`]).
//! 2. The receiver stages them beside its own recording ([`receive`]).
//! 3. The receiver restarts, and moves them into place before it opens the recording ([`install`]).
//!
//! ```text
//! cluster/copy-<random>/        the files that are being sent
//! cluster/incoming/recording/   the files that have been received
//! cluster/incoming/ready.json   exists once they are complete
//! cluster/before/               the replaced files, if they are still needed
//! ```

mod install;
mod receive;
mod send;

use serde::{Deserialize, Serialize};
use tidewire_store::{Problem, Store};

use crate::raft::Vote;
use crate::raft::applied::AppliedState;
pub use install::prepare;
pub use receive::IncomingSnapshot;
pub use send::send;

/// Prefix of the folders of snapshots being sent.
const COPY_DIR_PREFIX: &str = "copy-";

/// The recording that a snapshot replaced, for as long as it may have the only copy of a volume.
pub const REPLACED_DIR: &str = "before";

const INCOMING_DIR: &str = "incoming";
const RECORDING_DIR: &str = "recording";
const READY_FILE: &str = "ready.json";

/// The replicated files and folders of a recording.
const REPLICATED_PARTS: [&str; 7] =
    ["journal", "catalog.twl", "parts", "index", "volumes.json", ROLLUPS_FILE, "tidewire.json"];

/// Older releases refuse this file in a snapshot, and never ask to be healed.
const ROLLUPS_FILE: &str = "rollups.json";

/// Marks a snapshot that was received completely.
#[derive(Serialize, Deserialize)]
struct Ready {
    /// The sender's vote.
    vote: Vote,
    saved: AppliedState,
    #[serde(default)]
    purpose: Purpose,
}

/// Why a snapshot is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// The receiver needs purged entries. Its own log is discarded.
    #[default]
    CatchUp,
    /// The receiver's files are damaged. Its log stays, since it has acknowledged those entries.
    Heal,
}

/// Known damage in the files that recorders send each other.
pub fn damage(store: &Store) -> Option<Problem> {
    let is_sent = |problem: &Problem| {
        REPLICATED_PARTS.iter().any(|part| problem.file.starts_with(store.dir().join(part)))
    };
    store.damage().into_iter().find(is_sent)
}
