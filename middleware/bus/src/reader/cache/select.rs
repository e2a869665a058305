//! Selects samples from the cache and computes their states and ranks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use tidewire_filter::Filter;
use tidewire_idl::{KeyHash, SampleInfo};

use super::instance::{Entry, Instance};
use super::kinds::{SampleStateKind, SampleStates, States, ViewStateKind};
use super::store::InstanceStore;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InstanceScope {
    All,
    One(KeyHash),
    /// The first instance after this handle that has matching samples.
    After(Option<KeyHash>),
}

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

#[derive(Clone, Debug)]
pub(crate) struct SelectedSample {
    pub id: EntryId,
    pub info: SampleInfo,
    pub payload: Option<Bytes>,
    /// The serialised key of its instance.
    pub key: Option<Bytes>,
    pub states: SampleStates,
}

impl InstanceStore {
    pub fn has(&self, query: &CacheQuery<'_>) -> bool {
        !self.choose(&CacheQuery { max: 1, ..*query }).is_empty()
    }

    /// The samples that `query` selects: grouped by instance, or in arrival order if PRESENTATION
    /// requires it.
    pub fn choose(&self, query: &CacheQuery<'_>) -> Vec<SelectedSample> {
        let mut chosen: Vec<(KeyHash, &Instance, &Entry)> = Vec::new();
        let (from, to) = match query.scope {
            InstanceScope::All => (Bound::Unbounded, Bound::Unbounded),
            InstanceScope::One(handle) => (Bound::Included(handle), Bound::Included(handle)),
            InstanceScope::After(None) => (Bound::Unbounded, Bound::Unbounded),
            InstanceScope::After(Some(previous)) => (Bound::Excluded(previous), Bound::Unbounded),
        };
        // The oldest sample may belong to the last instance.
        let enough = if self.ordered { usize::MAX } else { query.max };
        for (handle, instance) in self.instances.range((from, to)) {
            let remaining = enough - chosen.len();
            let found = matching(instance, query).take(remaining);
            chosen.extend(found.map(|entry| (*handle, instance, entry)));
            let found_one = matches!(query.scope, InstanceScope::After(_)) && !chosen.is_empty();
            if found_one || chosen.len() >= enough {
                break;
            }
        }
        if self.ordered {
            chosen.sort_by_key(|(_, _, entry)| entry.order);
        }
        chosen.truncate(query.max);
        rank(&chosen)
    }

    /// Marks these samples as READ and their instances as NOT_NEW.
    pub fn mark(&mut self, selected: &[SelectedSample]) {
        for (handle, orders) in by_instance(selected) {
            let Some(instance) = self.instances.get_mut(&handle) else { continue };
            instance.view = ViewStateKind::NotNew;
            let entries = instance.samples.iter_mut().filter(|entry| orders.contains(&entry.order));
            entries.for_each(|entry| entry.read = true);
        }
    }

    /// Like [`mark`](Self::mark), and removes the samples.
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
    instance: &'store Instance,
    query: &CacheQuery<'_>,
) -> impl Iterator<Item = &'store Entry> {
    let CacheQuery { states, filter, .. } = *query;
    let wanted = states.has_instance(instance.view, instance.state);
    instance.samples.iter().filter(move |entry| {
        wanted
            && states.has_sample(sample_state(entry))
            && filter.is_none_or(|filter| passes(filter, instance, entry))
    })
}

/// As in content filters, an undecodable sample passes, and a sample without data is filtered by its key.
fn passes(filter: &Filter, instance: &Instance, entry: &Entry) -> bool {
    match (&entry.payload, &instance.key) {
        (Some(payload), _) => filter.matches(payload).unwrap_or(true),
        (None, Some(key)) => filter.matches_key(key).ok().flatten().unwrap_or(true),
        (None, None) => true,
    }
}

fn sample_state(entry: &Entry) -> SampleStateKind {
    if entry.read { SampleStateKind::Read } else { SampleStateKind::NotRead }
}

/// Adds the ranks of DDS 1.4, 2.2.2.5.1, which are relative to later samples of the same instance.
fn rank(chosen: &[(KeyHash, &Instance, &Entry)]) -> Vec<SelectedSample> {
    // Scanning backwards: how many samples follow, and the generation of the last one.
    let mut following: BTreeMap<KeyHash, (u32, u32)> = BTreeMap::new();
    let mut selected: Vec<SelectedSample> = Vec::with_capacity(chosen.len());
    for (handle, instance, entry) in chosen.iter().rev() {
        let (rank, last) = following.entry(*handle).or_insert((0, entry.generation()));
        let states = SampleStates {
            sample_state: sample_state(entry),
            view_state: instance.view,
            instance_state: instance.state,
            disposed_generation_count: entry.disposed_generation,
            no_writers_generation_count: entry.no_writers_generation,
            sample_rank: *rank,
            generation_rank: *last - entry.generation(),
            absolute_generation_rank: instance.generation() - entry.generation(),
        };
        *rank += 1;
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

fn by_instance(selected: &[SelectedSample]) -> BTreeMap<KeyHash, BTreeSet<u64>> {
    let mut all: BTreeMap<KeyHash, BTreeSet<u64>> = BTreeMap::new();
    for SelectedSample { id, .. } in selected {
        all.entry(id.handle).or_default().insert(id.order);
    }
    all
}
