//! What a durable writer keeps for late joiners on shared memory: the last changes of *each*
//! instance. The DDS backend keeps its own history for remote readers.

use std::collections::{BTreeMap, HashMap, VecDeque};

use bytes::Bytes;
use tidewire_idl::KeyHash;
use tidewire_qos::Qos;
use tidewire_transport::SampleMeta;

/// The limit across all instances if the QoS sets none. Late joiners get them in one burst.
const MAX_SAMPLES: usize = 65_536;

pub(crate) struct WriterHistory {
    /// How many changes are kept per instance.
    depth: usize,
    /// How many changes are kept across all instances.
    limit: usize,
    /// The changes by sequence number.
    samples: BTreeMap<u64, (SampleMeta, Bytes)>,
    /// The sequence numbers of each instance's changes, oldest first.
    instances: HashMap<KeyHash, VecDeque<u64>>,
}

impl WriterHistory {
    pub fn new(qos: &Qos) -> Self {
        let (history, limits) = qos.for_late_joiners();
        let depth = history.depth().or(limits.max_samples_per_instance);
        Self {
            depth: depth.map_or(usize::MAX, |depth| depth as usize),
            limit: limits.max_samples.map_or(MAX_SAMPLES, |n| n as usize).max(1),
            samples: BTreeMap::new(),
            instances: HashMap::new(),
        }
    }

    /// Stores a change, replacing the instance's oldest if it is at its depth.
    pub fn keep(&mut self, meta: SampleMeta, payload: Bytes) {
        let instance = self.instances.entry(meta.key).or_default();
        if instance.len() >= self.depth
            && let Some(oldest) = instance.pop_front()
        {
            self.samples.remove(&oldest);
        }
        instance.push_back(meta.sequence);
        self.samples.insert(meta.sequence, (meta, payload));

        while self.samples.len() > self.limit {
            self.drop_oldest();
        }
    }

    fn drop_oldest(&mut self) {
        let Some((sequence, (meta, _))) = self.samples.pop_first() else { return };
        let Some(instance) = self.instances.get_mut(&meta.key) else { return };
        instance.retain(|kept| *kept != sequence);
        if instance.is_empty() {
            self.instances.remove(&meta.key);
        }
    }

    pub fn in_order(&self) -> impl Iterator<Item = (SampleMeta, Bytes)> {
        self.samples.values().cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidewire_qos::policy::History as Keep;

    fn kept(history: &WriterHistory) -> Vec<u64> {
        history.in_order().map(|(meta, _)| meta.sequence).collect()
    }

    fn write(history: &mut WriterHistory, sequence: u64, instance: u8) {
        let key = KeyHash([instance; 16]);
        history.keep(SampleMeta { sequence, key, ..Default::default() }, Bytes::new());
    }

    #[test]
    fn depth_counts_per_instance() {
        let mut history = WriterHistory::new(&Qos { history: Keep::KeepLast(2), ..Qos::event() });
        for (sequence, instance) in [(1, 1), (2, 2), (3, 1), (4, 1), (5, 1)] {
            write(&mut history, sequence, instance);
        }
        assert_eq!(kept(&history), [2, 4, 5]);
    }

    #[test]
    fn the_limit_over_all_instances_lets_the_oldest_go() {
        let mut qos = Qos { history: Keep::KeepAll, ..Qos::event() };
        qos.resource_limits.max_samples = Some(3);
        let mut history = WriterHistory::new(&qos);
        for sequence in 1..=5 {
            write(&mut history, sequence, sequence as u8);
        }
        assert_eq!(kept(&history), [3, 4, 5]);
        assert_eq!(history.instances.len(), 3);
    }
}
