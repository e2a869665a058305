//! Selects samples from a reader's cache for a read or take, and computes their states and ranks.
//!
//! Selecting changes nothing. The caller first decodes the samples, and then marks or removes them.
//! An instance's *handle* is its key hash, and an entry's *order* is its number by arrival.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeBounds};

use bytes::Bytes;
use tidewire_filter::Filter;
use tidewire_idl::{KeyHash, SampleInfo};

use super::instance::{CacheEntry, CachedInstance};
use super::kinds::{SampleStateKind, SampleStates, States, ViewStateKind};
use super::store::InstanceStore;

/// The instances that a query looks at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InstanceScope {
    All,
    One(KeyHash),
    /// The first instance after this handle that has matching samples.
    After(Option<KeyHash>),
}

impl InstanceScope {
    fn handles(self) -> impl RangeBounds<KeyHash> {
        match self {
            Self::All | Self::After(None) => (Bound::Unbounded, Bound::Unbounded),
            Self::One(handle) => (Bound::Included(handle), Bound::Included(handle)),
            Self::After(Some(previous)) => (Bound::Excluded(previous), Bound::Unbounded),
        }
    }
}

/// Asks for up to `max` samples that are in these states and pass the filter.
pub(crate) struct CacheQuery<'query> {
    pub scope: InstanceScope,
    pub states: States,
    pub filter: Option<&'query Filter>,
    pub max: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntryId {
    pub handle: KeyHash,
    pub order: u64,
}

/// A copy of a cache entry. It has no payload if only the state of its instance changed.
#[derive(Clone, Debug)]
pub(crate) struct SelectedSample {
    pub id: EntryId,
    pub info: SampleInfo,
    pub payload: Option<Bytes>,
    /// The serialised key of its instance.
    pub key: Option<Bytes>,
    pub states: SampleStates,
}

/// An entry that a query has matched, while it is still borrowed from the store.
struct MatchedEntry<'store> {
    handle: KeyHash,
    instance: &'store CachedInstance,
    entry: &'store CacheEntry,
}

impl InstanceStore {
    pub fn has(&self, query: &CacheQuery<'_>) -> bool {
        !self.select(&CacheQuery { max: 1, ..*query }).is_empty()
    }

    /// The samples that `query` selects: grouped by instance, or in arrival order if PRESENTATION
    /// requires it.
    pub fn select(&self, query: &CacheQuery<'_>) -> Vec<SelectedSample> {
        let mut chosen: Vec<MatchedEntry<'_>> = Vec::new();

        // Arrival order needs a full scan, because the oldest sample may belong to the last
        // instance.
        let scan_limit = if self.ordered { usize::MAX } else { query.max };
        for (handle, instance) in self.instances.range(query.scope.handles()) {
            let remaining = scan_limit - chosen.len();
            let found = matching(instance, query).take(remaining);
            chosen.extend(found.map(|entry| MatchedEntry { handle: *handle, instance, entry }));
            let found_one = matches!(query.scope, InstanceScope::After(_)) && !chosen.is_empty();
            if found_one || chosen.len() >= scan_limit {
                break;
            }
        }
        if self.ordered {
            chosen.sort_by_key(|matched| matched.entry.order);
        }
        chosen.truncate(query.max);
        rank(&chosen)
    }

    /// Marks these samples as READ and their instances as NOT_NEW.
    pub fn mark_read(&mut self, selected: &[SelectedSample]) {
        for (handle, orders) in by_instance(selected) {
            let Some(instance) = self.instances.get_mut(&handle) else { continue };
            instance.view = ViewStateKind::NotNew;
            for entry in &mut instance.samples {
                if orders.contains(&entry.order) {
                    entry.read = true;
                }
            }
        }
    }

    /// Like [`mark_read`](Self::mark_read), and removes the samples.
    pub fn remove_selected(&mut self, selected: &[SelectedSample]) {
        for (handle, orders) in by_instance(selected) {
            if let Some(instance) = self.instances.get_mut(&handle) {
                instance.view = ViewStateKind::NotNew;
            }
            self.remove(handle, &orders);
        }
    }
}

fn matching<'store>(
    instance: &'store CachedInstance,
    query: &CacheQuery<'_>,
) -> impl Iterator<Item = &'store CacheEntry> {
    let CacheQuery { states, filter, .. } = *query;
    let wanted = states.has_instance(instance.view, instance.state);
    instance.samples.iter().filter(move |entry| {
        wanted
            && states.has_sample(sample_state(entry))
            && filter.is_none_or(|filter| passes(filter, instance, entry))
    })
}

/// Applies a query's filter by the rules of content filters: an undecodable sample passes, and a
/// sample without data is filtered by its key.
fn passes(filter: &Filter, instance: &CachedInstance, entry: &CacheEntry) -> bool {
    match (&entry.payload, &instance.key) {
        (Some(payload), _) => filter.matches(payload).unwrap_or(true),
        (None, Some(key)) => filter.matches_key(key).ok().flatten().unwrap_or(true),
        (None, None) => true,
    }
}

fn sample_state(entry: &CacheEntry) -> SampleStateKind {
    if entry.read { SampleStateKind::Read } else { SampleStateKind::NotRead }
}

/// The selected samples of an instance that come after a given one.
struct FollowingSamples {
    count: u32,
    /// The generation of the instance's last selected sample.
    last_generation: u32,
}

/// Adds the ranks of DDS 1.4, 2.2.2.5.1, which are relative to later samples of the same instance.
fn rank(chosen: &[MatchedEntry<'_>]) -> Vec<SelectedSample> {
    // The scan runs backwards, so that what follows a sample is known when it is reached.
    let mut following_by_instance = BTreeMap::new();
    let mut selected: Vec<SelectedSample> = Vec::with_capacity(chosen.len());
    for MatchedEntry { handle, instance, entry } in chosen.iter().rev() {
        let following = following_by_instance
            .entry(*handle)
            .or_insert(FollowingSamples { count: 0, last_generation: entry.generation() });
        let states = SampleStates {
            sample_state: sample_state(entry),
            view_state: instance.view,
            instance_state: instance.state,
            disposed_generation_count: entry.disposed_generation,
            no_writers_generation_count: entry.no_writers_generation,
            sample_rank: following.count,
            generation_rank: following.last_generation - entry.generation(),
            absolute_generation_rank: instance.generation() - entry.generation(),
        };
        following.count += 1;
        selected.push(SelectedSample {
            id: EntryId { handle: *handle, order: entry.order },
            info: entry.info.clone(),
            payload: entry.payload.clone(),
            key: instance.key.clone(),
            states,
        });
    }
    selected.reverse();
    selected
}

/// Groups the samples' order numbers by the handle of their instance.
fn by_instance(selected: &[SelectedSample]) -> BTreeMap<KeyHash, BTreeSet<u64>> {
    let mut orders: BTreeMap<KeyHash, BTreeSet<u64>> = BTreeMap::new();
    for SelectedSample { id, .. } in selected {
        orders.entry(id.handle).or_default().insert(id.order);
    }
    orders
}
