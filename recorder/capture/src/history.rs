//! Deduplicates the history of durable topics after a restart.
//!
//! A restarted recorder is a late joiner: TRANSIENT_LOCAL writers send their history again. Those
//! samples are on disk already, under the same writer and sequence number.

use std::collections::HashSet;

use tidewire_bus::TopicInfo;
use tidewire_idl::{Guid, Sample};
use tidewire_qos::Durability;
use tidewire_store::{Scan, Store};

use crate::error::CaptureError;

/// The samples of one topic that were on disk before the recorder began to read it.
#[derive(Default)]
pub(crate) struct RecordedIds(HashSet<SampleId>);

impl RecordedIds {
    /// Reads the recorded samples of `topic`, if one of its writers offers history. Durable topics
    /// carry states and events, so all of them fit in memory.
    pub(crate) fn read(topic: &TopicInfo, store: &Store) -> Result<Self, CaptureError> {
        let is_durable =
            topic.writers.iter().any(|writer| writer.qos.durability > Durability::Volatile);
        // A cluster deduplicates by itself.
        if !is_durable || store.is_replicated() {
            return Ok(Self::default());
        }

        let reader = store.reader_without_peers()?;
        if !reader.topics().iter().any(|recorded| recorded.meta.name == topic.name) {
            return Ok(Self::default());
        }

        let mut ids = HashSet::new();
        for block in reader.scan(&Scan::topic(&topic.name))? {
            let samples = block?.samples()?;
            ids.extend(samples.iter().filter_map(SampleId::of));
        }
        Ok(Self(ids))
    }

    /// Whether the recording already had `sample` when the recorder discovered the topic.
    pub(crate) fn contains(&self, sample: &Sample) -> bool {
        !self.0.is_empty() && SampleId::of(sample).is_some_and(|id| self.0.contains(&id))
    }
}

#[derive(PartialEq, Eq, Hash)]
struct SampleId {
    writer: Guid,
    sequence: u64,
}

impl SampleId {
    /// A dispose that came in one message with a value (`dds_writedispose`) has no sequence number,
    /// and so no identity: all such disposes of a writer would be equal.
    fn of(sample: &Sample) -> Option<Self> {
        match sample.info.sequence {
            0 => None,
            sequence => Some(Self { writer: sample.info.writer, sequence }),
        }
    }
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
        let recorded = RecordedIds::read(&topic(), &store).unwrap();
        assert!(recorded.contains(&sample(1, 10, InstanceState::Alive)));
        assert!(!recorded.contains(&sample(2, 20, InstanceState::Alive)));
        assert!(!recorded.contains(&sample(0, 20, InstanceState::Disposed)));
    }
}
