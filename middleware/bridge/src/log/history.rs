//! What late joiners get of a TRANSIENT_LOCAL feed: the last samples of each writer and instance.
//!
//! A log in memory moves trimmed entries into a [`FeedHistory`]. A log on disk builds one to decide
//! what a compaction keeps. The *depth* is how many samples of an instance late joiners get.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::ops::Range;

use bytes::Bytes;
use tidewire_idl::{Guid, InstanceState, KeyHash};

use super::entry::StoredEntry;
use super::topic::{Topic, WriterList};

/// This many of the writers that are gone keep their whole history, since a writer may be
/// discovered again.
const MAX_GONE_WRITERS: usize = 16;

/// Each writer has a history of its own for each instance.
type WriterInstance = (Guid, KeyHash);

#[derive(Default)]
pub struct FeedHistory {
    /// All kept samples, by their index in the log.
    samples: BTreeMap<u64, StoredEntry>,
    /// The indexes of each writer and instance, oldest first.
    instances: HashMap<WriterInstance, VecDeque<u64>>,
    bytes: usize,
    /// The writers that had samples at the last [`Self::prune`], or have added one since.
    writers: HashSet<Guid>,
    /// Whether a writer has appeared since the last [`Self::prune`].
    has_new_writer: bool,
}

impl FeedHistory {
    pub fn len(&self) -> usize {
        self.samples.len()
    }

    /// The size of all samples, as [`StoredEntry::weight`] counts it.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn first_index(&self) -> Option<u64> {
        self.samples.keys().next().copied()
    }

    pub fn range(&self, indexes: Range<u64>) -> impl Iterator<Item = &StoredEntry> {
        // A `BTreeMap` panics at a range that ends before its start.
        let end = indexes.end.max(indexes.start);
        self.samples.range(indexes.start..end).map(|(_, stored)| stored)
    }

    /// Keeps a sample in place of the oldest one beyond the depth. An unregister removes its
    /// instance instead, and a VOLATILE topic keeps nothing.
    pub fn add(&mut self, mut stored: StoredEntry, topic: &Topic) {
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

    /// Whether [`Self::add`] would keep a sample, and would replace none from the index `protected`
    /// on.
    pub fn can_absorb(&self, stored: &StoredEntry, topic: &Topic, protected: u64) -> bool {
        let info = &stored.entry.sample.info;
        let Some(depth) = topic.depth_at(info) else { return false };
        let kept = self.instances.get(&(info.writer, info.key));
        let replaced = kept.filter(|kept| kept.len() >= depth).and_then(VecDeque::front);
        info.state != InstanceState::Unregistered && replaced.is_none_or(|index| *index < protected)
    }

    /// Removes the oldest sample, unless that is the only one. Returns whether it did.
    pub fn evict_oldest(&mut self) -> bool {
        if self.len() <= 1 {
            return false;
        }
        let Some(oldest) = self.samples.values().next() else { return false };
        let info = &oldest.entry.sample.info;
        self.remove_oldest_of((info.writer, info.key));
        true
    }

    /// Removes the samples of writers that are long gone, as far as other writers have replaced
    /// them.
    pub fn prune(&mut self, topic: &Topic, alive: &WriterList) {
        if !std::mem::take(&mut self.has_new_writer) {
            return;
        }

        for instance in self.find_replaced(topic, alive) {
            self.remove_oldest_of(instance);
        }
        self.writers = self.instances.keys().map(|(writer, _)| *writer).collect();
    }

    /// The writer and instance of each sample that [`Self::prune`] removes.
    fn find_replaced(&self, topic: &Topic, alive: &WriterList) -> Vec<WriterInstance> {
        let mut spared: HashSet<Guid> =
            alive.writers.iter().map(|writer| Guid(writer.guid)).collect();
        let max_spared = spared.len() + MAX_GONE_WRITERS;
        let mut newer_samples: HashMap<KeyHash, usize> = HashMap::new();
        let mut replaced = Vec::new();

        // The newest sample comes first, so those gone writers are spared that have written last.
        for stored in self.samples.values().rev() {
            let info = &stored.entry.sample.info;
            if spared.len() < max_spared {
                spared.insert(info.writer);
            }
            let newer = newer_samples.entry(info.key).or_default();
            if !spared.contains(&info.writer) && *newer >= topic.depth_at(info).unwrap_or(0) {
                replaced.push((info.writer, info.key));
            }
            *newer += 1;
        }
        replaced
    }

    /// The samples in the order of their indexes.
    pub fn into_samples(self) -> Vec<StoredEntry> {
        self.samples.into_values().collect()
    }

    fn remove_oldest_of(&mut self, instance: WriterInstance) {
        let count = self.instances.get(&instance).map_or(0, VecDeque::len);
        self.keep_last(instance, count.saturating_sub(1));
    }

    fn keep_last(&mut self, instance: WriterInstance, count: usize) {
        let Some(indexes) = self.instances.get_mut(&instance) else { return };
        let excess = indexes.len().saturating_sub(count);
        for index in indexes.drain(..excess) {
            if let Some(removed) = self.samples.remove(&index) {
                self.bytes -= removed.weight();
            }
        }
        if indexes.is_empty() {
            self.instances.remove(&instance);
        }
    }
}
