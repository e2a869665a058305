//! The index over the files: made anew from them where it is damaged, and changed as they are.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use tidewire_table::part::{Mended, mend};
use tidewire_table::{Registry, TableName};

use super::{Damage, Work};
use crate::StoreError;
use crate::base::layout::INDEX;
use crate::catalog::Catalog;
use crate::files::{OsFiles, sync_names};
use crate::index::lmdb::DATA;
use crate::index::lmdb::read::check;
use crate::index::{self, Entry, Index, Listing, number};
use crate::samples::file::mend as mend_samples;

/// What the index says, and the index itself once it has to be changed.
pub struct Listed {
    pub listing: Listing,
    open: Option<Index>,
}

impl Listed {
    /// Changes it at once, on disk when this returns.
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
        self.listing.distrust_rollups();
        index.commit(self.listing.clone())
    }

    pub fn close(self) {
        if let Some(index) = self.open {
            index.close();
        }
    }
}

impl Work<'_> {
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
                        let what = "it is older than the files: the recording was copied while somebody wrote it";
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
        let mut damage =
            vec![Damage::new(&path, 0, format!("{what}; it is made anew from the files"))];
        let known = if is_whole { Listing::default() } else { Listing::salvage(self.dir) };
        let listing = match listing {
            Some(listing) => listing,
            None => {
                self.mend_directories()?;
                let mut problems = Vec::new();
                let mut new = Listing::renew(self.dir, &registry, old, &mut problems)?;
                if !is_whole {
                    (new.databases, new.marks) = (known.databases, known.marks);
                    new.distrust_rollups();
                    new.next = new.next.max(known.next);
                    new.know(known.tables.into_values());
                    let topics = Catalog::read(self.dir).unwrap_or_default().topics;
                    new.know_sources(|name| {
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
                    if self.takes_out(&problem.file, vec![lost])? {
                        // Nothing lists it any more.
                        fs::remove_file(&problem.file)
                            .map_err(StoreError::io(&problem.file, "remove"))?;
                    }
                }
                new
            }
        };
        damage.truncate(1);
        if self.takes_out(&path, damage)? {
            self.write_index(&listing)?;
        }
        Ok(Listed { listing, open: None })
    }

    /// Puts a new index in the place of the old one, at once.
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

    /// Puts flipped bits right in what tells of each file: without the index nothing else does.
    fn mend_directories(&mut self) -> Result<(), StoreError> {
        for path in index::files(self.dir)? {
            let kind = path.extension().and_then(|kind| kind.to_str()).unwrap_or_default();
            if !["twp", "tws"].contains(&kind) {
                continue;
            }
            let file = fs::File::open(&path).map_err(StoreError::io(&path, "open"))?;
            let mended = match kind {
                "twp" => mend(Arc::new(file)),
                _ => mend_samples(Arc::new(file)),
            };
            let mended: Mended = mended.map_err(StoreError::io(&path, "read"))?;
            if !mended.flips.is_empty() {
                self.write_mended(&path, &mended)?;
            }
        }
        Ok(())
    }
}

/// All that a file had.
pub fn whole(entry: &Entry, damage: Damage) -> Damage {
    let (rows, samples) = match entry.kind {
        index::Kind::Tables => (entry.rows, 0),
        index::Kind::Samples => (0, entry.rows),
    };
    Damage { rows, samples, first: Some(entry.min), last: Some(entry.max), ..damage }
}
