//! Recalls moved data from the object store into the recording.

use std::sync::Arc;

use tidewire_store::Store;

use crate::offload::{Moved, discard, sweep};
use crate::reader::Tiers;
use crate::upload::date;
use crate::{TierError, replica};

/// Brings back all moved data, newest first, and then removes the objects. `progress` is called after each volume.
///
/// # Errors
/// The object store is unreachable, or writing to the disk fails. What is not back by then stays where it is.
pub fn recall(store: &Store, progress: &mut dyn FnMut(&Moved)) -> Result<Moved, TierError> {
    sweep(store)?;
    let (tiers, mut moved): (Arc<Tiers>, _) = (Tiers::of(store.dir()), Moved::default());
    for own in store.volumes().into_iter().rev() {
        let Some(content) = own.volume.away.filter(|own| own.rows + own.samples > 0) else {
            continue;
        };
        let id = own.volume.id;
        if replica::is_elsewhere(store.dir(), id) {
            continue;
        }
        loop {
            let changed = store.changed();
            let loans = tiers.loans(id)?;
            if store.restore_volume(id, &loans, changed)? {
                moved.objects += loans.len() as u64;
                moved.bytes += loans.iter().map(|loan| loan.item.bytes).sum::<u64>();
                break;
            }
        }
        discard(&tiers, id)?;
        moved.rows += content.rows;
        moved.samples += content.samples;
        moved.day = date(content.first);
        progress(&moved);
    }
    Ok(moved)
}
