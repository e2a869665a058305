//! Deduplicates the history of durable topics after a restart.
//!
//! A restarted recorder is a late joiner: TRANSIENT_LOCAL writers send their history again. Those samples are on disk
//! already, under the same writer and sequence number.

use std::collections::HashSet;

use tidewire_bus::TopicInfo;
use tidewire_idl::{Guid, Sample};
use tidewire_qos::Durability;
use tidewire_store::{Scan, Store, StoreReader};

use crate::error::CaptureError;

/// Writer and sequence number of each recorded sample.
#[derive(Default)]
pub(crate) struct RecordedIds(HashSet<(Guid, u64)>);

impl RecordedIds {
    /// Reads the recorded samples of `topic`, if one of its writers offers history. Durable topics carry states and
    /// events, so all of them fit in memory.
    pub(crate) fn of(topic: &TopicInfo, store: &Store) -> Result<Self, CaptureError> {
        let durable = topic.writers.iter().any(|w| w.qos.durability > Durability::Volatile);
        // A cluster deduplicates by itself.
        if !durable || store.replicator().is_some() {
            return Ok(Self::default());
        }
        let reader = StoreReader::open(store.dir())?;
        if !reader.topics().iter().any(|known| known.meta.name == topic.name) {
            return Ok(Self::default());
        }
        let mut names = HashSet::new();
        for chunk in reader.scan(&Scan::topic(&topic.name))? {
            let samples = chunk?.samples()?;
            names.extend(samples.iter().filter_map(name));
        }
        Ok(Self(names))
    }

    /// Whether the recording already had `sample` when the recorder discovered the topic.
    pub(crate) fn contains(&self, sample: &Sample) -> bool {
        !self.0.is_empty() && name(sample).is_some_and(|name| self.0.contains(&name))
    }
}

/// A sample's writer and sequence number. A dispose that came in one message with a value (`dds_writedispose`) has no
/// number, and so no identity: all such disposes of a writer would be equal.
fn name(sample: &Sample) -> Option<(Guid, u64)> {
    let info = &sample.info;
    (info.sequence != 0).then_some((info.writer, info.sequence))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidewire_bus::EndpointInfo;
    use tidewire_idl::{InstanceState, SampleInfo};
    use tidewire_qos::Qos;
    use tidewire_store::TopicMeta;

    const WRITER: Guid = Guid([3; 16]);

    fn sample(sequence: u64, source_time: i64, state: InstanceState) -> Sample {
        let info = SampleInfo {
            source_time,
            reception_time: source_time,
            writer: WRITER,
            sequence,
            key: Default::default(),
            state,
            point: "p".into(),
        };
        Sample { info, payload: vec![0, 1, 0, 0].into() }
    }

    fn topic() -> TopicInfo {
        let writer = EndpointInfo {
            guid: WRITER,
            type_name: "State".into(),
            type_hash: None,
            participant_name: "p".into(),
            local: false,
            own: false,
            qos: Qos { durability: Durability::TransientLocal, ..Qos::reliable() },
        };
        TopicInfo {
            name: "states".into(),
            type_name: "State".into(),
            keyed: true,
            writers: vec![writer],
            readers: vec![],
        }
    }

    /// A value and its dispose in one message, twice: only the value has a number.
    #[test]
    fn samples_without_a_sequence_number_are_not_duplicates() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), Default::default()).unwrap();
        let id = store.register_topic(&TopicMeta::raw("states", "State")).unwrap();
        store.append(id, &sample(1, 10, InstanceState::Alive)).unwrap();
        store.append(id, &sample(0, 10, InstanceState::Disposed)).unwrap();
        store.sync().unwrap();
        let recorded = RecordedIds::of(&topic(), &store).unwrap();
        assert!(recorded.contains(&sample(1, 10, InstanceState::Alive)));
        assert!(!recorded.contains(&sample(2, 20, InstanceState::Alive)));
        assert!(!recorded.contains(&sample(0, 20, InstanceState::Disposed)));
    }
}
