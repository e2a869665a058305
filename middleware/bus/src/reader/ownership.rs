//! OWNERSHIP EXCLUSIVE (DDS 1.4, 2.2.3.9): a reader delivers only the changes of an instance's
//! *owner*, which is its strongest live writer.
//!
//! An owner loses the instance when a stronger writer writes it, and when it unregisters it,
//! leaves, or misses the reader's deadline. Times are in nanoseconds.

use std::collections::HashMap;

use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_qos::Duration;

use super::change::ChangeHeader;

/// The last samples of a departed writer have the lowest strength.
const DEPARTED_STRENGTH: i32 = i32::MIN;

/// Looks up the strength of writers, which their samples do not carry.
pub(crate) trait StrengthLookup {
    /// OWNERSHIP_STRENGTH of a writer; `None` if it is gone.
    fn strength(&self, writer: Guid) -> Option<i32>;
}

pub(super) struct OwnershipFilter {
    deadline: i64,
    owners: HashMap<KeyHash, InstanceOwner>,
}

struct InstanceOwner {
    writer: Guid,
    strength: i32,
    /// When ownership lapses without a write.
    until: i64,
}

impl OwnershipFilter {
    pub fn new(deadline: Duration) -> Self {
        let deadline = deadline.nanos().and_then(|nanos| i64::try_from(nanos).ok());
        Self { deadline: deadline.unwrap_or(i64::MAX), owners: HashMap::new() }
    }

    /// Returns a filter with the same deadline that knows no owner.
    pub fn fresh_copy(&self) -> Self {
        Self { deadline: self.deadline, owners: HashMap::new() }
    }

    /// Whether the change is from the instance's owner. It may transfer ownership to its writer.
    pub fn pass(&mut self, change: &ChangeHeader, now: i64, writers: &dyn StrengthLookup) -> bool {
        let writer = change.writer;
        let until = now.saturating_add(self.deadline);
        match self.owners.get_mut(&change.key) {
            Some(owner) if owner.writer == writer => owner.until = until,
            Some(owner) => {
                let strength = writers.strength(writer).unwrap_or(DEPARTED_STRENGTH);
                // The lower GUID wins a tie, so that all readers choose the same owner.
                let wins_tie = strength == owner.strength && writer < owner.writer;
                let is_stronger = strength > owner.strength || wins_tie;
                let is_owner_active =
                    owner.until >= now && writers.strength(owner.writer).is_some();
                if is_owner_active && !is_stronger {
                    return false;
                }
                *owner = InstanceOwner { writer, strength, until };
            }
            None => {
                let strength = writers.strength(writer).unwrap_or(DEPARTED_STRENGTH);
                self.owners.insert(change.key, InstanceOwner { writer, strength, until });
            }
        }

        if change.state == InstanceState::Unregistered {
            self.forget(&change.key);
        }
        true
    }

    pub fn has_live_owner(&self, key: &KeyHash, writers: &dyn StrengthLookup) -> bool {
        self.owners.get(key).is_some_and(|owner| writers.strength(owner.writer).is_some())
    }

    /// Adopts the owners from `past`, which has seen earlier samples, for instances that have none.
    pub fn merge_history(&mut self, past: Self) {
        for (key, owner) in past.owners {
            self.owners.entry(key).or_insert(owner);
        }
    }

    pub fn forget(&mut self, key: &KeyHash) {
        self.owners.remove(key);
    }

    #[cfg(test)]
    pub fn known(&self) -> usize {
        self.owners.len()
    }
}
