//! Rebuilds a damaged index, and updates it as files are repaired.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use tidewire_table::part::{Repaired, repair as salvage_rows};
use tidewire_table::{Registry, TableName};

use super::{Damage, Repair};
use crate::base::{INDEX, StoreError};
use crate::catalog::Catalog;
use crate::files::{OsFiles, sync_names};
use crate::index::lmdb::DATA;
use crate::index::lmdb::read::check;
use crate::index::{self, Entry, Index, Listing, number};
use crate::samples::salvage as salvage_samples;

/// The listing, and the index once it has to be changed.
pub struct Listed {
    pub listing: Listing,
    open: Option<Index>,
}

impl Listed {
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
        self.listing.mark_rollups_dirty();
        index.commit(self.listing.clone())
    }

    pub fn close(self) {
        if let Some(index) = self.open {
            index.close();
        }
    }
}

impl Repair<'_> {
    pub fn index(&mut self) -> Result<Listed, StoreError> {
        let (path, registry) = (self.dir.join(INDEX).join(DATA), Registry::default());
        let (listing, old, what) = match Listing::read(self.dir) {
            Ok(listing) => {
                let missing = listing.parts.iter().find(|entry| !entry.path(self.dir).exists());
                let numbers = index::files(self.dir)?;
                let newer = numbers.iter().filter_map(|it| number(it)).any(|it| it >= listing.next);
                let has_index = path.exists();
                match (missing, check(&self.dir.join(INDEX))) {
                    (Some(_), _) if newer => {
                        let what = "it is older than the files: the recording was copied while it was being written";
                        (None, Some(listing), what.to_owned())
                    }
                    (_, Err(StoreError::Damaged { what, .. })) if has_index => {
                        (Some(listing), None, what)
                    }
                    _ => return Ok(Listed { listing, open: None }),
                }
            }
            Err(StoreError::Damaged { what, .. }) => (None, None, what),
            Err(other) => return Err(other),
        };
        let is_whole = listing.is_some() || old.is_some();
        let damage = vec![Damage::new(&path, 0, format!("{what}; it is rebuilt from the files"))];
        let known = if is_whole { Listing::default() } else { Listing::salvage(self.dir) };
        let listing = match listing {
            Some(listing) => listing,
            None => {
                self.correct_directories()?;
                let mut problems = Vec::new();
                let mut new = Listing::renew(self.dir, &registry, old, &mut problems)?;
                if !is_whole {
                    (new.databases, new.marks) = (known.databases, known.marks);
                    new.mark_rollups_dirty();
                    new.next = new.next.max(known.next);
                    new.add_tables(known.tables.into_values());
                    let topics = Catalog::read(self.dir).unwrap_or_default().topics;
                    new.add_rollup_sources(|name| {
                        topics.iter().any(|it| *name == TableName::new(&*it.name))
                    });
                }
                for problem in problems {
                    let entry =
                        known.parts.iter().find(|it| Some(it.number) == number(&problem.file));
                    let mut lost = Damage::new(&problem.file, problem.offset, problem.what);
                    lost = match entry {
                        Some(entry) => whole(entry, lost),
                        None => lost.uncounted(),
                    };
                    if self.quarantine(&problem.file, vec![lost])? {
                        // Nothing lists it any more.
                        fs::remove_file(&problem.file)
                            .map_err(StoreError::io(&problem.file, "remove"))?;
                    }
                }
                new
            }
        };
        if self.quarantine(&path, damage)? {
            self.write_index(&listing)?;
        }
        Ok(Listed { listing, open: None })
    }

    /// Replaces the index atomically.
    fn write_index(&self, listing: &Listing) -> Result<(), StoreError> {
        let (index, new) = (self.dir.join(INDEX), self.dir.join("index.new"));
        let _ = fs::remove_dir_all(&new);
        Index::create(self.dir, &new, &OsFiles, listing)?;
        let path = index.join(DATA);
        let put = || {
            fs::create_dir_all(&index)?;
            fs::rename(new.join(DATA), &path)?;
            fs::remove_dir_all(&new)?;
            sync_names(&OsFiles, self.dir, &path)
        };
        put().map_err(StoreError::io(&path, "write"))
    }

    /// Corrects flipped bits in the directories of the data files, from which the index is rebuilt.
    fn correct_directories(&mut self) -> Result<(), StoreError> {
        for path in index::files(self.dir)? {
            let kind = path.extension().and_then(|kind| kind.to_str()).unwrap_or_default();
            if !["twp", "tws"].contains(&kind) {
                continue;
            }
            let file = fs::File::open(&path).map_err(StoreError::io(&path, "open"))?;
            let mended = match kind {
                "twp" => salvage_rows(Arc::new(file)),
                _ => salvage_samples(Arc::new(file)),
            };
            let mended: Repaired = mended.map_err(StoreError::io(&path, "read"))?;
            if !mended.flips.is_empty() {
                self.write_corrected(&path, &mended)?;
            }
        }
        Ok(())
    }
}

/// The loss of a whole file.
pub fn whole(entry: &Entry, damage: Damage) -> Damage {
    let (rows, samples) = match entry.kind {
        index::Kind::Tables => (entry.rows, 0),
        index::Kind::Samples => (0, entry.rows),
    };
    Damage { rows, samples, first: Some(entry.min), last: Some(entry.max), ..damage }
}
