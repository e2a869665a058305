//! The shard map that this recorder has applied, for readers outside the state machine.
//!
//! A group's *share* is the rows that the map gives it. A query must read all groups under one
//! version of the map, so it checks that the version was the same before and after its snapshot.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::RwLock;
use tidewire_store::StoreError;
use tidewire_store::replication::shards::{GroupId, ShardMap, Share};

use super::files::retry_while_full;

/// No committed map has this version.
const NO_VERSION: u64 = 0;

/// A shard map, and this recorder's group in it.
#[derive(Clone, Debug)]
pub struct Route {
    pub own_group: GroupId,
    pub map: Arc<ShardMap>,
}

#[derive(Debug)]
pub struct OwnShare {
    applied: RwLock<Option<Route>>,
    /// The version for which the store has exactly this group's rows, or [`NO_VERSION`].
    stable_version: AtomicU64,
    /// The version in `shards.json` at the start. Until the log is applied that far, the store may
    /// lack purged rows.
    version_at_start: u64,
    recording: PathBuf,
}

impl OwnShare {
    /// `share` is the one in the state machine's last snapshot.
    pub fn open(recording: &Path, share: Option<&Share>) -> Result<Self, StoreError> {
        let version_at_start =
            Share::read(recording)?.map_or(NO_VERSION, |share| share.map.version);
        let own_share = Self {
            applied: RwLock::default(),
            stable_version: AtomicU64::new(NO_VERSION),
            version_at_start,
            recording: recording.to_owned(),
        };
        if let Some(share) = share {
            own_share.replace(share, || Ok(()))?;
        }
        Ok(own_share)
    }

    /// Returns `None` until a map has been applied.
    pub fn get(&self) -> Option<Route> {
        self.applied.read().clone()
    }

    /// Returns the id of this recorder's group, once a map has been applied.
    pub fn group(&self) -> Option<GroupId> {
        self.applied.read().as_ref().map(|route| route.own_group)
    }

    /// Applies a new map. `purge` removes the rows that the group no longer owns.
    pub fn replace(
        &self,
        share: &Share,
        purge: impl FnOnce() -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let version = share.map.version;
        self.stable_version.store(NO_VERSION, Ordering::SeqCst);

        // The file is written before the purge, so that a restart knows that rows may be gone.
        if version > self.version_at_start {
            retry_while_full(|| share.write(&self.recording)).map_err(|source| StoreError::Io {
                path: self.recording.join(Share::FILE),
                doing: "write",
                source,
            })?;
        }
        purge()?;

        *self.applied.write() =
            Some(Route { own_group: share.group, map: share.map.clone().into() });
        let stable_version = if version >= self.version_at_start { version } else { NO_VERSION };
        self.stable_version.store(stable_version, Ordering::SeqCst);
        Ok(())
    }

    /// Runs `snapshot`, and returns whether the store had the rows of a group under this version
    /// throughout.
    pub fn at_version(&self, group: GroupId, version: u64, snapshot: &mut dyn FnMut()) -> bool {
        let is_stable = || self.stable_version.load(Ordering::SeqCst) == version;
        if !is_stable() || self.group() != Some(group) {
            return false;
        }
        snapshot();
        is_stable()
    }
}
