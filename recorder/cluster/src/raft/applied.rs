//! The state machine's metadata: the content of `applied.json`, and of a snapshot beside its files.
//!
//! It also decides whether a command is applied at all. A command is skipped if it is a
//! *duplicate*, which its proposer has sent again after a timeout, or if it is *stale*: routed by
//! another version of the shard map than this group's.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{BasicNode, SnapshotMeta, StoredMembership};
use serde::{Deserialize, Serialize};
use tidewire_store::correction::LogPosition;
use tidewire_store::replication::shards::Share;

use super::LogId;
use super::writers::SeenWriters;
use crate::command::CommandHeader;
use crate::correction::CorrectionState;
use crate::leader_state::LeaderState;
use crate::volumes::Placement;
use crate::volumes::history::RewriteHistory;

/// A session that proposed nothing for this many entries has ended, since retries last only
/// seconds. Clocks can jump, so entries are counted.
const SESSION_EXPIRY_ENTRIES: u64 = 1_000_000;

/// The recording contains every entry up to `applied`, and maybe parts of later ones. Applying
/// those again changes nothing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AppliedState {
    pub applied: Option<LogId>,
    pub members: StoredMembership<u64, BasicNode>,
    /// Client sessions, which detect a command that was proposed twice.
    #[serde(default)]
    senders: BTreeMap<u64, Session>,
    /// The samples of the bus that the log has carried.
    #[serde(default)]
    pub writers: SeenWriters,
    /// Which recorders store each volume of old data.
    #[serde(default)]
    pub placement: Placement,
    /// The deletions and corrections that a copy of a volume may have missed. Earlier releases kept
    /// none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rewrites: Option<RewriteHistory>,
    #[serde(default)]
    pub corrections: CorrectionState,
    #[serde(default)]
    pub leader_state: LeaderState,
    /// The recording may contain parts of the entries up to this one.
    #[serde(default)]
    pub ahead: u64,
    /// The recording contains this volume, and so everything before it: see [`super::contained`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contained_volume: Option<u64>,
    /// The recording contains this correction, and so everything before it. It is cleared when the
    /// state machine reaches the correction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contained_correction: Option<LogPosition>,
    /// The last entry that deleted rows or wrote rollups. Rollups that were computed before it are
    /// left out.
    #[serde(default)]
    pub rollups_changed: u64,
    /// This group's id and shard map, once the cluster has several groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Share>,
}

/// The numbers of one proposer's commands.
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

    /// The last entry that the recording is known to contain, which may be beyond the applied one.
    pub fn contained_index(&self) -> u64 {
        let correction = self.contained_correction.map(|position| position.entry);
        self.contained_volume.max(correction).unwrap_or(0).max(self.applied_index())
    }

    /// Notes a command, and returns whether it appears for the first time. The result is the same
    /// on all recorders.
    pub fn note_command(&mut self, header: &CommandHeader, entry: u64) -> bool {
        let session = self.senders.entry(header.sender).or_default();
        let is_new = header.number >= session.settled && session.done.insert(header.number);

        // The numbers before `settled` need not be remembered one by one.
        if header.settled > session.settled {
            session.settled = header.settled;
            session.done = session.done.split_off(&header.settled);
            session.stale = session.stale.split_off(&header.settled);
        }
        if entry > session.entry {
            session.entry = entry;
            self.senders.retain(|_, session| entry - session.entry < SESSION_EXPIRY_ENTRIES);
        }
        is_new
    }

    /// Returns whether a command is stale, and notes it if so. A retry gets the result of the first
    /// attempt.
    pub fn note_if_stale(&mut self, header: &CommandHeader, entry: u64) -> bool {
        if let Some(session) = self.senders.get(&header.sender)
            && session.done.contains(&header.number)
        {
            return session.stale.contains(&header.number);
        }
        if self.matches_shard_map(header) {
            return false;
        }

        let is_new = self.note_command(header, entry);
        if is_new {
            self.senders.entry(header.sender).or_default().stale.insert(header.number);
        }
        true
    }

    fn matches_shard_map(&self, header: &CommandHeader) -> bool {
        match (&self.share, header.fence) {
            // Before the first map, the only fenced command that applies is the one that brings it.
            (None, fence) => fence.is_none() || header.map.is_some(),
            (Some(_), None) => header.is_upkeep(),
            (Some(Share { group, map }), Some(fence)) => {
                fence.group == *group
                    && fence.version.is_none_or(|version| version == map.version)
                    && header.map.as_ref().is_none_or(|new| new.version > map.version)
            }
        }
    }

    /// Describes this state to openraft as a snapshot.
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
            saved.note_command(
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
