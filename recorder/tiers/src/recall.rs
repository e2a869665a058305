//! Recalls moved data from the object store into the recording, one volume at a time.
//!
//! A volume's objects are deleted only once the volume is local again.

use tidewire_store::Store;
use tidewire_store::volumes::{RemoteFiles, RemoteVolumes};

use crate::offload::{Moved, discard, sweep};
use crate::reader::Tiers;
use crate::upload::date;
use crate::{TierError, replica};

/// Brings back all moved data, newest first, and then removes the objects. `progress` is called
/// after each volume.
///
/// # Errors
/// The object store is unreachable, or writing to the disk fails. What is not back by then stays
/// where it is.
pub fn recall(store: &Store, progress: &mut dyn FnMut(&Moved)) -> Result<Moved, TierError> {
    sweep(store)?;
    let tiers = Tiers::of(store.dir());
    let mut moved = Moved::default();
    for state in store.volumes().into_iter().rev() {
        let id = state.volume.id;
        let Some(content) = state.volume.away else { continue };
        if content.rows + content.samples == 0 || replica::is_elsewhere(store.dir(), id) {
            continue;
        }

        for file in restore(store, &tiers, id)?.iter() {
            moved.objects += 1;
            moved.bytes += file.item.bytes;
        }
        discard(&tiers, id)?;

        moved.rows += content.rows;
        moved.samples += content.samples;
        moved.day = date(content.first);
        progress(&moved);
    }
    Ok(moved)
}

/// Makes a volume local again, and returns the files that were copied.
fn restore(store: &Store, tiers: &Tiers, volume: u64) -> Result<RemoteFiles, TierError> {
    loop {
        let change_count = store.change_count();
        let lost_files = tiers.lost_files();
        let files = tiers.files(volume)?;
        match store.restore_volume(volume, &files, change_count) {
            Ok(true) => return Ok(files),
            // Data has changed since the files were listed, as by a deletion.
            Ok(false) => {}
            Err(_) if tiers.lost_files() != lost_files => {}
            Err(error) => return Err(error.into()),
        }
    }
}
