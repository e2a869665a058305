//! The files that a recorder keeps in a recording's folder.

use tidewire_store::checkpoint::Companion;

/// The list of the recording's snapshots.
pub const SNAPSHOTS_FILE: &str = "snapshots.jsonl";

/// The files of this crate that belong into a backup.
pub const COMPANIONS: &[Companion] = &[Companion::File(SNAPSHOTS_FILE)];
