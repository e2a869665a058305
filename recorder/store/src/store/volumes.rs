//! The [volumes](crate::volumes) of an open store.

use std::sync::atomic::Ordering;

use super::Store;
use crate::StoreError;
use crate::index::Entry;
use crate::index::remote_file::{Item, Loans};
use crate::index::volumes::{Content, VolumeState};
use crate::replication::volumes::local::Present;

impl Store {
    /// All volumes, the oldest first.
    pub fn volumes(&self) -> Vec<VolumeState> {
        self.shared.volumes()
    }

    /// Where the next volume has so many bytes if it ends there, at latest at a time. `None` if there is less.
    pub fn next_volume(&self, latest: i64, enough: u64) -> Option<i64> {
        let index = self.shared.index.lock();
        let volumes = self.shared.state.lock().tables.volumes.clone();
        let last = volumes.iter().last().map_or(i64::MIN, |last| last.until);
        let parts = index.listing.parts.iter().filter(|entry| entry.max < latest);
        let mut free: Vec<&Entry> =
            parts.filter(|entry| volumes.of_file(entry).is_none()).collect();
        free.sort_by_key(|entry| entry.max);
        let mut bytes = 0;
        let end = free.into_iter().find(|entry| {
            bytes += entry.bytes;
            bytes >= enough && entry.max >= last
        });
        end.map(|entry| entry.max + 1)
    }

    /// Whether anything that is in no volume yet may be from before a time.
    pub fn has_before(&self, time: i64) -> bool {
        let index = self.shared.index.lock();
        let volumes = self.shared.state.lock().tables.volumes.clone();
        let mut parts = index.listing.parts.iter();
        parts.any(|entry| entry.min < time && volumes.of_file(entry).is_none())
    }

    /// Counts changes of rows and samples that were there already. What was copied while it grew may lack one.
    pub fn changed(&self) -> u64 {
        self.shared.changed.load(Ordering::Acquire)
    }

    /// Lets go of a volume that others keep. `false` if it is not ready.
    ///
    /// # Errors
    /// The disk refuses. It may be tried again.
    pub fn give_away(&self, id: u64) -> Result<bool, StoreError> {
        self.shared.give(id, None)
    }

    /// The same for a volume that somebody has as it was when it was opened, with this content. `false` if its files have changed
    /// since.
    ///
    /// # Errors
    /// As for [`Self::give_away`].
    pub fn give_away_as(&self, known: &Present, content: Content) -> Result<bool, StoreError> {
        self.shared.give(known.volume.id, Some((known, content)))
    }

    /// Gives up a volume that nobody has any more: questions no longer ask for it.
    ///
    /// # Errors
    /// The disk refuses. It may be tried again.
    pub fn give_up(&self, id: u64) -> Result<(), StoreError> {
        let _rewrite = self.shared.rewrite.foreground();
        self.shared.set_away(id, Content::default())
    }

    /// Lets somebody remove what nobody wants any more from a volume that is not here. `remove` says what it has then.
    ///
    /// # Errors
    /// The disk refuses, or whatever `remove` says.
    pub fn thin_out<E: From<StoreError>>(
        &self,
        id: u64,
        remove: impl FnOnce() -> Result<Content, E>,
    ) -> Result<(), E> {
        let _rewrite = self.shared.rewrite.foreground();
        Ok(self.shared.set_away(id, remove()?)?)
    }

    /// Puts everything before `until` that is in no volume yet into a new one. Nothing happens if the number is known,
    /// or if the last volume goes as far. The files follow in the background: see [`Self::volumes`].
    ///
    /// # Errors
    /// The disk refuses. It may be tried again.
    pub fn begin_volume(&self, id: u64, until: i64) -> Result<(), StoreError> {
        self.shared.begin_volume(id, until)
    }

    /// The files of a volume, each open, if they are here and have nothing else. They can be read as long as they are open.
    ///
    /// # Errors
    /// A file cannot be opened.
    pub fn lend(&self, id: u64) -> Result<Option<Vec<(Item, std::fs::File)>>, StoreError> {
        self.shared.lend(id)
    }

    /// Makes own files of those that others lend, so that the volume is here. `changed` is what [`Self::changed`] said
    /// before they were asked for. `false` if something has changed since: then they have to be asked again.
    ///
    /// # Errors
    /// The disk refuses, or a lender does not answer any more.
    pub fn take_back(&self, id: u64, loans: &Loans, changed: u64) -> Result<bool, StoreError> {
        self.shared.take_back(id, loans, changed)
    }

    /// Opens a volume that is here, and whose files have nothing else. `None` if there is none, or not yet.
    ///
    /// # Errors
    /// A file cannot be read or is damaged.
    pub fn open_volume(&self, id: u64) -> Result<Option<Present>, StoreError> {
        self.shared.open_volume(id)
    }
}
