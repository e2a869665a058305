//! Sharding: several replica groups, each of which stores a part of the series.
//!
//! `key` gives each series a slot, and `map` gives each slot an owner for each time.
//! `tidewire-cluster` routes writes and changes the map, and gives queries access to all groups
//! through [`Shards`]. See `docs/decisions/0027-shards.md`.
//!
//! When owners change, `transfer` sends the data to its new group, and `purge` removes it from the
//! old one.

pub(crate) mod batches;
mod key;
mod map;
mod moved_marks;
mod purge;
pub(crate) mod transfer;
mod windows;

use std::fmt::Debug;
use std::io;
use std::net::TcpStream;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_table::{Column, TableName};

use super::membership::{Member, MembershipError};
use crate::base::{StoreError, json};
use crate::files::{self, OsFiles};
pub use key::{
    HashFunction, KeyRule, POINT, SLOTS, SeriesKey, Sharding, Slot, TableKey, TagValues,
};
pub use map::{Assignment, Epochs, Group, GroupId, INTERNAL_DATABASE, Move, Owners, ShardMap};
pub use moved_marks::MovedMarks;
pub use transfer::Moved;
pub use windows::{MAX_WINDOW_WAIT_NS, common_multiple, windows_stay_whole};

/// The groups of a cluster, as one process sees them.
pub trait Shards: Debug + Send + Sync {
    /// The newest known map. `None` while the cluster has never had a second group.
    ///
    /// # Errors
    /// This recorder has no map yet, or its group was removed.
    fn map(&self) -> Result<Option<Arc<ShardMap>>, StoreError>;

    /// The group of this recorder or folder.
    fn own_group(&self) -> Option<GroupId>;

    /// The addresses of a group, in the order in which to try them.
    fn nodes(&self, group: GroupId) -> Vec<String>;

    /// Connects to a recorder of any group.
    fn connect(&self, address: &str, service: Service) -> io::Result<TcpStream>;

    /// Whether a recorder responds now. One that does not is tried last for a while.
    fn probe(&self, address: &str) -> bool;

    /// Brings this process and a group to the newer of their maps.
    fn sync(&self, group: GroupId);

    /// The highest index of a group's log that this process has seen, including `seen`.
    fn position(&self, group: GroupId, seen: u64) -> u64;

    /// Sets the handler for connections to a service. It must not block, and gets a socket that is
    /// non-blocking.
    fn accept(&self, service: Service, handler: Box<dyn Fn(TcpStream) + Send + Sync>) {
        let _ = (service, handler);
    }

    /// Runs `snapshot` while this recorder has exactly the rows of a group under a version of the
    /// map. Returns `false` otherwise.
    fn at_version(&self, group: GroupId, version: u64, snapshot: &mut dyn FnMut()) -> bool {
        let _ = (group, version, snapshot);
        false
    }

    /// The columns that the other groups have for some fields of a table, as far as they respond
    /// within `timeout`.
    fn columns(&self, table: &TableName, fields: &[&str], timeout: Duration) -> Vec<Column> {
        let _ = (table, fields, timeout);
        Vec::new()
    }

    /// Polls all groups.
    fn status(&self) -> Vec<GroupStatus> {
        Vec::new()
    }

    /// Commits a change. Data moves in the background.
    fn change(&self, change: GroupChange) -> Result<(), MembershipError> {
        let _ = change;
        Err(MembershipError::Impossible("only a recorder changes the groups".to_owned()))
    }
}

/// What a connection between recorders is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Service {
    /// The tasks of distributed SQL plans.
    Tasks,
    /// Snapshots, scans and subscriptions.
    Sessions,
    /// The files of a group, for a backup.
    Checkpoints,
}

/// An operator's change to the group with this name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupChange {
    /// Moves all its data to the other groups. `stays` cancels that.
    Drain { name: String, stays: bool },
    /// Removes a drained group. With `is_lost` it removes an unreachable one, and abandons its
    /// data.
    Remove { name: String, is_lost: bool },
}

/// What a group reports about itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupStatus {
    pub id: GroupId,
    /// The group's recorders, each with the number of its damaged files.
    pub members: Vec<(Member, u64)>,
    /// About how many rows and samples it has.
    pub rows: u64,
    /// Rows and samples per second, over the last few seconds.
    pub writes_per_s: f64,
    /// Why the map does not change as it should. Only the coordinator knows.
    pub problem: Option<String>,
}

/// The contents of `shards.json`, which marks a recording as one group's *share* of a cluster's
/// data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    pub group: GroupId,
    pub map: ShardMap,
}

impl Share {
    pub const FILE: &str = "shards.json";

    /// `None` if the recording is not a share.
    pub fn read(dir: &Path) -> Result<Option<Self>, StoreError> {
        let path = dir.join(Self::FILE);
        match std::fs::read(&path) {
            Ok(bytes) => json::decode(&bytes).map_err(|what| StoreError::damaged(&path, 0, what)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(StoreError::io(&path, "read")(error)),
        }
    }

    pub fn write(&self, dir: &Path) -> io::Result<()> {
        files::replace(&OsFiles, &dir.join(Self::FILE), &json::encode(self))
    }

    /// A message about what a reader of this folder alone lacks, if anything.
    pub fn lacks(dir: &Path) -> Option<String> {
        let Ok(Some(Self { group, map })) = Self::read(dir) else { return None };
        let others =
            map.groups.iter().filter(|other| other.id != group && map.owns_anything(other.id));
        let others: Vec<&str> = others.map(|other| &*other.name).collect();
        (!others.is_empty()).then(|| {
            format!(
                "{} has only the share of group {}; the rest is on other recorders, in group {}",
                dir.display(),
                map.name(group),
                others.join(", ")
            )
        })
    }
}

/// Connects to the cluster that a folder is a share of.
pub type FindShards = fn(&Path) -> Result<Arc<dyn Shards>, String>;

/// How queries on a folder reach the other groups of its cluster. `tidewire_cluster::SHARDS`
/// connects to them. With the default, a result has only that folder's share, and says so.
#[derive(Clone, Copy, Debug, Default)]
pub struct ShardAccess(Option<FindShards>);

impl ShardAccess {
    pub const fn new(find: FindShards) -> Self {
        Self(Some(find))
    }

    /// Connects to the cluster of a folder.
    pub fn connect(self, dir: &Path) -> io::Result<Arc<dyn Shards>> {
        match INSTALLED.get().copied().or(self.0) {
            Some(find) => find(dir).map_err(io::Error::other),
            None => Err(io::Error::other("this program does not connect to clusters")),
        }
    }
}

/// Programs written for version 0.1 install one finder for their whole process.
static INSTALLED: OnceLock<FindShards> = OnceLock::new();

/// Overrides every [`ShardAccess`] in this process. Only the first call counts.
pub fn set_finder(find: FindShards) {
    INSTALLED.get_or_init(|| find);
}

/// Connects to the cluster of a folder, with the function given to [`set_finder`].
pub fn find(dir: &Path) -> Result<Arc<dyn Shards>, String> {
    ShardAccess::default().connect(dir).map_err(|error| error.to_string())
}
