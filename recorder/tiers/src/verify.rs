//! Reading all objects back, and giving up those that cannot be.

use std::path::Path;

use tidewire_store::Store;

use crate::heads::Heads;
use crate::lend::Tiers;
use crate::manifest::{FOLDER, Manifest};
use crate::{Object, TierError, remove};

/// An object that is not as it was written.
#[derive(Debug)]
pub struct Wrong {
    /// Its address.
    pub object: String,
    /// What is wrong, with its address.
    pub error: TierError,
}

/// Reads every object of a recording, and compares its sum. `told` hears how many bytes are read, and how many there are.
///
/// # Errors
/// The recording does not say what it has moved. What is wrong with an object is no error here.
pub fn verify(dir: &Path, told: &mut dyn FnMut(u64, u64)) -> Result<Vec<Wrong>, TierError> {
    let (tiers, all) = (Tiers::of(dir), Manifest::all(dir)?);
    let bytes = |object: &Object| object.item.bytes;
    let total = all.iter().flat_map(|manifest| &manifest.objects).map(bytes).sum();
    let (mut done, mut wrong) = (0, Vec::new());
    for manifest in &all {
        if let Err(error) = Heads::check(dir, &manifest.heads) {
            wrong.push(Wrong {
                object: dir.join(FOLDER).join(&manifest.heads).display().to_string(),
                error,
            });
        }
        for object in &manifest.objects {
            let read = tiers.place(&manifest.place).and_then(|place| object.fetch(&place));
            if let Err(error) = read {
                wrong.push(Wrong { object: format!("{}/{}", manifest.place, object.name), error });
            }
            done += bytes(object);
            told(done, total);
        }
    }
    Ok(wrong)
}

/// Goes on without the objects that are missing or damaged, and returns them. It deletes none of them. `told` hears how many objects are read.
///
/// # Errors
/// The disk refuses; an object cannot be read for another reason; or the place has not even the list of a volume's objects: then it
/// may only be out of reach.
pub fn give_up(store: &Store, told: &mut dyn FnMut(u64)) -> Result<Vec<Object>, TierError> {
    let (tiers, mut all, mut read) = (Tiers::of(store.dir()), Vec::new(), 0);
    for volume in store.volumes().into_iter().filter(|own| own.volume.away.is_some()) {
        let id = volume.volume.id;
        let Some(manifest) = Manifest::read(store.dir(), id)? else { continue };
        let (place, mut lost) = (tiers.place(&manifest.place)?, Vec::new());
        for object in &manifest.objects {
            // Once more after the place has answered: the first time it may have been away.
            let is_lost = || match object.fetch(&place) {
                Err(error) if !error.is_loss() => Err(error),
                fetched => Ok(fetched.is_err()),
            };
            if is_lost()? && place.get(&manifest.name).and_then(|_| is_lost())? {
                lost.push(object.clone());
            }
            read += 1;
            told(read);
        }
        if !lost.is_empty() {
            store.thin_out(id, || remove::forget(&tiers, id, &lost))?;
        }
        all.extend(lost);
    }
    Ok(all)
}
