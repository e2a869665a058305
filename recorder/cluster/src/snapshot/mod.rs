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
//! cluster/copy-<random>/        a [`ScratchFolder`], such as the files that are being sent
//! cluster/incoming/recording/   the files that have been received
//! cluster/incoming/ready.json   exists once they are complete
//! cluster/before/               the replaced files, while they are [set aside](set_aside)
//! ```

mod install;
mod receive;
mod send;
mod set_aside;

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_store::{Problem, Store};

use crate::raft::Vote;
use crate::raft::applied::AppliedState;
pub use install::prepare;
pub use receive::IncomingSnapshot;
pub use send::send;
pub use set_aside::SetAside;

/// The names of scratch folders begin with this.
const COPY_DIR_PREFIX: &str = "copy-";

const INCOMING_DIR: &str = "incoming";
const RECORDING_DIR: &str = "recording";
/// The old files gather here, inside the staging folder, before they are set aside.
const REPLACED_DIR: &str = "replaced";
const READY_FILE: &str = "ready.json";

/// The replicated files and folders of a recording.
const REPLICATED_PARTS: [&str; 7] =
    ["journal", "catalog.twl", "parts", "index", VOLUMES_FILE, ROLLUPS_FILE, "tidewire.json"];

const VOLUMES_FILE: &str = "volumes.json";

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
    /// Damage has kept the receiver from applying an entry to its own recording.
    #[serde(default)]
    has_unapplied_entry: bool,
}

/// The path of a temporary folder among a recorder's state. It is removed when this is dropped, or
/// else at the next start.
pub struct ScratchFolder(PathBuf);

impl ScratchFolder {
    pub fn new(cluster_dir: &Path) -> Self {
        Self(cluster_dir.join(format!("{COPY_DIR_PREFIX}{:016x}", rand::random::<u64>())))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for ScratchFolder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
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
