//! The shard map that this recorder has applied, for readers outside the state machine.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::RwLock;
use tidewire_store::StoreError;
use tidewire_store::replication::shards::{GroupId, ShardMap, Share};

use super::files::retry_while_full;

#[derive(Debug)]
pub struct OwnShare {
    applied: RwLock<Option<(GroupId, Arc<ShardMap>)>>,
    /// The version for which the store has exactly this group's rows. 0 while there is none.
    stable: AtomicU64,
    /// The version in `shards.json` at the start. Until the log is applied that far, the store may lack purged rows.
    stored: u64,
    recording: PathBuf,
}

impl OwnShare {
    pub fn open(recording: &Path, share: Option<&Share>) -> Result<Self, StoreError> {
        let stored = Share::read(recording)?.map_or(0, |share| share.map.version);
        let (applied, stable) = Default::default();
        let own = Self { applied, stable, stored, recording: recording.to_owned() };
        if let Some(share) = share {
            own.replace(share, || Ok(()))?;
        }
        Ok(own)
    }

    pub fn get(&self) -> Option<(GroupId, Arc<ShardMap>)> {
        self.applied.read().clone()
    }

    /// `purge` removes the rows that the group no longer owns.
    pub fn replace(
        &self,
        share: &Share,
        purge: impl FnOnce() -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let version = share.map.version;
        self.stable.store(0, Ordering::SeqCst);
        if version > self.stored {
            retry_while_full(|| share.write(&self.recording)).map_err(|source| StoreError::Io {
                path: self.recording.join(Share::FILE),
                doing: "write",
                source,
            })?;
        }
        purge()?;
        *self.applied.write() = Some((share.group, share.map.clone().into()));
        self.stable.store(if version >= self.stored { version } else { 0 }, Ordering::SeqCst);
        Ok(())
    }

    /// Runs `snapshot`, and returns whether the store had the rows of a group under this version throughout.
    pub fn at_version(&self, group: GroupId, version: u64, snapshot: &mut dyn FnMut()) -> bool {
        let is_stable = || self.stable.load(Ordering::SeqCst) == version;
        if !is_stable() || self.get().is_none_or(|(own, _)| own != group) {
            return false;
        }
        snapshot();
        is_stable()
    }
}
