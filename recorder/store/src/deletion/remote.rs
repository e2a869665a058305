//! Deleting from offloaded volumes.

use crate::base::StoreError;
use crate::engine::Shared;
use crate::index::{Content, Removal, Volumes};

impl Shared {
    /// Removes data from offloaded volumes, and returns the number of rows and samples. The caller holds the rewrite lock.
    pub fn remove_offloaded(&self, what: &Removal<'_>) -> Result<u64, StoreError> {
        let tables = self.state.lock().tables.clone();
        let mut gone = 0;
        for (volume, before) in tables.volumes.away().filter(|(_, own)| what.touches(own)) {
            let Some(source) = tables.borrowed.source() else { break };
            let Content { first, last, .. } = before;
            let after = source.remove(volume.id, what);
            let after = after.map_err(|what| StoreError::Unlent { first, last, what })?;
            let Some(after) = after.filter(|after| *after != before) else { continue };
            self.set_offloaded_content(volume.id, after)?;
            gone += (before.rows + before.samples).saturating_sub(after.rows + after.samples);
        }
        Ok(gone)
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
            borrowed.forget(id);
        }
        Ok(())
    }
}
