//! Checks in turn that the objects of a tier can still be read.
//!
//! Only an object that has to exist shows a lost permission, a deleted bucket or a share that is not mounted.

use tidewire_store::Store;

use crate::manifest::Manifest;
use crate::reader::Tiers;
use crate::{TierError, replica};

#[derive(Debug, Default)]
pub struct Patrol {
    /// The checks that have passed. It stays at an object that fails, so that the warning lasts as long as the fault.
    turn: usize,
}

#[derive(PartialEq, Eq)]
struct ObjectAddress {
    place: String,
    name: String,
}

impl Patrol {
    /// Checks one object, without transferring it.
    pub fn check_next(&mut self, store: &Store) -> Result<(), TierError> {
        if let Some(object) = self.current_object(store)? {
            let checked = Tiers::of(store.dir()).place(&object.place)?.check(&object.name);
            // A deletion may have replaced the object meanwhile.
            if checked.is_err() && self.current_object(store)? == Some(object) {
                return checked;
            }
        }
        self.turn += 1;
        Ok(())
    }

    /// The volumes take turns, and within each its objects.
    fn current_object(&self, store: &Store) -> Result<Option<ObjectAddress>, TierError> {
        let away = store.volumes().into_iter().filter(|own| own.volume.away.is_some());
        let mut volumes: Vec<u64> = away.map(|own| own.volume.id).collect();
        volumes.retain(|volume| replica::holds(store.dir(), *volume));
        if volumes.is_empty() {
            return Ok(None);
        }
        let manifest = Manifest::read(store.dir(), volumes[self.turn % volumes.len()])?;
        let Some(Manifest { place, objects, .. }) = manifest else { return Ok(None) };
        let place_in_volume = (self.turn / volumes.len()).checked_rem(objects.len());
        Ok(place_in_volume.map(|at| ObjectAddress { place, name: objects[at].name.clone() }))
    }
}
