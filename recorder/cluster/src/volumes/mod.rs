//! Placement of old rows and samples on some of the recorders.
//!
//! Every recorder applies every write. Old data goes into volumes ([`tidewire_store::volumes`]),
//! and once there are more recorders than copies, each volume has a set of replicas. The `leader`
//! assigns them by a `plan`, through the Raft log. Each recorder fetches the volumes it is
//! assigned, and offloads the rest once all replicas have them (`reconcile`). A query for an
//! offloaded volume reads its files (`fetch`) from a replica (`serve`). A replica may keep its copy
//! in a `tier`.
//!
//! A snapshot makes a recorder skip entries. Its `own_copy` of a volume is used again only once it
//! has had their deletions and corrections, which the `history` keeps.

mod admin;
pub mod fetch;
pub mod history;
pub mod leader;
mod own_copy;
pub mod plan;
pub mod reconcile;
pub mod serve;
mod tier;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};
use tidewire_store::volumes::{RemoteVolumes, Volume};

use crate::snapshot::SetAside;
use history::RewriteHistory;

/// The replicas of each volume. It is the same on all recorders with the same applied index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Placement {
    /// The replication factor.
    pub copies: usize,
    /// Data goes into a volume once it is this many seconds old.
    pub after_s: u64,
    /// The node ids of the recorders that are being drained.
    pub leaving: BTreeSet<u64>,
    /// The volumes by their ids. An id is the index of the entry that began the volume.
    pub volumes: BTreeMap<u64, PlacedVolume>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlacedVolume {
    /// The volume's data is from before this time, in ns since the Unix epoch.
    pub until: i64,
    /// The node ids of the recorders that should store it.
    #[serde(rename = "keepers")]
    pub replicas: BTreeSet<u64>,
    /// All its copies are lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lost: bool,
}

/// What the store has to do when a placement command is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlacementEffect {
    Nothing,
    /// A volume begins, with everything before a time.
    Begin(i64),
    /// The volume with this id is lost, and is discarded.
    GiveUp(u64),
}

/// A change of the placement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PlacementCommand {
    /// Everything before a time that is in no volume goes into a new one.
    Begin {
        until: i64,
        #[serde(rename = "keepers")]
        replicas: BTreeSet<u64>,
    },
    /// Assigns new replicas.
    #[serde(rename = "Keep")]
    Assign {
        volume: u64,
        #[serde(rename = "keepers")]
        replicas: BTreeSet<u64>,
    },
    /// Changes the settings.
    #[serde(rename = "All")]
    Configure { copies: Option<usize>, after_s: Option<u64> },
    /// Drains a recorder. With `stays`, it cancels that.
    #[serde(rename = "Leave")]
    Drain { node: u64, stays: bool },
    /// Declares a volume lost.
    GiveUp { volume: u64 },
}

impl Default for Placement {
    fn default() -> Self {
        Self { copies: 3, after_s: 24 * 3600, leaving: BTreeSet::new(), volumes: BTreeMap::new() }
    }
}

impl Placement {
    /// Applies the command of a log entry.
    pub fn apply(&mut self, command: PlacementCommand, entry: u64) -> PlacementEffect {
        match command {
            PlacementCommand::Begin { until, replicas } => {
                // An entry begins at most one volume, and that must end later than the last one.
                let last = self.volumes.last_key_value();
                let is_new = last.is_none_or(|(id, last)| *id < entry && last.until < until);
                if is_new {
                    self.volumes.insert(entry, PlacedVolume { until, replicas, lost: false });
                    return PlacementEffect::Begin(until);
                }
            }
            PlacementCommand::Assign { volume, replicas } => {
                // A volume needs at least one replica.
                if !replicas.is_empty()
                    && let Some(placed) = self.volumes.get_mut(&volume)
                {
                    placed.replicas = replicas;
                }
            }
            PlacementCommand::Configure { copies, after_s } => {
                self.copies = copies.unwrap_or(self.copies).max(1);
                self.after_s = after_s.unwrap_or(self.after_s);
            }
            PlacementCommand::Drain { node, stays } => {
                if stays {
                    self.leaving.remove(&node);
                } else {
                    self.leaving.insert(node);
                }
            }
            PlacementCommand::GiveUp { volume } => {
                if let Some(placed) = self.volumes.get_mut(&volume) {
                    placed.lost = true;
                    return PlacementEffect::GiveUp(volume);
                }
            }
        }
        PlacementEffect::Nothing
    }

    /// Whether an entry of this log has begun a volume. Otherwise that is older than the cluster.
    pub fn has_begun(&self, volume: &Volume) -> bool {
        self.volumes.get(&volume.id).is_some_and(|placed| placed.until == volume.until)
    }

    /// Whether a recorder is a replica of a volume. All recorders keep a volume that has no
    /// assignment.
    pub fn keeps(&self, volume: u64, node: u64) -> bool {
        self.volumes
            .get(&volume)
            .is_none_or(|placed| !placed.lost && placed.replicas.contains(&node))
    }
}

/// The placement as the state machine shares it with the recorder's other tasks.
#[derive(Debug, Default)]
pub struct SharedPlacement {
    pub placement: RwLock<Placement>,
    /// The last entry whose change of existing rows or samples the store has, or is applying. After
    /// a start it may be beyond the applied index.
    pub last_rewrite: AtomicU64,
    /// The store has had no [correction](history::Rewrite::is_correction) after this entry.
    pub last_correction: AtomicU64,
    /// Counts the corrections that are complete. A snapshot from before one reads no peer's copy.
    pub generation: AtomicU64,
    /// IMPORTANT: a rewrite is added before it is applied. This is locked before `placement`.
    pub history: Mutex<RewriteHistory>,
    /// The recordings that snapshots have replaced, the oldest first.
    pub set_aside: Mutex<Vec<SetAside>>,
    /// The volumes whose copy there has failed to be brought up to date at the last attempt.
    pub unusable_copies: Mutex<BTreeSet<u64>>,
    /// The volumes whose copy on this recorder differs from the majority, and is to be replaced.
    pub outvoted: Mutex<BTreeSet<u64>>,
    /// IMPORTANT: held while a volume is offloaded, and while this recorder reports that it has
    /// one. Otherwise two recorders could rely on each other, and both offload it.
    pub offload_lock: Mutex<()>,
    /// This recorder's object storage, once it has been found.
    pub tier: OnceLock<Arc<dyn RemoteVolumes>>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_idempotent() {
        let mut placement = Placement::default();
        let replicas = BTreeSet::from([1, 2]);
        let begin = |until| PlacementCommand::Begin { until, replicas: replicas.clone() };
        assert_eq!(placement.apply(begin(100), 5), PlacementEffect::Begin(100));
        // A second volume in the same entry, and an empty one.
        assert_eq!(placement.apply(begin(200), 5), PlacementEffect::Nothing);
        assert_eq!(placement.apply(begin(100), 6), PlacementEffect::Nothing);
        assert!(placement.keeps(5, 1) && !placement.keeps(5, 3) && placement.keeps(7, 3));
        placement.apply(PlacementCommand::Assign { volume: 5, replicas: BTreeSet::new() }, 7);
        assert!(placement.keeps(5, 1));
        placement.apply(PlacementCommand::Assign { volume: 5, replicas: [3].into() }, 8);
        assert!(placement.keeps(5, 3) && !placement.keeps(5, 1));
        placement.apply(PlacementCommand::Configure { copies: Some(0), after_s: None }, 9);
        assert_eq!((placement.copies, placement.after_s), (1, 86_400));
        assert_eq!(
            placement.apply(PlacementCommand::GiveUp { volume: 5 }, 10),
            PlacementEffect::GiveUp(5)
        );
        assert!(!placement.keeps(5, 3));
        let text = serde_json::to_string(&placement).unwrap();
        assert_eq!(serde_json::from_str::<Placement>(&text).unwrap(), placement);
        assert_eq!(serde_json::from_str::<Placement>("{}").unwrap(), Placement::default());
    }
}
