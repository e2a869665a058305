//! The index entry that says which correction the listed files have had last.
//!
//! A *correction* changes history: it deletes rows by value, renames or drops. It replaces the
//! files and this entry in one commit of the index.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LastCorrection {
    /// The number of corrections so far. A reader that finds another count forgets the tables that
    /// it knows.
    pub count: u64,
    /// What the correction did, in words for the user.
    pub summary: String,
    /// The command that asked for it, if the recording is a replica.
    pub position: Option<LogPosition>,
}

/// Identifies a command of a replicated log. The session tells it from one in the log of another
/// cluster, as after a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPosition {
    /// The index of the log entry that has the command.
    pub entry: u64,
    pub session: u64,
    /// The number of the command in its session.
    pub number: u64,
}
