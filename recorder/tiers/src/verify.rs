//! Verifies all objects, and abandons those that are lost.

use std::path::Path;

use tidewire_store::Store;

use crate::heads::Heads;
use crate::manifest::{FOLDER, Manifest};
use crate::reader::Tiers;
use crate::{Object, TierError, remove, replica};

/// An object that failed verification.
#[derive(Debug)]
pub struct FailedObject {
    /// Its address.
    pub object: String,
    /// The error, which includes the address.
    pub error: TierError,
}

/// Reads every object of a recording, and verifies its checksum. `progress` receives the bytes read and the total.
///
/// # Errors
/// The recording's manifests cannot be read. A failed object is a result, not an error.
pub fn verify(
    dir: &Path,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Vec<FailedObject>, TierError> {
    let (tiers, all) = (Tiers::of(dir), Manifest::all(dir)?);
    let bytes = |object: &Object| object.item.bytes;
    let total = all.iter().flat_map(|manifest| &manifest.objects).map(bytes).sum();
    let (mut done, mut invalid) = (0, Vec::new());
    for manifest in &all {
        if let Err(error) = Heads::check(dir, &manifest.heads) {
            invalid.push(FailedObject {
                object: dir.join(FOLDER).join(&manifest.heads).display().to_string(),
                error,
            });
        }
        for object in &manifest.objects {
            let read = tiers.place(&manifest.place).and_then(|place| object.fetch(&place));
            if let Err(error) = read {
                invalid.push(FailedObject {
                    object: format!("{}/{}", manifest.place, object.name),
                    error,
                });
            }
            done += bytes(object);
            progress(done, total);
        }
    }
    Ok(invalid)
}

/// Removes missing and damaged objects from the manifests, and returns them. It deletes none of them. `progress` receives
/// the number of objects read. A recorder of a cluster then fetches those volumes from its peers.
///
/// # Errors
/// Writing to the disk fails; an object cannot be read for another reason; or the object store lacks even a volume's
/// manifest, so that it may only be unreachable, and there are no peers to fetch it from.
pub fn abandon_lost(
    store: &Store,
    progress: &mut dyn FnMut(u64),
) -> Result<Vec<Object>, TierError> {
    let (tiers, mut all, mut read) = (Tiers::of(store.dir()), Vec::new(), 0);
    for volume in store.volumes().into_iter().filter(|own| own.volume.away.is_some()) {
        let id = volume.volume.id;
        let Some(manifest) = Manifest::read(store.dir(), id)? else { continue };
        let (place, mut lost) = (tiers.place(&manifest.place)?, Vec::new());
        let is_member = replica::is_member(store.dir());
        if is_member && place.check(&manifest.name).is_err_and(|error| error.is_loss()) {
            // The tier is empty, or not mounted. The manifest stays, so this copy is used again if no other replica has one.
            replica::mark_outdated(store.dir(), id)?;
            all.extend(manifest.objects);
            continue;
        }
        for object in &manifest.objects {
            // Retried after the object store has responded: the first time it may have been unreachable.
            let is_lost = || match object.fetch(&place) {
                Err(error) if !error.is_loss() => Err(error),
                fetched => Ok(fetched.is_err()),
            };
            if is_lost()? && place.get(&manifest.name).and_then(|_| is_lost())? {
                lost.push(object.clone());
            }
            read += 1;
            progress(read);
        }
        if !lost.is_empty() && is_member {
            // The content stays as it was, so that queries read the volume from another replica.
            replica::mark_outdated(store.dir(), id)?;
            remove::forget(&tiers, id, &lost)?;
        } else if !lost.is_empty() {
            store.prune_volume(id, || remove::forget(&tiers, id, &lost))?;
        }
        all.extend(lost);
    }
    Ok(all)
}
