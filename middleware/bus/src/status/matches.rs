//! Counts the peers of one endpoint for its matched and incompatible-QoS statuses.
//!
//! The peers of a writer are the readers of its topic, and the reverse. Both transports may report
//! a peer, and do so repeatedly, but each counts once.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tidewire_idl::Guid;
use tidewire_qos::Policy;

use super::counts::{IncompatibleQos, Matched};

/// How many unmatched peers are remembered, to tell them from those that are yet to be matched.
const MAX_DEPARTED: usize = 1024;

#[derive(Default)]
pub(crate) struct MatchTracker {
    current: BTreeSet<Guid>,
    /// The most recently unmatched endpoints.
    departed: VecDeque<Guid>,
    matched: Matched,
    incompatible_peers: BTreeSet<Guid>,
    incompatible: IncompatibleQos,
    /// How many peers each policy has kept apart. The key is the policy's id, by which the status
    /// is ordered.
    by_policy: BTreeMap<u32, (Policy, u64)>,
}

impl MatchTracker {
    /// Sets the matched endpoints. Returns true if they changed.
    pub fn set_peers(&mut self, peers: &BTreeSet<Guid>) -> bool {
        if self.current == *peers {
            return false;
        }
        let Self { current, departed, matched, .. } = self;
        for guid in current.difference(peers) {
            matched.last = Some(*guid);
            matched.current_change -= 1;
            departed.push_back(*guid);
        }
        let excess = departed.len().saturating_sub(MAX_DEPARTED);
        departed.drain(..excess);
        for guid in peers.difference(current) {
            matched.last = Some(*guid);
            matched.total += 1;
            matched.total_change += 1;
            matched.current_change += 1;
        }
        matched.current = peers.len() as u64;
        current.clone_from(peers);
        true
    }

    pub fn peers(&self) -> &BTreeSet<Guid> {
        &self.current
    }

    /// Whether `guid` was matched recently, and no longer is.
    pub fn has_left(&self, guid: &Guid) -> bool {
        self.departed.contains(guid) && !self.current.contains(guid)
    }

    /// Records an incompatible endpoint. Returns true if it is new.
    pub fn add_incompatible(
        &mut self,
        guid: Guid,
        policies: impl IntoIterator<Item = Policy>,
    ) -> bool {
        // Different partitions do not count as incompatible QoS (DDS 1.4, 2.2.3.13).
        let policies: Vec<Policy> =
            policies.into_iter().filter(|policy| *policy != Policy::Partition).collect();
        let Some(last) = policies.last() else { return false };
        if !self.incompatible_peers.insert(guid) {
            return false;
        }
        self.incompatible.total += 1;
        self.incompatible.total_change += 1;
        self.incompatible.last_policy = Some(*last);
        for policy in policies {
            let (_, count) = self.by_policy.entry(policy.id()).or_insert((policy, 0));
            *count += 1;
        }
        true
    }

    /// Forgets incompatible endpoints that are gone. GUIDs are never reused.
    pub fn retain_incompatible(&mut self, still_exists: impl Fn(&Guid) -> bool) {
        self.incompatible_peers.retain(still_exists);
    }

    /// Reads the status and resets its change counts (DDS 1.4, 2.2.4.2).
    pub fn read_matched(&mut self) -> Matched {
        let matched = self.matched;
        self.matched.total_change = 0;
        self.matched.current_change = 0;
        matched
    }

    /// Reads the status and resets its change count.
    pub fn read_incompatible(&mut self) -> IncompatibleQos {
        let policies = self.by_policy.values().copied().collect();
        let incompatible = IncompatibleQos { policies, ..self.incompatible.clone() };
        self.incompatible.total_change = 0;
        incompatible
    }

    /// Whether the matches changed, even if two changes cancel out.
    pub fn is_matched_new(&self) -> bool {
        self.matched.total_change != 0 || self.matched.current_change != 0
    }

    pub fn is_incompatible_new(&self) -> bool {
        self.incompatible.total_change != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guids(of: &[u8]) -> BTreeSet<Guid> {
        of.iter().map(|byte| Guid([*byte; 16])).collect()
    }

    #[test]
    fn totals_grow_currents_follow_and_reading_resets_what_is_new() {
        let mut matches = MatchTracker::default();
        assert!(matches.set_peers(&guids(&[1, 2])) && !matches.set_peers(&guids(&[1, 2])));
        let last = Some(Guid([2; 16]));
        let matched = Matched { total: 2, total_change: 2, current: 2, current_change: 2, last };
        assert_eq!(matches.read_matched(), matched);
        let seen = Matched { total_change: 0, current_change: 0, ..matched };
        assert_eq!(matches.read_matched(), seen);
        assert!(!matches.is_matched_new());
        assert!(matches.set_peers(&guids(&[2])) && matches.is_matched_new());
        let last = Some(Guid([1; 16]));
        assert_eq!(
            matches.read_matched(),
            Matched { current: 1, current_change: -1, last, ..seen }
        );
        // One leaves and another joins: the current count is the same, but the status has changed.
        assert!(matches.set_peers(&guids(&[3])) && matches.is_matched_new());
        let matched = matches.read_matched();
        assert_eq!((matched.total, matched.total_change), (3, 1));
        assert_eq!((matched.current, matched.current_change), (1, 0));
        assert_eq!(matched.last, Some(Guid([3; 16])));
    }

    #[test]
    fn an_incompatible_endpoint_counts_once_per_policy() {
        let mut matches = MatchTracker::default();
        let (a, b) = (Guid([1; 16]), Guid([2; 16]));
        assert!(matches.add_incompatible(a, [Policy::Durability, Policy::Reliability]));
        assert!(
            !matches.add_incompatible(a, [Policy::Durability]),
            "reported by the other transport"
        );
        assert!(!matches.add_incompatible(b, [Policy::Partition]), "not an incompatibility");
        assert!(matches.add_incompatible(b, [Policy::Reliability]));
        let found = matches.read_incompatible();
        assert_eq!((found.total, found.total_change), (2, 2));
        assert_eq!(found.last_policy, Some(Policy::Reliability));
        assert_eq!(found.policies, [(Policy::Durability, 1), (Policy::Reliability, 2)]);
        let again = IncompatibleQos { total_change: 0, ..found };
        assert_eq!(matches.read_incompatible(), again);
        matches.retain_incompatible(|guid| *guid == a);
        assert!(matches.add_incompatible(b, [Policy::Deadline]), "forgotten when it went");
    }
}
