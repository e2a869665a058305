//! Which recorders keep old rows and samples, for people who look after a cluster.

use serde::{Deserialize, Serialize};

/// Who keeps what.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shares {
    /// Recorders that keep each volume. Where there are no more than that, all keep everything.
    pub copies: usize,
    /// Age in s from which on rows and samples are put into volumes.
    pub after_s: u64,
    /// The volumes, the oldest first.
    pub volumes: Vec<Share>,
}

/// A volume: rows and samples of one time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    /// Its number.
    pub volume: u64,
    /// First time in it, in ns since the Unix epoch.
    pub first: i64,
    /// Last time.
    pub last: i64,
    /// Rows of tables.
    pub rows: u64,
    /// Samples of topics.
    pub samples: u64,
    /// Bytes on the disk of each keeper.
    pub bytes: u64,
    /// The addresses of those that keep it, or are about to.
    pub keepers: Vec<String>,
}

/// A change of who keeps what.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Arrange {
    /// For all volumes; `None` leaves it as it is.
    All {
        /// Recorders that keep each volume.
        copies: Option<usize>,
        /// Age in s from which on there are volumes.
        after_s: Option<u64>,
    },
    /// Others take over what the recorder at an address keeps, since it is to leave.
    Drain {
        /// Its address.
        address: String,
        /// It stays after all.
        stays: bool,
    },
    /// One keeps a volume instead of another.
    Move {
        /// Its number.
        volume: u64,
        /// Who lets go of it, once the other has it.
        from: String,
        /// Who takes it.
        to: String,
    },
    /// Nobody has a volume any more: it is given up.
    GiveUp {
        /// Its number.
        volume: u64,
    },
}
