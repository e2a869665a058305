//! The durability service's cache for one topic: the samples that a late-joining reader gets.
//!
//! The cache keeps the last samples of each instance, within the depth and the resource limits of
//! the topic's DURABILITY_SERVICE policy. Each sample gets a rising *entry number*, which orders
//! the whole cache, and by which its instance refers to it. Times are ns since the Unix epoch.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};
use tidewire_qos::Qos;
use tidewire_qos::policy::{DestinationOrder, DurabilityService};

/// The limit for a topic whose DURABILITY_SERVICE sets none: a late joiner gets all samples at
/// once.
const MAX_SAMPLES: usize = 65_536;

/// The expiry time of a sample with an infinite lifespan, as the bus expects it.
const NEVER_EXPIRES: i64 = 0;

struct CacheEntry {
    sample: Sample,
    /// The QoS of the sample's writer, which decides which readers get it.
    offered: Arc<Qos>,
    expires_at: i64,
}

impl CacheEntry {
    fn new(sample: Sample, offered: &Arc<Qos>) -> Self {
        let expires_at = match finite_nanos(offered.lifespan) {
            Some(lifespan) => sample.info.source_time.saturating_add(lifespan),
            None => NEVER_EXPIRES,
        };
        Self { sample, offered: offered.clone(), expires_at }
    }

    fn is_expired(&self, now: i64) -> bool {
        self.expires_at != NEVER_EXPIRES && self.expires_at < now
    }
}

type EntriesByNumber = BTreeMap<u64, CacheEntry>;

#[derive(Default)]
struct CachedInstance {
    /// The numbers of the instance's entries, oldest first.
    entry_numbers: VecDeque<u64>,
    /// When a sweep first found that the instance [has ended](Self::has_ended).
    ended_at: Option<i64>,
}

impl CachedInstance {
    fn newest<'a>(&self, entries: &'a EntriesByNumber) -> Option<&'a SampleInfo> {
        let entry = entries.get(self.entry_numbers.back()?)?;
        Some(&entry.sample.info)
    }

    /// Whether the instance is disposed, and the writers of all its samples have left.
    fn has_ended(&self, entries: &EntriesByNumber, is_present: impl Fn(&Guid) -> bool) -> bool {
        let is_disposed =
            self.newest(entries).is_some_and(|newest| newest.state == InstanceState::Disposed);
        let mut own_entries = self.entry_numbers.iter().filter_map(|number| entries.get(number));
        is_disposed && !own_entries.any(|entry| is_present(&entry.sample.info.writer))
    }
}

/// Samples of a topic, in the order they were recorded.
pub(super) struct DurableCache {
    /// Whether the instance of every sample is known. For a keyed topic that takes its type.
    knows_instances: bool,
    policy: DurabilityService,
    entries: EntriesByNumber,
    instances: HashMap<KeyHash, CachedInstance>,
    next_number: u64,
}

impl DurableCache {
    pub fn new(knows_instances: bool, policy: DurabilityService) -> Self {
        Self {
            knows_instances,
            policy,
            entries: BTreeMap::new(),
            instances: HashMap::new(),
            next_number: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Adds a sample, and evicts older ones beyond the limits. The sample is ignored if there is no
    /// room for its instance, or if its writer orders by source time and the instance has a newer
    /// one.
    pub fn keep(&mut self, sample: Sample, offered: &Arc<Qos>) {
        let key = sample.info.key;
        if !self.has_room_for_instance(&key) {
            return;
        }

        // Without the type, samples of different instances may all have the zero key. The rules for
        // a single instance must not apply to those.
        let is_single_instance = self.knows_instances || key != KeyHash::default();
        let instance = self.instances.entry(key).or_default();
        if is_single_instance
            && offered.destination_order == DestinationOrder::BySourceTimestamp
            && let Some(newest) = instance.newest(&self.entries)
            && newest.source_time > sample.info.source_time
        {
            return;
        }

        instance.ended_at = None;
        instance.entry_numbers.push_back(self.next_number);
        self.entries.insert(self.next_number, CacheEntry::new(sample, offered));
        self.next_number += 1;

        if is_single_instance
            && instance.entry_numbers.len() > max_instance_samples(&self.policy)
            && let Some(oldest) = instance.entry_numbers.pop_front()
        {
            self.entries.remove(&oldest);
        }
        self.enforce_max_samples();
    }

    fn has_room_for_instance(&self, key: &KeyHash) -> bool {
        let max_instances = self.policy.resource_limits.max_instances;
        self.instances.contains_key(key)
            || max_instances.is_none_or(|max| self.instances.len() < max as usize)
    }

    fn enforce_max_samples(&mut self) {
        let max_samples = self.policy.resource_limits.max_samples;
        let limit = max_samples.map_or(MAX_SAMPLES, |max| max as usize).max(1);
        while self.entries.len() > limit
            && let Some((number, oldest)) = self.entries.pop_first()
        {
            self.unlink(oldest.sample.info.key, number);
        }
    }

    /// Removes a deleted entry from its instance, and the instance with its last entry.
    fn unlink(&mut self, key: KeyHash, entry_number: u64) {
        if let Some(instance) = self.instances.get_mut(&key) {
            instance.entry_numbers.retain(|number| *number != entry_number);
            if instance.entry_numbers.is_empty() {
                self.instances.remove(&key);
            }
        }
    }

    /// Evicts what has become obsolete by `now`. `is_present` tells whether a writer is alive.
    pub fn sweep(&mut self, now: i64, is_present: impl Fn(&Guid) -> bool) {
        self.evict_expired(now);
        self.evict_ended_instances(now, is_present);
    }

    fn evict_expired(&mut self, now: i64) {
        let expired: Vec<(u64, KeyHash)> = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.is_expired(now))
            .map(|(number, entry)| (*number, entry.sample.info.key))
            .collect();
        for (number, key) in expired {
            self.entries.remove(&number);
            self.unlink(key, number);
        }
    }

    /// Evicts the instances that ended at least `service_cleanup_delay` ago (DDS 1.4, 2.2.3.5).
    fn evict_ended_instances(&mut self, now: i64, is_present: impl Fn(&Guid) -> bool) {
        let cleanup_delay = finite_nanos(self.policy.service_cleanup_delay);
        let mut obsolete = Vec::new();
        for (key, instance) in &mut self.instances {
            if !instance.has_ended(&self.entries, &is_present) {
                instance.ended_at = None;
                continue;
            }
            let ended_at = *instance.ended_at.get_or_insert(now);
            if cleanup_delay.is_some_and(|delay| now.saturating_sub(ended_at) >= delay) {
                obsolete.push(*key);
            }
        }

        for key in obsolete {
            let Some(instance) = self.instances.remove(&key) else { continue };
            for number in instance.entry_numbers {
                self.entries.remove(&number);
            }
        }
    }

    /// The unexpired samples of the writers that a reader with this QoS would match. They come
    /// oldest first, each with its expiry time.
    pub fn history(&self, requested: &Qos, now: i64) -> Vec<(Sample, i64)> {
        let mut matcher = OfferMatcher { requested, verdicts: Vec::new() };
        self.entries
            .values()
            .filter(|entry| !entry.is_expired(now) && matcher.matches(&entry.offered))
            .map(|entry| (entry.sample.clone(), entry.expires_at))
            .collect()
    }
}

/// Matches writers' QoS against one reader's. Many entries share an offer, which is checked once.
struct OfferMatcher<'a> {
    requested: &'a Qos,
    /// The offers checked so far, and whether each has matched.
    verdicts: Vec<(&'a Arc<Qos>, bool)>,
}

impl<'a> OfferMatcher<'a> {
    fn matches(&mut self, offered: &'a Arc<Qos>) -> bool {
        let known = self.verdicts.iter().find(|(checked, _)| Arc::ptr_eq(checked, offered));
        if let Some((_, matches)) = known {
            return *matches;
        }

        let matches = tidewire_qos::check(offered, self.requested).is_empty();
        self.verdicts.push((offered, matches));
        matches
    }
}

fn max_instance_samples(policy: &DurabilityService) -> usize {
    let depth = policy.history.depth().or(policy.resource_limits.max_samples_per_instance);
    depth.map_or(usize::MAX, |depth| depth.max(1) as usize)
}

/// Returns `None` for a duration that is infinite, or as good as that.
fn finite_nanos(duration: tidewire_qos::Duration) -> Option<i64> {
    i64::try_from(duration.nanos()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidewire_qos::Duration;
    use tidewire_qos::policy::{Durability, History};

    fn offer() -> Qos {
        Qos { durability: Durability::Transient, ..Qos::reliable() }
    }

    fn sample(key: u8, time: i64, state: InstanceState) -> Sample {
        let info = SampleInfo {
            source_time: time,
            reception_time: time,
            writer: Guid([key; 16]),
            sequence: time as u64,
            key: KeyHash([key; 16]),
            state,
            point: "p".into(),
        };
        Sample { info, payload: vec![0, 1, 0, 0].into() }
    }

    fn service(depth: u32) -> DurabilityService {
        DurabilityService { history: History::KeepLast(depth), ..Default::default() }
    }

    fn fill(cache: &mut DurableCache, offered: &Arc<Qos>, samples: &[(u8, i64)]) {
        for (key, time) in samples {
            cache.keep(sample(*key, *time, InstanceState::Alive), offered);
        }
    }

    fn times(cache: &DurableCache, requested: &Qos, now: i64) -> Vec<i64> {
        cache.history(requested, now).iter().map(|(s, _)| s.info.source_time).collect()
    }

    #[test]
    fn depth_counts_per_instance_and_limits_over_all() {
        let offered = Arc::new(offer());
        let mut cache = DurableCache::new(true, service(2));
        fill(&mut cache, &offered, &[(1, 1), (2, 2), (1, 3), (1, 4), (2, 5)]);
        assert_eq!(times(&cache, &offered, 9), [2, 3, 4, 5]);
        let mut few = service(2);
        few.resource_limits.max_samples = Some(3);
        few.resource_limits.max_instances = Some(2);
        let mut cache = DurableCache::new(true, few);
        fill(&mut cache, &offered, &[(1, 1), (2, 2), (3, 3), (2, 4), (1, 5)]);
        assert_eq!(times(&cache, &offered, 9), [2, 4, 5], "a third instance finds no room");
    }

    #[test]
    fn without_keys_depth_empties_nothing() {
        let offered = Arc::new(offer());
        let mut cache = DurableCache::new(false, service(1));
        fill(&mut cache, &offered, &[(0, 1), (0, 2)]);
        assert_eq!(times(&cache, &offered, 9), [1, 2]);
        // A topic without a key, or the instance whose key is zero.
        let mut cache = DurableCache::new(true, service(1));
        fill(&mut cache, &offered, &[(0, 1), (0, 2)]);
        assert_eq!(times(&cache, &offered, 9), [2]);
    }

    #[test]
    fn late_samples_are_kept_unless_source_time_orders() {
        let ordered = Qos { destination_order: DestinationOrder::BySourceTimestamp, ..offer() };
        for (offered, expected) in [(offer(), [9, 4]), (ordered, [3, 9])] {
            let mut cache = DurableCache::new(true, service(2));
            fill(&mut cache, &Arc::new(offered.clone()), &[(1, 3), (1, 9), (1, 4)]);
            assert_eq!(times(&cache, &offered, 9), expected);
        }
    }

    #[test]
    fn a_reader_gets_what_it_would_match_and_has_not_expired() {
        let mut cache = DurableCache::new(true, service(9));
        let short = Arc::new(Qos { lifespan: Duration::from_nanos(10), ..offer() });
        let best_effort = Arc::new(Qos { reliability: Qos::sensor_data().reliability, ..offer() });
        fill(&mut cache, &short, &[(1, 1), (1, 5)]);
        fill(&mut cache, &best_effort, &[(1, 6)]);
        assert_eq!(times(&cache, &short, 12), [5], "RELIABLE was not offered by the other");
        assert_eq!(times(&cache, &best_effort, 11), [1, 5, 6]);
        cache.sweep(12, |_| true);
        assert_eq!(cache.len(), 2);
        let persistent = Qos { durability: Durability::Persistent, ..offer() };
        assert!(times(&cache, &persistent, 11).is_empty(), "more than was offered");
    }

    #[test]
    fn disposed_instances_go_after_the_delay_when_their_writers_have() {
        let offered = Arc::new(offer());
        let mut service = service(2);
        service.service_cleanup_delay = Duration::from_nanos(10);
        let mut cache = DurableCache::new(true, service);
        fill(&mut cache, &offered, &[(1, 1), (2, 2)]);
        cache.keep(sample(1, 3, InstanceState::Disposed), &offered);
        cache.sweep(100, |_| true);
        cache.sweep(120, |_| true);
        assert_eq!(cache.len(), 3, "its writer is there");
        cache.sweep(200, |_| false);
        cache.sweep(209, |_| false);
        assert_eq!(cache.len(), 3, "for the delay");
        cache.sweep(210, |_| false);
        assert_eq!(times(&cache, &offered, 210), [2], "the other is not disposed");
        fill(&mut cache, &offered, &[(1, 300)]);
        assert_eq!(cache.len(), 2, "born again");
    }
}
