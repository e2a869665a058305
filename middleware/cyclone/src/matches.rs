//! The matches of our endpoints, tracked from Cyclone's callbacks.
//!
//! Querying Cyclone DDS would take the endpoint's lock, which a blocked writer holds for its whole
//! wait.
//!
//! A callback names our endpoint by its *entity*, and the other by an *instance handle*. Discovery
//! tells which GUID a handle stands for, before or after the match.

use std::collections::{BTreeSet, HashMap};

use cyclors::{dds_entity_t, dds_instance_handle_t};
use parking_lot::Mutex;
use tidewire_idl::Guid;

#[derive(Default)]
pub(crate) struct Matches(Mutex<MatchTables>);

#[derive(Default)]
struct MatchTables {
    /// The known endpoints, by the instance handles that callbacks use.
    guids: HashMap<dds_instance_handle_t, Guid>,
    /// Matches minus unmatches, per pair of endpoints. Two threads may report them out of order.
    counts: HashMap<dds_entity_t, HashMap<dds_instance_handle_t, i32>>,
}

impl Matches {
    /// Records the GUID of an endpoint that discovery has found.
    pub fn found(&self, handle: dds_instance_handle_t, guid: Guid) {
        self.0.lock().guids.insert(handle, guid);
    }

    /// Forgets an endpoint that discovery has lost.
    pub fn lost(&self, handle: dds_instance_handle_t) {
        self.0.lock().guids.remove(&handle);
    }

    /// `entity` is matched with the endpoint, if `change` is 1, or no longer, if it is -1.
    pub fn changed(&self, entity: dds_entity_t, handle: dds_instance_handle_t, change: i32) {
        let mut tables = self.0.lock();
        let counts = tables.counts.entry(entity).or_default();
        let count = counts.entry(handle).or_default();
        *count += change;
        if *count == 0 {
            counts.remove(&handle);
        }
    }

    /// The endpoints that `entity` is matched with, as far as their GUIDs are known.
    pub fn of(&self, entity: dds_entity_t) -> BTreeSet<Guid> {
        let tables = self.0.lock();
        let counts = tables.counts.get(&entity).into_iter().flatten();
        let matched = counts.filter(|(_, count)| **count > 0);
        matched.filter_map(|(handle, _)| tables.guids.get(handle).copied()).collect()
    }

    /// Forgets the matches of one of our endpoints that was deleted.
    pub fn forget(&self, entity: dds_entity_t) {
        self.0.lock().counts.remove(&entity);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_do_not_depend_on_the_order_of_callbacks() {
        let matches = Matches::default();
        let (ours, one, other) = (1, Guid([1; 16]), Guid([2; 16]));
        matches.changed(ours, 10, 1);
        assert!(matches.of(ours).is_empty(), "the endpoint is unknown");
        matches.found(10, one);
        matches.found(20, other);
        assert_eq!(matches.of(ours), BTreeSet::from([one]));
        matches.changed(ours, 20, -1);
        matches.changed(ours, 20, 1);
        assert_eq!(matches.of(ours), BTreeSet::from([one]), "the other has gone");
        matches.changed(ours, 20, 1);
        assert_eq!(matches.of(ours), BTreeSet::from([one, other]));
        matches.lost(10);
        assert_eq!(matches.of(ours), BTreeSet::from([other]));
        matches.forget(ours);
        assert!(matches.of(ours).is_empty());
    }
}
