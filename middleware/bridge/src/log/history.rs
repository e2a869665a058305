//! What late joiners get of a TRANSIENT_LOCAL feed: the last samples of each writer and instance.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::ops::Range;

use bytes::Bytes;
use tidewire_idl::{Guid, InstanceState, KeyHash};

use super::entry::Stored;
use super::topic::{Topic, WriterList};

/// This many of the writers that are gone keep their whole history, since a writer may be discovered again.
const MAX_GONE_WRITERS: usize = 16;

#[derive(Default)]
pub struct History {
    /// By index.
    samples: BTreeMap<u64, Stored>,
    /// The indexes of each writer and instance, oldest first.
    instances: HashMap<(Guid, KeyHash), VecDeque<u64>>,
    bytes: usize,
    writers: HashSet<Guid>,
    /// Whether a writer has appeared since the last [`Self::prune`].
    has_new_writer: bool,
}

impl History {
    pub fn len(&self) -> usize {
        self.samples.len()
    }

    /// Its size, as [`Stored::weight`] counts it.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn first_index(&self) -> Option<u64> {
        self.samples.keys().next().copied()
    }

    pub fn range(&self, indexes: Range<u64>) -> impl Iterator<Item = &Stored> {
        self.samples.range(indexes.start..indexes.end.max(indexes.start)).map(|(_, stored)| stored)
    }

    pub fn add(&mut self, mut stored: Stored, topic: &Topic) {
        let sample = &mut stored.entry.sample;
        let Some(depth) = topic.depth_at(&sample.info) else { return };
        let instance = (sample.info.writer, sample.info.key);
        if sample.info.state == InstanceState::Unregistered && !topic.has_unknown_key(&sample.info)
        {
            self.keep_last(instance, 0);
            return;
        }
        // The payload is copied so that the whole batch around it is not retained.
        sample.payload = Bytes::copy_from_slice(&sample.payload);
        self.has_new_writer |= self.writers.insert(sample.info.writer);
        self.instances.entry(instance).or_default().push_back(stored.index);
        self.bytes += stored.weight();
        self.samples.insert(stored.index, stored);
        self.keep_last(instance, depth);
    }

    /// Whether a sample would be kept, and would replace none from this index on.
    pub fn can_absorb(&self, stored: &Stored, topic: &Topic, protected: u64) -> bool {
        let info = &stored.entry.sample.info;
        let Some(depth) = topic.depth_at(info) else { return false };
        let kept = self.instances.get(&(info.writer, info.key));
        let replaced = kept.filter(|kept| kept.len() >= depth).and_then(VecDeque::front);
        info.state != InstanceState::Unregistered && replaced.is_none_or(|index| *index < protected)
    }

    /// Removes the oldest sample, unless that is the only one. Returns whether it did.
    pub fn evict_oldest(&mut self) -> bool {
        let oldest = self.samples.values().next().map(|it| &it.entry.sample.info);
        let Some(info) = oldest.filter(|_| self.len() > 1) else { return false };
        self.remove_oldest_of((info.writer, info.key));
        true
    }

    /// Removes the samples of writers that are long gone, as far as other writers have replaced them.
    pub fn prune(&mut self, topic: &Topic, alive: &WriterList) {
        if !std::mem::take(&mut self.has_new_writer) {
            return;
        }
        let mut whole: HashSet<Guid> = alive.writers.iter().map(|it| Guid(it.guid)).collect();
        let max_whole = whole.len() + MAX_GONE_WRITERS;
        let mut newer_samples: HashMap<KeyHash, usize> = HashMap::new();
        let mut replaced = Vec::new();
        for info in self.samples.values().rev().map(|stored| &stored.entry.sample.info) {
            if whole.len() < max_whole {
                whole.insert(info.writer);
            }
            let newer = newer_samples.entry(info.key).or_default();
            if !whole.contains(&info.writer) && Some(*newer) >= topic.depth_at(info) {
                replaced.push((info.writer, info.key));
            }
            *newer += 1;
        }
        replaced.into_iter().for_each(|instance| self.remove_oldest_of(instance));
        self.writers = self.instances.keys().map(|(writer, _)| *writer).collect();
    }

    /// The samples in the order of their indexes.
    pub fn into_samples(self) -> Vec<Stored> {
        self.samples.into_values().collect()
    }

    fn remove_oldest_of(&mut self, instance: (Guid, KeyHash)) {
        let count = self.instances.get(&instance).map_or(0, VecDeque::len);
        self.keep_last(instance, count.saturating_sub(1));
    }

    fn keep_last(&mut self, instance: (Guid, KeyHash), count: usize) {
        let Some(indexes) = self.instances.get_mut(&instance) else { return };
        for index in indexes.drain(..indexes.len().saturating_sub(count)) {
            self.bytes -= self.samples.remove(&index).map_or(0, |stored| stored.weight());
        }
        if indexes.is_empty() {
            self.instances.remove(&instance);
        }
    }
}
