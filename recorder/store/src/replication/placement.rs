//! The placement of volumes on recorders, as operators see and change it.
//!
//! A *volume* is a partition of old data. Recent data is on every recorder of a replica group, but
//! a volume need only be on some.

use serde::{Deserialize, Serialize};

/// Which recorders hold each volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The replication factor of volumes. If the cluster is no larger, every recorder holds
    /// everything.
    pub copies: usize,
    /// The age in seconds at which data is put into volumes.
    pub after_s: u64,
    pub volumes: Vec<VolumePlacement>,
}

/// The contents and the holders of one volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumePlacement {
    pub volume: u64,
    /// The first and the last time, in ns since the Unix epoch.
    pub first: i64,
    pub last: i64,
    pub rows: u64,
    pub samples: u64,
    /// The size of each copy.
    pub bytes: u64,
    /// The addresses of the recorders that hold it, or are about to.
    pub keepers: Vec<String>,
}

/// A change of the [`Placement`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlacementChange {
    /// Changes the settings of the [`Placement`]. `None` keeps a value.
    All { copies: Option<usize>, after_s: Option<u64> },
    /// Moves all volumes off a recorder that is to leave. `stays` cancels that.
    Drain { address: String, stays: bool },
    /// Moves one copy of a volume. `from` drops its copy once `to` has one.
    Move { volume: u64, from: String, to: String },
    /// Declares a volume lost after its last copy has gone.
    GiveUp { volume: u64 },
}
