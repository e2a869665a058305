//! The encoding of samples in the replicated log. It has no ids that are local to a store.
//!
//! A batch is a sequence of records, each of which begins with its kind. A topic is described once,
//! before its first sample. Numbers are little-endian.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};

use crate::base::StoreError;
use crate::catalog::{TopicId, TopicMeta, descriptor_crc};
use crate::engine::Shared;

/// A topic: `0 u8, keyed u8, checksum of the type descriptor u32, name, type name`. Later samples
/// refer to it by its position.
const TOPIC: u8 = 0;

/// A sample: `1 u8, state u8, topic u32, source time i64, reception time i64, sequence u64,
/// writer 16 bytes, key 16 bytes, point, payload`. Texts and bytes have a u32 length in front.
const SAMPLE: u8 = 1;

/// The size of a sample's fields from its state to its key.
const SAMPLE_FIXED_BYTES: usize = 61;

/// A batch of samples for replication.
#[derive(Debug, Default)]
pub struct Samples {
    bytes: Vec<u8>,
    /// The position of each topic that has been described.
    topics: HashMap<TopicId, u32>,
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_u32_le(bytes.len() as u32);
    out.put_slice(bytes);
}

fn take_bytes(input: &mut Bytes) -> Option<Bytes> {
    let len = input.try_get_u32_le().ok()? as usize;
    (len <= input.len()).then(|| input.split_to(len))
}

fn take_text(input: &mut Bytes) -> Option<String> {
    String::from_utf8(take_bytes(input)?.into()).ok()
}

impl Samples {
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Adds a sample of a topic of this store.
    pub(crate) fn push(
        &mut self,
        shared: &Shared,
        id: TopicId,
        sample: &Sample,
    ) -> Result<(), StoreError> {
        if !self.topics.contains_key(&id) {
            let meta = shared.state.lock().topics.meta(id.0);
            self.describe(id, &*meta.ok_or(StoreError::UnknownTopicId(id.0))?);
        }
        self.put_sample(self.topics[&id], sample);
        Ok(())
    }

    /// Adds a sample of a topic that the caller has numbered.
    pub(crate) fn push_numbered(&mut self, number: u32, meta: &TopicMeta, sample: &Sample) {
        let id = TopicId(number);
        if !self.topics.contains_key(&id) {
            self.describe(id, meta);
        }
        self.put_sample(self.topics[&id], sample);
    }

    fn describe(&mut self, id: TopicId, meta: &TopicMeta) {
        self.bytes.extend([TOPIC, meta.keyed.into()]);
        self.bytes.put_u32_le(descriptor_crc(meta));
        put_bytes(&mut self.bytes, meta.name.as_bytes());
        put_bytes(&mut self.bytes, meta.type_name.as_bytes());
        self.topics.insert(id, self.topics.len() as u32);
    }

    fn put_sample(&mut self, topic: u32, sample: &Sample) {
        let info = &sample.info;
        let out = &mut self.bytes;
        out.extend([SAMPLE, info.state as u8]);
        out.put_u32_le(topic);
        out.put_i64_le(info.source_time);
        out.put_i64_le(info.reception_time);
        out.put_u64_le(info.sequence);
        out.put_slice(&info.writer.0);
        out.put_slice(&info.key.0);
        put_bytes(out, info.point.as_bytes());
        put_bytes(out, &sample.payload);
    }

    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}

impl Shared {
    /// Decodes a batch, and registers the topics that this store lacks.
    pub fn unpack(&self, mut packed: Bytes) -> Result<Vec<(TopicId, Sample)>, StoreError> {
        let mut topics = Vec::new();
        let mut samples = Vec::new();
        let mut last_point: Arc<str> = "".into();
        while let Ok(kind) = packed.try_get_u8() {
            match kind {
                TOPIC => {
                    let (meta, crc) = take_topic(&mut packed).ok_or_else(malformed)?;
                    topics.push(self.find_or_register_topic(&meta, Some(crc))?);
                }
                SAMPLE => {
                    let sample = take_sample(&mut packed, &topics, &mut last_point);
                    samples.push(sample.ok_or_else(malformed)?);
                }
                _ => return Err(malformed()),
            }
        }
        Ok(samples)
    }

    /// Finds or registers a topic by name and type. It prefers the one whose descriptor has this
    /// checksum.
    pub(crate) fn find_or_register_topic(
        &self,
        meta: &TopicMeta,
        wanted_crc: Option<u32>,
    ) -> Result<TopicId, StoreError> {
        let state = self.state.lock();
        let mut matching = Vec::new();
        for (id, topic) in state.topics.all().iter().enumerate() {
            let known = &topic.meta;
            if known.name == meta.name
                && known.type_name == meta.type_name
                && known.keyed == meta.keyed
            {
                matching.push((id, known.clone()));
            }
        }
        drop(state);

        // The best sorts last: the wanted descriptor, else any descriptor, and then the newest.
        if matching.len() > 1 {
            matching.sort_by_cached_key(|(id, known)| {
                (wanted_crc == Some(descriptor_crc(known)), known.descriptor.is_some(), *id)
            });
        }
        match matching.last() {
            Some((id, _)) => Ok(TopicId(*id as u32)),
            None => self.register_topic(meta),
        }
    }
}

fn malformed() -> StoreError {
    StoreError::Option { option: "samples", what: "the encoded samples are malformed".into() }
}

/// Reads a topic, and the checksum of its type descriptor.
fn take_topic(input: &mut Bytes) -> Option<(TopicMeta, u32)> {
    let keyed = input.try_get_u8().ok()? != 0;
    let crc = input.try_get_u32_le().ok()?;
    let name = take_text(input)?;
    let type_name = take_text(input)?;
    Some((TopicMeta { keyed, ..TopicMeta::raw(name, type_name) }, crc))
}

/// Reads a sample. Consecutive samples of one collection point share `last_point`, which saves an
/// allocation each.
fn take_sample(
    input: &mut Bytes,
    topics: &[TopicId],
    last_point: &mut Arc<str>,
) -> Option<(TopicId, Sample)> {
    if input.len() < SAMPLE_FIXED_BYTES {
        return None;
    }
    let state = InstanceState::from_u8(input.get_u8())?;
    let topic = *topics.get(input.get_u32_le() as usize)?;
    let source_time = input.get_i64_le();
    let reception_time = input.get_i64_le();
    let sequence = input.get_u64_le();
    let mut writer = Guid::default();
    let mut key = KeyHash::default();
    input.copy_to_slice(&mut writer.0);
    input.copy_to_slice(&mut key.0);

    let point = take_bytes(input)?;
    if last_point.as_bytes() != &point[..] {
        *last_point = std::str::from_utf8(&point).ok()?.into();
    }
    let payload = take_bytes(input)?;
    let point = last_point.clone();
    let info = SampleInfo { source_time, reception_time, writer, sequence, key, state, point };
    Some((topic, Sample { info, payload }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Store;

    fn sample(sequence: u64, point: &str) -> Sample {
        let info = SampleInfo {
            source_time: -5,
            reception_time: 7,
            writer: Guid([3; 16]),
            sequence,
            key: KeyHash([4; 16]),
            state: InstanceState::Disposed,
            point: point.into(),
        };
        Sample { info, payload: vec![0, 1, 0, 0, sequence as u8].into() }
    }

    #[test]
    fn samples_mean_the_same_to_another_store() {
        let dir = tempfile::tempdir().unwrap();
        let [one, other] = ["one", "other"]
            .map(|name| Store::open(dir.path().join(name), Default::default()).unwrap());
        other.register_topic(&TopicMeta::raw("elsewhere", "Other")).unwrap();
        let ids = ["a", "b"].map(|name| one.register_topic(&TopicMeta::raw(name, "T")).unwrap());
        let mut packed = Samples::default();
        let samples = [sample(1, "p"), sample(2, "p"), sample(3, "")];
        for (id, sample) in [ids[0], ids[1], ids[0]].into_iter().zip(&samples) {
            packed.add(&one, id, sample).unwrap();
        }
        let bytes = Bytes::from(packed.into_bytes());
        let there = other.unpack(bytes.clone()).unwrap();
        let (topics, back): (Vec<_>, Vec<_>) = there.into_iter().unzip();
        assert_eq!(back, samples);
        assert_eq!((topics[0], topics[0] == topics[1]), (topics[2], false));
        assert!(other.has_topic("a") && other.has_topic("b"));
        for len in 1..bytes.len() {
            // A part may end between two samples.
            if let Ok(part) = other.unpack(bytes.slice(..len)) {
                assert!(part.len() < 3);
            }
        }
        assert!(other.unpack(Bytes::from_static(b"\x05")).is_err());
    }
}
