//! Commits changes to the index, and makes them visible to queries.
//!
//! The index *lists* the data files that make up the recording. Flushes, compaction, retention and
//! deletions all change that list through [`Shared::publish`], which also removes the files that
//! are no longer listed.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::shared::Shared;
use crate::base::StoreError;
use crate::index::{AllMarks, Entry, FileKind, Index, Listing};
use crate::rows::TableState;
use crate::samples::Sealed;

impl Shared {
    /// Commits a change to the index atomically, then makes it visible to new snapshots.
    ///
    /// `change_tables` runs after the commit, in the same hold of the lock in which the new files
    /// appear. So a snapshot sees both changes or neither.
    pub fn publish(
        &self,
        change_listing: impl FnOnce(&mut Listing),
        change_tables: impl FnOnce(&mut TableState),
    ) -> Result<(), StoreError> {
        let mut index = self.index.lock();
        let mut listing = index.listing.clone();
        change_listing(&mut listing);
        self.commit_and_show(&mut index, listing, Box::new(change_tables))
    }

    /// The part of [`Self::publish`] that is not generic, and so is compiled once for all callers.
    fn commit_and_show(
        &self,
        index: &mut Index,
        mut listing: Listing,
        change_tables: Box<dyn FnOnce(&mut TableState) + '_>,
    ) -> Result<(), StoreError> {
        listing.next_file_number = self.next_file_number.load(Ordering::Relaxed);
        listing.parts.sort_by_key(|entry| (entry.seq, entry.number));

        let old_files = index.listing.parts.clone();
        let added = difference(&listing.parts, &old_files);
        if let Err(error) = index.commit(listing) {
            // The commit may have reached the disk all the same. Its files are known to be unlisted
            // only once another commit has succeeded.
            index.unconfirmed.get_or_insert_default().extend(added);
            return Err(error);
        }
        self.remove_unlisted_files(&index.unconfirmed.take().unwrap_or_default());

        // Sample files can go at once: readers hold them open, or find their blocks again.
        let mut unlisted = difference(&old_files, &index.listing.parts);
        unlisted.retain(|entry| entry.kind == FileKind::Samples);
        self.remove_unlisted_files(&unlisted);

        let mut state = self.state.lock();
        let old_parts = state.tables.parts.clone();
        let new_parts = old_parts.next(&self.dir, &index.listing.parts);
        for file in &old_parts.files {
            if !index.listing.parts.contains(&file.entry) {
                // A row file stays on disk until the last snapshot that has it is dropped.
                file.remove();
            }
        }
        if new_parts.rows() < old_parts.rows() {
            self.has_lost_rows.store(true, Ordering::Release);
        }
        state.tables.parts = new_parts.into();
        state.tables.marks = index.listing.marks.clone();
        change_tables(&mut state.tables);
        let first_unsealed = state.first_unsealed();
        drop(state);

        self.announce_sealed_below(first_unsealed);
        Ok(())
    }

    /// Publishes a change that concerns only the index.
    pub fn publish_listing(&self, change: impl FnOnce(&mut Listing)) -> Result<(), StoreError> {
        self.publish(change, |_| {})
    }

    /// Lists `new` files in place of `old` ones.
    pub fn replace_files(&self, old: &[Entry], new: Vec<Entry>) -> Result<(), StoreError> {
        self.publish_listing(|listing| {
            listing.parts.retain(|entry| !old.contains(entry));
            listing.parts.extend(new);
        })
    }

    /// Replaces a file by sample files with these blocks, each of which comes with its series.
    /// Without blocks, it only removes the file.
    pub fn replace_blocks(&self, old: Entry, blocks: &[(u32, Sealed)]) -> Result<(), StoreError> {
        let new = self.write_samples(old.seq, &[old.number], blocks)?;
        self.replace_files(&[old], new)
    }

    /// Changes the rollup marks durably.
    pub fn update_marks(&self, change: impl FnOnce(&mut AllMarks)) -> Result<(), StoreError> {
        self.publish_listing(|listing| change(Arc::make_mut(&mut listing.marks)))
    }

    /// After a failed commit, checks with an empty one that the index works again. Files that
    /// cannot be listed would only fill the disk.
    pub fn confirm_index(&self) -> Result<(), StoreError> {
        let has_failed = self.index.lock().unconfirmed.is_some();
        if has_failed { self.publish_listing(|_| {}) } else { Ok(()) }
    }
}

/// The `entries` that are not in `others`. Files are immutable, so comparing their numbers is
/// enough.
fn difference(entries: &[Entry], others: &[Entry]) -> Vec<Entry> {
    let numbers: HashSet<u64> = others.iter().map(|entry| entry.number).collect();
    entries.iter().filter(|entry| !numbers.contains(&entry.number)).copied().collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::Store;
    use crate::base::INDEX;

    #[test]
    fn the_files_of_a_failed_commit_stay_until_another_commit_succeeds() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open_without_maintenance(dir.path()).unwrap();
        let shared = &store.shared;
        let entry = shared.write_file(FileKind::Samples, 1, 1, (0, 0), b"samples").unwrap();

        // An unconfirmed index is read before the next commit, which fails while it is away.
        let index = dir.path().join(INDEX);
        let away = dir.path().join("away");
        shared.index.lock().unconfirmed = Some(Vec::new());
        fs::rename(&index, &away).unwrap();
        shared.replace_files(&[], vec![entry]).unwrap_err();
        fs::rename(&away, &index).unwrap();

        shared.discard_files(&[entry]);
        assert!(entry.path(dir.path()).exists());
        shared.confirm_index().unwrap();
        assert!(!entry.path(dir.path()).exists());
    }
}
