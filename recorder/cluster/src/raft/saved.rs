//! How far a recording has come in the order that all agree on.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{BasicNode, SnapshotMeta, StoredMembership};
use serde::{Deserialize, Serialize};

use super::LogId;
use super::writers::Writers;
use crate::order::Head;
use crate::volumes::Placement;

/// A sender that was not heard for so many entries has ended: it tries for some seconds only. Clocks can jump.
const GONE: u64 = 1_000_000;

/// The recording has everything up to an entry of the log, and maybe something of what follows. That is carried out once
/// more, which changes nothing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Saved {
    pub applied: Option<LogId>,
    pub members: StoredMembership<u64, BasicNode>,
    /// What tells an order that comes twice.
    #[serde(default)]
    senders: BTreeMap<u64, Sender>,
    #[serde(default)]
    pub writers: Writers,
    #[serde(default)]
    pub placement: Placement,
    /// The recording may have something up to this entry.
    #[serde(default)]
    pub ahead: u64,
    /// The last entry that deleted rows or wrote rollups. Rollups that were computed before it are left out.
    #[serde(default)]
    pub rollups_changed: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Sender {
    /// Nothing before this number is new.
    settled: u64,
    /// Orders from there on that were carried out.
    done: BTreeSet<u64>,
    /// The entry in which it was heard last.
    entry: u64,
}

impl Saved {
    /// Whether an order in some entry comes for the first time. All recorders come to the same answer.
    pub fn is_new(&mut self, head: &Head, entry: u64) -> bool {
        let sender = self.senders.entry(head.sender).or_default();
        let is_new = head.number >= sender.settled && sender.done.insert(head.number);
        if head.settled > sender.settled {
            sender.settled = head.settled;
            sender.done = sender.done.split_off(&head.settled);
        }
        if entry > sender.entry {
            sender.entry = entry;
            self.senders.retain(|_, sender| entry - sender.entry < GONE);
        }
        is_new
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
    fn an_order_counts_once() {
        let mut saved = Saved::default();
        let mut entry = 0;
        let mut is_new = |sender, number, settled| {
            entry += 1;
            saved.is_new(&Head { sender, number, settled, ..Head::default() }, entry)
        };
        assert!(is_new(1, 2, 1) && is_new(1, 1, 1) && is_new(2, 1, 1));
        assert!(!is_new(1, 1, 1) && !is_new(1, 2, 1));
        assert!(is_new(1, 5, 5));
        // Nobody waits for it any more.
        assert!(!is_new(1, 4, 1));
        assert!(is_new(1, 6, 5) && !is_new(1, 5, 5));
    }
}
