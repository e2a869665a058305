//! The index entry that says which correction the listed files have had last.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LastCorrection {
    /// A reader that finds another count forgets the tables that it knows.
    pub count: u64,
    pub summary: String,
    pub position: Option<LogPosition>,
}

/// Identifies a command of a replicated log. The session tells it from one in the log of another cluster, as after a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPosition {
    pub entry: u64,
    pub session: u64,
    /// The number of the command in its session.
    pub number: u64,
}
