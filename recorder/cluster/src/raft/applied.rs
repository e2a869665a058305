//! The state machine's metadata: the content of `applied.json`, and of a snapshot beside its files.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{BasicNode, SnapshotMeta, StoredMembership};
use serde::{Deserialize, Serialize};
use tidewire_store::correction::LogPosition;
use tidewire_store::replication::shards::Share;

use super::LogId;
use super::writers::SeenWriters;
use crate::command::CommandHeader;
use crate::volumes::Placement;

/// A session that proposed nothing for this many entries has ended, since retries last only seconds. Clocks can jump, so entries
/// are counted.
const SESSION_EXPIRY_ENTRIES: u64 = 1_000_000;

/// The recording contains every entry up to `applied`, and maybe parts of later ones. Applying those again changes nothing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AppliedState {
    pub applied: Option<LogId>,
    pub members: StoredMembership<u64, BasicNode>,
    /// Client sessions, which detect a command that was proposed twice.
    #[serde(default)]
    senders: BTreeMap<u64, Session>,
    #[serde(default)]
    pub writers: SeenWriters,
    #[serde(default)]
    pub placement: Placement,
    /// The recording may contain parts of the entries up to this one.
    #[serde(default)]
    pub ahead: u64,
    /// The recording contains this volume, and so everything before it: see [`super::contained`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contained_volume: Option<u64>,
    /// The same for a correction, until the state machine has reached it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contained_correction: Option<LogPosition>,
    /// The last entry that deleted rows or wrote rollups. Rollups that were computed before it are left out.
    #[serde(default)]
    pub rollups_changed: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Share>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Session {
    /// Commands before this number are duplicates.
    settled: u64,
    /// The commands from there on that were applied.
    done: BTreeSet<u64>,
    /// Those of them that were stale.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    stale: BTreeSet<u64>,
    /// The last entry with a command of this session.
    entry: u64,
}

impl AppliedState {
    pub const FILE: &str = "applied.json";

    pub fn applied_index(&self) -> u64 {
        self.applied.map_or(0, |id| id.index)
    }

    /// Whether a command in an entry appears for the first time. The result is the same on all recorders.
    pub fn is_new(&mut self, head: &CommandHeader, entry: u64) -> bool {
        let sender = self.senders.entry(head.sender).or_default();
        let is_new = head.number >= sender.settled && sender.done.insert(head.number);
        if head.settled > sender.settled {
            sender.settled = head.settled;
            sender.done = sender.done.split_off(&head.settled);
            sender.stale = sender.stale.split_off(&head.settled);
        }
        if entry > sender.entry {
            sender.entry = entry;
            self.senders.retain(|_, sender| entry - sender.entry < SESSION_EXPIRY_ENTRIES);
        }
        is_new
    }

    /// Whether a command was routed by another shard map than this group's. A retry gets the result of the first attempt.
    pub fn is_stale(&mut self, head: &CommandHeader, entry: u64) -> bool {
        let session = self.senders.get(&head.sender);
        if let Some(session) = session.filter(|session| session.done.contains(&head.number)) {
            return session.stale.contains(&head.number);
        }
        let fits = match (&self.share, head.fence) {
            (None, fence) => fence.is_none() || head.map.is_some(),
            (Some(_), None) => head.is_upkeep(),
            (Some(Share { group, map }), Some(fence)) => {
                fence.group == *group
                    && fence.version.is_none_or(|version| version == map.version)
                    && head.map.as_ref().is_none_or(|new| new.version > map.version)
            }
        };
        if !fits && self.is_new(head, entry) {
            self.senders.entry(head.sender).or_default().stale.insert(head.number);
        }
        !fits
    }

    pub fn meta(&self) -> SnapshotMeta<u64, BasicNode> {
        let id = self.applied.map_or_else(String::new, |applied| applied.to_string());
        SnapshotMeta {
            last_log_id: self.applied,
            last_membership: self.members.clone(),
            snapshot_id: id,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_counts_once() {
        let mut saved = AppliedState::default();
        let mut entry = 0;
        let mut is_new = |sender, number, settled| {
            entry += 1;
            saved.is_new(
                &CommandHeader { sender, number, settled, ..CommandHeader::default() },
                entry,
            )
        };
        assert!(is_new(1, 2, 1) && is_new(1, 1, 1) && is_new(2, 1, 1));
        assert!(!is_new(1, 1, 1) && !is_new(1, 2, 1));
        assert!(is_new(1, 5, 5));
        // Its proposer has given up on it.
        assert!(!is_new(1, 4, 1));
        assert!(is_new(1, 6, 5) && !is_new(1, 5, 5));
    }
}
