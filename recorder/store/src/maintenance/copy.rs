//! Copies an open recording into another folder, as a cluster does to catch up a replica.
//!
//! Everything is flushed first, so the copy needs no journal. Data files are immutable, so it gets
//! hard links to them.

use std::fs;
use std::path::Path;

use crate::base::{INDEX, JOURNAL, Manifest, PARTS, StoreError};
use crate::catalog;
use crate::engine::Shared;
use crate::index::Index;

impl Shared {
    pub fn copy_to(&self, dir: &Path) -> Result<(), StoreError> {
        // IMPORTANT: a copy that has a correction must have everything before it, so none may
        // follow the flush.
        let _deleting = self.deletion_lock.lock();
        // A volume that begins during the flush may be incomplete in the files. The copy begins it
        // again from the replicated log.
        let last_volume = self.state.lock().tables.volumes.iter().last().map(|volume| volume.id);
        self.seal_all()?;

        let files = &*self.options.files;
        for dir in [dir, &dir.join(PARTS), &dir.join(JOURNAL)] {
            fs::create_dir_all(dir).map_err(StoreError::io(dir, "create"))?;
        }

        let (listing, volumes) = {
            // IMPORTANT: while the index is locked, no listed file is removed and no volume is
            // offloaded.
            let index = self.index.lock();
            let volumes = self.state.lock().tables.volumes.through(last_volume);
            for entry in &index.listing.parts {
                let link = entry.path(dir);
                fs::hard_link(entry.path(&self.dir), &link)
                    .map_err(StoreError::io(&link, "link"))?;
            }
            (index.listing.clone(), volumes)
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
}
