//! A copy of an open recording, with hard links to its data files.

use std::fs;
use std::path::Path;

use crate::base::{INDEX, JOURNAL, Manifest, PARTS, StoreError};
use crate::catalog;
use crate::engine::Shared;
use crate::index::Index;

impl Shared {
    pub fn copy_to(&self, dir: &Path) -> Result<(), StoreError> {
        // IMPORTANT: a copy that has a correction must have everything before it, so none may follow the flush.
        let _deleting = self.deletion_lock.lock();
        // A volume that begins during the flush may be incomplete in the files. The copy begins it again from the replicated log.
        let before = self.state.lock().tables.volumes.iter().last().map(|volume| volume.id);
        self.seal_all()?;
        let files = &*self.options.files;
        for dir in [dir, &dir.join(PARTS), &dir.join(JOURNAL)] {
            fs::create_dir_all(dir).map_err(StoreError::io(dir, "create"))?;
        }
        let (listing, volumes) = {
            // IMPORTANT: while the index is locked, no listed file is removed and no volume is offloaded.
            let index = self.index.lock();
            let volumes = self.state.lock().tables.volumes.through(before);
            for entry in &index.listing.parts {
                let to = entry.path(dir);
                fs::hard_link(entry.path(&self.dir), &to).map_err(StoreError::io(&to, "link"))?;
            }
            (index.listing.clone(), volumes)
        };
        let (from, to) = (catalog::path(&self.dir), catalog::path(dir));
        if from.exists() {
            fs::copy(&from, &to).map_err(StoreError::io(&to, "copy"))?;
        }
        if volumes.iter().next().is_some() {
            volumes.write(dir, files)?;
        }
        Index::create(dir, &dir.join(INDEX), files, &listing)?;
        Manifest::read(&self.dir)?.write(files, dir)
    }
}
