//! Deletes from offloaded volumes: partitions of old data that are in a tier or on other recorders.
//!
//! Their holder does the work. This store only keeps a summary of each, its [`Content`], in
//! `volumes.json`.

use crate::base::StoreError;
use crate::engine::Shared;
use crate::index::{Content, Removal, Volumes};

impl Shared {
    /// Removes data from offloaded volumes, and returns the number of rows and samples. The caller
    /// holds the rewrite lock.
    pub fn remove_offloaded(&self, removal: &Removal<'_>) -> Result<u64, StoreError> {
        let tables = self.state.lock().tables.clone();
        let mut removed = 0;
        for (volume, before) in tables.volumes.away() {
            if !removal.touches(&before) {
                continue;
            }
            let Some(holder) = tables.borrowed.source() else { break };
            let Content { first, last, .. } = before;
            let after = holder.remove(volume.id, removal).map_err(|what| StoreError::Unlent {
                first,
                last,
                what,
            })?;

            if let Some(after) = after
                && after != before
            {
                self.set_offloaded_content(volume.id, after)?;
                removed +=
                    (before.rows + before.samples).saturating_sub(after.rows + after.samples);
            }
        }
        Ok(removed)
    }

    /// Records the content of an offloaded volume.
    pub fn set_offloaded_content(&self, id: u64, content: Content) -> Result<(), StoreError> {
        let mut volumes = Volumes::clone(&self.state.lock().tables.volumes);
        if volumes.get(id).is_some_and(|volume| volume.away.is_some()) {
            volumes.set(id, Some(content));
            volumes.write(&self.dir, &*self.options.files)?;

            let borrowed = {
                let tables = &mut self.state.lock().tables;
                tables.volumes = volumes.into();
                tables.borrowed.clone()
            };
            // Remote files that were opened before are outdated now.
            borrowed.forget(id);
        }
        Ok(())
    }
}
