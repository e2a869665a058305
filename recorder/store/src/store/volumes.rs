//! The methods of [`Store`] for [volumes](crate::volumes): partitions of old data that can be
//! stored elsewhere.
//!
//! A volume is *ready* once it has local files of its own. It is *offloaded* once those are
//! removed, because a peer or a tier has its data. The cluster or the tier decides when.

use std::sync::atomic::Ordering;

use super::Store;
use crate::base::StoreError;
use crate::index::{Content, Entry, Item, RemoteFiles, VolumeState};
use crate::replication::volumes::local::Present;

impl Store {
    /// All volumes, the oldest first.
    pub fn volumes(&self) -> Vec<VolumeState> {
        self.shared.volume_states()
    }

    /// The end time at which the next volume would have `enough` bytes. `None` if there are fewer
    /// before `latest`.
    pub fn next_volume(&self, latest: i64, enough: u64) -> Option<i64> {
        let index = self.shared.index.lock();
        let volumes = self.shared.state.lock().tables.volumes.clone();
        let previous_end = volumes.iter().last().map_or(i64::MIN, |last| last.until);
        let old_files = index.listing.parts.iter().filter(|entry| entry.max < latest);
        let mut unassigned: Vec<&Entry> =
            old_files.filter(|entry| volumes.of_file(entry).is_none()).collect();
        unassigned.sort_by_key(|entry| entry.max);

        let mut bytes = 0;
        for entry in unassigned {
            bytes += entry.bytes;
            // Late data may be from before the previous volume's end, but the next has to end
            // later.
            if bytes >= enough && entry.max >= previous_end {
                return Some(entry.max + 1);
            }
        }
        None
    }

    /// Whether anything that is in no volume yet may be from before a time.
    pub fn has_before(&self, time: i64) -> bool {
        let index = self.shared.index.lock();
        let volumes = self.shared.state.lock().tables.volumes.clone();
        let mut parts = index.listing.parts.iter();
        parts.any(|entry| entry.min < time && volumes.of_file(entry).is_none())
    }

    /// Counts changes to stored rows and samples. A copy that was made while it grew may lack one.
    pub fn change_count(&self) -> u64 {
        self.shared.change_count.load(Ordering::Acquire)
    }

    /// Removes the local files of a volume that is stored elsewhere. Returns `false` if it is not
    /// ready. It may be retried after an error.
    pub fn offload_volume(&self, id: u64) -> Result<bool, StoreError> {
        self.shared.offload(id, None)
    }

    /// Offloads a volume whose remote copy was made from `known` and has this content. Returns
    /// `false` if its files have changed since.
    pub fn offload_volume_as(&self, known: &Present, content: Content) -> Result<bool, StoreError> {
        self.shared.offload(known.volume.id, Some((known, content)))
    }

    /// Declares an offloaded volume lost, so that queries no longer need it. It may be retried
    /// after an error.
    pub fn discard_volume(&self, id: u64) -> Result<(), StoreError> {
        let _rewrite = self.shared.rewrite_lock.foreground();
        self.shared.set_offloaded_content(id, Content::default())
    }

    /// Runs `remove`, which deletes expired data from an offloaded volume and returns the remaining
    /// content.
    pub fn prune_volume<E: From<StoreError>>(
        &self,
        id: u64,
        remove: impl FnOnce() -> Result<Content, E>,
    ) -> Result<(), E> {
        let _rewrite = self.shared.rewrite_lock.foreground();
        let remaining = remove()?;
        Ok(self.shared.set_offloaded_content(id, remaining)?)
    }

    /// Puts all data before `until` that is in no volume yet into a new one. Nothing happens if the
    /// id is known, or if the last volume reaches as far. The files follow in the background: see
    /// [`Self::volumes`]. It may be retried after an error.
    pub fn begin_volume(&self, id: u64, until: i64) -> Result<(), StoreError> {
        self.shared.begin_volume(id, until)
    }

    /// Opens the files of a ready volume for a peer. They stay readable while they are open.
    pub fn serve_volume(&self, id: u64) -> Result<Option<Vec<(Item, std::fs::File)>>, StoreError> {
        self.shared.serve_volume(id)
    }

    /// Copies the remote files of a volume, so that it is local again. `changed` is the value of
    /// [`Self::change_count`] from before they were requested. Returns `false` if data has changed
    /// since: then request them again.
    ///
    /// # Errors
    /// The disk fails, or the holder stops responding.
    pub fn restore_volume(
        &self,
        id: u64,
        remote_files: &RemoteFiles,
        changed: u64,
    ) -> Result<bool, StoreError> {
        self.shared.restore_volume(id, remote_files, changed)
    }

    /// Opens a local volume. `None` if it does not exist or is not ready.
    pub fn open_volume(&self, id: u64) -> Result<Option<Present>, StoreError> {
        self.shared.open_volume(id)
    }
}
