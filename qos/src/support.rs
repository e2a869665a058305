//! Which policies the bus supports on which transport, according to its conformance suite.
//!
//! The suite tries each policy, and its findings are kept in `qos/support.json`, which is compiled
//! in.
//!
//! ```
//! use tidewire_qos::policy::Policy;
//! use tidewire_qos::support::{Support, table};
//!
//! let reliable = table().iter().filter(|e| e.policy == Policy::Reliability && e.value == "RELIABLE");
//! assert!(reliable.clone().count() >= 8 && reliable.clone().all(|e| e.support == Support::Kept));
//! ```

use std::fmt;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};

use crate::policy::Policy;

/// The level of support for a policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Support {
    /// Supported as the standard specifies.
    Kept,
    /// Supported, with the exceptions in the note.
    Mostly,
    /// Accepted; the standard lets a transport do nothing about it.
    Hint,
    /// Rejected when the endpoint is created, or at the call that needs it.
    Refused,
    /// The policy has no meaning in this combination.
    NotApplicable,
}

impl fmt::Display for Support {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Kept => "kept",
            Self::Mostly => "mostly",
            Self::Hint => "hint",
            Self::Refused => "refused",
            Self::NotApplicable => "-",
        })
    }
}

/// One finding of the suite.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The policy.
    pub policy: Policy,
    /// The value or the aspect of the policy that was tried; empty where there is only one.
    pub value: String,
    /// `shm`, or the name of a DDS backend.
    pub transport: String,
    /// Whether the endpoints were typed, rather than raw.
    pub typed: bool,
    /// Whether the topic had a key.
    pub keyed: bool,
    /// What was found.
    pub support: Support,
    /// The remedy, or what is to be known; may be empty.
    pub note: String,
}

/// All findings, in the order of the suite.
pub fn table() -> &'static [Entry] {
    static TABLE: OnceLock<Vec<Entry>> = OnceLock::new();
    // The test below fails if the file cannot be parsed.
    TABLE.get_or_init(|| serde_json::from_str(include_str!("../support.json")).unwrap_or_default())
}

/// Formats findings as in `support.json`, one on each line.
pub fn to_json(entries: &[Entry]) -> String {
    let lines: Vec<String> =
        entries.iter().filter_map(|entry| serde_json::to_string(entry).ok()).collect();
    format!("[\n{}\n]\n", lines.join(",\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_read_and_names_every_policy() {
        for policy in Policy::ALL {
            assert!(table().iter().any(|entry| entry.policy == *policy), "{policy}");
        }
        assert_eq!(serde_json::from_str::<Vec<Entry>>(&to_json(table())).unwrap(), table());
    }
}
