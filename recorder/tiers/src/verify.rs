//! Verifies all objects of a recording's tier, and abandons those that are lost.
//!
//! An object is *lost* if it is surely missing or damaged, and not merely unreachable. Queries that
//! need it fail until it is abandoned, which removes it from the manifest of its volume.

use std::path::Path;

use tidewire_store::Store;

use crate::heads::HeadsFile;
use crate::manifest::{FOLDER, Manifest};
use crate::offload::away_volumes;
use crate::reader::Tiers;
use crate::{Object, ObjectStorage, TierError, remove, replica};

/// An object that failed verification.
#[derive(Debug)]
pub struct FailedObject {
    /// The object's address.
    pub object: String,
    /// The error, which includes the address.
    pub error: TierError,
}

/// Reads every object of a recording, and verifies its checksum. `progress` receives the bytes read
/// and the total.
///
/// # Errors
/// The recording's manifests cannot be read. A failed object is a result, not an error.
pub fn verify(
    dir: &Path,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Vec<FailedObject>, TierError> {
    let tiers = Tiers::of(dir);
    let manifests = Manifest::all(dir)?;
    let objects = manifests.iter().flat_map(|manifest| &manifest.objects);
    let total = objects.map(|object| object.item.bytes).sum();

    let mut done = 0;
    let mut failures = Vec::new();
    for manifest in &manifests {
        if let Err(error) = HeadsFile::check(dir, &manifest.heads) {
            failures.push(FailedObject {
                object: dir.join(FOLDER).join(&manifest.heads).display().to_string(),
                error,
            });
        }
        for object in &manifest.objects {
            let read = tiers.storage(&manifest.place).and_then(|storage| object.fetch(&storage));
            if let Err(error) = read {
                failures.push(FailedObject {
                    object: format!("{}/{}", manifest.place, object.name),
                    error,
                });
            }
            done += object.item.bytes;
            progress(done, total);
        }
    }
    Ok(failures)
}

/// Reads the objects of one volume, and fails at the first that is not intact.
pub(crate) fn verify_volume(tiers: &Tiers, volume: u64) -> Result<(), TierError> {
    let Some(manifest) = Manifest::read(&tiers.dir, volume)? else { return Ok(()) };
    let storage = tiers.storage(&manifest.place)?;
    for object in &manifest.objects {
        let Err(error) = object.fetch(&storage) else { continue };
        // A deletion may have replaced the object meanwhile.
        let current = Manifest::read(&tiers.dir, volume)?;
        let mut listed = current.iter().flat_map(|current| &current.objects);
        if listed.any(|listed| listed.name == object.name) {
            return Err(error);
        }
    }
    Ok(())
}

/// Removes missing and damaged objects from the manifests, and returns them. It deletes none of
/// them. `progress` receives the number of objects read. A recorder of a cluster then fetches those
/// volumes from its peers.
///
/// # Errors
/// Writing to the disk fails; an object cannot be read for another reason; or the object store
/// lacks even a volume's manifest, so that it may only be unreachable, and there are no peers to
/// fetch it from.
pub fn abandon_lost(
    store: &Store,
    progress: &mut dyn FnMut(u64),
) -> Result<Vec<Object>, TierError> {
    let tiers = Tiers::of(store.dir());
    let mut abandoned = Vec::new();
    let mut objects_read = 0;
    for id in away_volumes(store) {
        let Some(manifest) = Manifest::read(store.dir(), id)? else { continue };
        let storage = tiers.storage(&manifest.place)?;
        let is_in_cluster = replica::is_member(store.dir());
        if is_in_cluster && storage.check(&manifest.name).is_err_and(|error| error.is_loss()) {
            // The tier is empty, or not mounted. The manifest stays, so this copy is used again if
            // no other replica has one.
            replica::mark_outdated(store.dir(), id)?;
            abandoned.extend(manifest.objects);
            continue;
        }

        let mut lost = Vec::new();
        for object in &manifest.objects {
            if is_lost(&storage, &manifest, object)? {
                lost.push(object.clone());
            }
            objects_read += 1;
            progress(objects_read);
        }
        if lost.is_empty() {
            continue;
        }

        if is_in_cluster {
            // The content stays as it was, so that queries read the volume from another replica.
            replica::mark_outdated(store.dir(), id)?;
            remove::forget(&tiers, id, &lost)?;
        } else {
            store.prune_volume(id, || remove::forget(&tiers, id, &lost))?;
        }
        abandoned.extend(lost);
    }
    Ok(abandoned)
}

fn is_lost(
    storage: &ObjectStorage,
    manifest: &Manifest,
    object: &Object,
) -> Result<bool, TierError> {
    if !seems_lost(storage, object)? {
        return Ok(false);
    }
    // The store may have been unreachable, like a share that is not mounted. So the object is tried
    // again once the store has shown that it has the manifest.
    storage.get(&manifest.name)?;
    seems_lost(storage, object)
}

fn seems_lost(storage: &ObjectStorage, object: &Object) -> Result<bool, TierError> {
    match object.fetch(storage) {
        Ok(_) => Ok(false),
        Err(error) if error.is_loss() => Ok(true),
        Err(error) => Err(error),
    }
}
