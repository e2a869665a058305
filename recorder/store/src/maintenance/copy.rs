//! Copies an open recording into another folder, as a cluster does to catch up a replica.
//!
//! Everything is flushed first, so the copy needs no journal. Data files are immutable, so it gets
//! hard links to them.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use crate::base::{INDEX, JOURNAL, Manifest, PARTS, StoreError};
use crate::catalog;
use crate::engine::Shared;
use crate::index::{Index, Listing, Volumes};

impl Shared {
    pub fn copy_to(&self, dir: &Path) -> Result<(), StoreError> {
        // IMPORTANT: a copy that has a correction must have everything before it, so none may
        // follow the flush.
        let _deleting = self.deletion_lock.lock();

        let files = &*self.options.files;
        for dir in [dir, &dir.join(PARTS), &dir.join(JOURNAL)] {
            fs::create_dir_all(dir).map_err(StoreError::io(dir, "create"))?;
        }

        let (listing, volumes) = loop {
            if let Some(linked) = self.flush_and_link(dir)? {
                break linked;
            }
        };

        let original_catalog = catalog::path(&self.dir);
        if original_catalog.exists() {
            let copy = catalog::path(dir);
            fs::copy(&original_catalog, &copy).map_err(StoreError::io(&copy, "copy"))?;
        }
        if volumes.iter().next().is_some() {
            volumes.write(dir, files)?;
        }
        Index::create(dir, &dir.join(INDEX), files, &listing)?;
        // Only the manifest makes the folder a recording.
        Manifest::read(&self.dir)?.write(files, dir)
    }

    /// Links the data files into `dir`. Returns `None` instead if a volume has begun during the
    /// flush: the files may lack some of its rows, and have later ones that it must not get.
    fn flush_and_link(&self, dir: &Path) -> Result<Option<(Listing, Arc<Volumes>)>, StoreError> {
        let count_before = self.state.lock().tables.volumes.iter().count();
        self.seal_all()?;

        // IMPORTANT: while the index is locked, no listed file is removed and no volume is
        // offloaded.
        let index = self.index.lock();
        let volumes = self.state.lock().tables.volumes.clone();
        if volumes.iter().count() != count_before {
            return Ok(None);
        }
        for entry in &index.listing.parts {
            let link = entry.path(dir);
            fs::hard_link(entry.path(&self.dir), &link).map_err(StoreError::io(&link, "link"))?;
        }
        Ok(Some((index.listing.clone(), volumes)))
    }
}
