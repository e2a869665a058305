//! The step of a repair for the index, the LMDB file that lists the data files.
//!
//! A damaged index is rebuilt from the directories at the ends of those files. Later steps update
//! it through [`RepairedIndex`]. [`Repair::quarantine`] saves a damaged file, and returns `false`
//! in a dry run, when nothing may be written.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use tidewire_table::part::{Repaired, repair as salvage_rows};
use tidewire_table::{Registry, TableName};

use super::{Damage, Repair};
use crate::base::{INDEX, Problem, StoreError};
use crate::catalog::Catalog;
use crate::files::{OsFiles, sync_names};
use crate::index::lmdb::DATA;
use crate::index::lmdb::read::check;
use crate::index::{self, Entry, Index, Listing, number};
use crate::samples::salvage as salvage_samples;

/// The contents of the index. The index itself is opened only at the first change.
pub struct RepairedIndex {
    pub listing: Listing,
    open: Option<Index>,
}

impl RepairedIndex {
    /// Commits a change atomically and durably.
    pub fn change(
        &mut self,
        dir: &Path,
        change: impl FnOnce(&mut Listing),
    ) -> Result<(), StoreError> {
        let index = match self.open.take() {
            Some(index) => index,
            None => Index::open(dir, &OsFiles, self.listing.clone())?,
        };
        let index = self.open.insert(index);
        change(&mut self.listing);
        // The rollups may include rows that are lost now.
        self.listing.mark_rollups_dirty();
        index.commit(self.listing.clone())
    }

    pub fn unlist(&mut self, dir: &Path, entry: Entry) -> Result<(), StoreError> {
        self.change(dir, |listing| listing.parts.retain(|listed| *listed != entry))
    }

    pub fn close(self) {
        if let Some(index) = self.open {
            index.close();
        }
    }
}

impl Repair<'_> {
    pub fn repair_index(&mut self) -> Result<RepairedIndex, StoreError> {
        let path = self.dir.join(INDEX).join(DATA);
        let (listing, what) = match Listing::read(self.dir) {
            Ok(listing) if self.is_older_than_files(&listing)? => {
                let what = "it is older than the files: the recording was copied while it was being written";
                (self.rebuild_outdated(listing)?, what.to_owned())
            }
            Ok(listing) => match check(&self.dir.join(INDEX)) {
                // The damage has spared all entries, so they only need a new file.
                Err(StoreError::Damaged { what, .. }) if path.exists() => (listing, what),
                _ => return Ok(RepairedIndex { listing, open: None }),
            },
            Err(StoreError::Damaged { what, .. }) => (self.rebuild_unreadable()?, what),
            Err(other) => return Err(other),
        };

        let damage = Damage::new(&path, 0, format!("{what}; it is rebuilt from the files"));
        if self.quarantine(&path, vec![damage])? {
            self.write_index(&listing)?;
        }
        Ok(RepairedIndex { listing, open: None })
    }

    /// Whether listed files are missing while newer ones exist, which may have replaced them.
    fn is_older_than_files(&self, listing: &Listing) -> Result<bool, StoreError> {
        let lacks_files = listing.parts.iter().any(|entry| !entry.path(self.dir).exists());
        let paths = index::files(self.dir)?;
        let mut numbers = paths.iter().filter_map(|path| number(path));
        Ok(lacks_files && numbers.any(|number| number >= listing.next_file_number))
    }

    /// Lists the files anew, and keeps the databases and tables of `old`.
    fn rebuild_outdated(&mut self, old: Listing) -> Result<Listing, StoreError> {
        self.correct_directories()?;
        let mut problems = Vec::new();
        let listing =
            Listing::renew(self.dir, self.tier, &Registry::default(), Some(old), &mut problems)?;
        self.remove_unreadable_files(problems, &[])?;
        Ok(listing)
    }

    /// Lists the files anew. What they do not tell comes from the entries that are still readable.
    fn rebuild_unreadable(&mut self) -> Result<Listing, StoreError> {
        let salvaged = Listing::salvage(self.dir);
        self.correct_directories()?;
        let mut problems = Vec::new();
        let mut listing =
            Listing::renew(self.dir, self.tier, &Registry::default(), None, &mut problems)?;

        listing.databases = salvaged.databases;
        listing.marks = salvaged.marks;
        listing.mark_rollups_dirty();
        listing.next_file_number = listing.next_file_number.max(salvaged.next_file_number);
        listing.add_tables(salvaged.tables.into_values());
        let topics = Catalog::read(self.dir).unwrap_or_default().topics;
        listing.add_rollup_sources(|name| {
            topics.iter().any(|topic| *name == TableName::new(&*topic.name))
        });

        self.remove_unreadable_files(problems, &salvaged.parts)?;
        Ok(listing)
    }

    /// Moves the files that a rebuild has left out into the quarantine. Their `old_entries`, as far
    /// as those are known, tell how much is lost.
    fn remove_unreadable_files(
        &mut self,
        problems: Vec<Problem>,
        old_entries: &[Entry],
    ) -> Result<(), StoreError> {
        for Problem { file, offset, what, .. } in problems {
            let damage = Damage::new(&file, offset, what);
            let lost = match old_entries.iter().find(|entry| Some(entry.number) == number(&file)) {
                Some(entry) => damage.losing_file(entry),
                None => damage.uncounted(),
            };
            if self.quarantine(&file, vec![lost])? {
                fs::remove_file(&file).map_err(StoreError::io(&file, "remove"))?;
            }
        }
        Ok(())
    }

    /// Replaces the index atomically.
    fn write_index(&self, listing: &Listing) -> Result<(), StoreError> {
        let index = self.dir.join(INDEX);
        let new = self.dir.join("index.new");
        // An interrupted repair may have left this folder.
        let _ = fs::remove_dir_all(&new);
        Index::create(self.dir, &new, &OsFiles, listing)?;

        let path = index.join(DATA);
        let move_into_place = || {
            fs::create_dir_all(&index)?;
            fs::rename(new.join(DATA), &path)?;
            fs::remove_dir_all(&new)?;
            sync_names(&OsFiles, self.dir, &path)
        };
        move_into_place().map_err(StoreError::io(&path, "write"))
    }

    /// Corrects flipped bits in the directories of the data files, from which the index is rebuilt.
    fn correct_directories(&mut self) -> Result<(), StoreError> {
        for path in index::files(self.dir)? {
            let salvage = match path.extension().and_then(|extension| extension.to_str()) {
                Some("twp") => salvage_rows,
                Some("tws") => salvage_samples,
                _ => continue,
            };
            let file = fs::File::open(&path).map_err(StoreError::io(&path, "open"))?;
            let corrected: Repaired =
                salvage(Arc::new(file)).map_err(StoreError::io(&path, "read"))?;
            if !corrected.flips.is_empty() {
                self.write_corrected(&path, &corrected)?;
            }
        }
        Ok(())
    }
}
