//! Checks in turn that the objects of a tier can still be read.
//!
//! Only an object that has to exist shows a lost permission, a deleted bucket or a share that is
//! not mounted.

use tidewire_store::Store;

use crate::manifest::{Manifest, ObjectAddress};
use crate::offload::away_volumes;
use crate::reader::Tiers;
use crate::{TierError, replica};

#[derive(Debug, Default)]
pub struct Patrol {
    /// How many checks have passed, which selects the next object. The patrol stays at an object
    /// that fails, so that the warning lasts as long as the fault.
    turn: usize,
}

impl Patrol {
    /// Checks one object, without transferring it.
    pub fn check_next(&mut self, store: &Store) -> Result<(), TierError> {
        if let Some(object) = self.current_object(store)? {
            let checked = Tiers::of(store.dir()).storage(&object.place)?.check(&object.name);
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
        let mut volumes = away_volumes(store);
        volumes.retain(|volume| replica::holds(store.dir(), *volume));
        if volumes.is_empty() {
            return Ok(None);
        }

        let manifest = Manifest::read(store.dir(), volumes[self.turn % volumes.len()])?;
        let Some(Manifest { place, objects, .. }) = manifest else { return Ok(None) };
        if objects.is_empty() {
            return Ok(None);
        }
        let round = self.turn / volumes.len();
        let name = objects[round % objects.len()].name.clone();
        Ok(Some(ObjectAddress { place, name }))
    }
}
