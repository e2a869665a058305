//! The encoding of samples in the replicated log. It has no ids that are local to a store.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};

use crate::base::StoreError;
use crate::catalog::{TopicId, TopicMeta, descriptor_crc};
use crate::engine::Shared;

/// A topic: `0 u8, keyed u8, checksum of the type descriptor u32, name, type name`. Later samples refer to it by its position.
const TOPIC: u8 = 0;

/// A sample: `1 u8, state u8, topic u32, source time i64, reception time i64, sequence u64, writer 16 bytes, key 16
/// bytes, point, payload`. Texts and bytes have their length in front, as u32.
const SAMPLE: u8 = 1;

const FIXED: usize = 61;

const BAD: &str = "the encoded samples are malformed";

/// A batch of samples for replication.
#[derive(Debug, Default)]
pub struct Samples {
    bytes: Vec<u8>,
    topics: HashMap<TopicId, u32>,
}

fn put(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_u32_le(bytes.len() as u32);
    out.put_slice(bytes);
}

fn take(from: &mut Bytes) -> Option<Bytes> {
    let len = from.try_get_u32_le().ok()? as usize;
    (len <= from.len()).then(|| from.split_to(len))
}

fn text(from: &mut Bytes) -> Option<String> {
    String::from_utf8(take(from)?.into()).ok()
}

impl Samples {
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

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
    pub(crate) fn put(&mut self, number: u32, meta: &TopicMeta, sample: &Sample) {
        let id = TopicId(number);
        if !self.topics.contains_key(&id) {
            self.describe(id, meta);
        }
        self.put_sample(self.topics[&id], sample);
    }

    fn describe(&mut self, id: TopicId, meta: &TopicMeta) {
        self.bytes.extend([TOPIC, meta.keyed.into()]);
        self.bytes.put_u32_le(descriptor_crc(meta));
        put(&mut self.bytes, meta.name.as_bytes());
        put(&mut self.bytes, meta.type_name.as_bytes());
        self.topics.insert(id, self.topics.len() as u32);
    }

    fn put_sample(&mut self, topic: u32, sample: &Sample) {
        let (info, out) = (&sample.info, &mut self.bytes);
        out.extend([SAMPLE, info.state as u8]);
        out.put_u32_le(topic);
        out.put_i64_le(info.source_time);
        out.put_i64_le(info.reception_time);
        out.put_u64_le(info.sequence);
        out.put_slice(&info.writer.0);
        out.put_slice(&info.key.0);
        put(out, info.point.as_bytes());
        put(out, &sample.payload);
    }

    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}

impl Shared {
    pub fn unpack(&self, mut packed: Bytes) -> Result<Vec<(TopicId, Sample)>, StoreError> {
        let (mut topics, mut samples) = (Vec::new(), Vec::new());
        let mut last: Arc<str> = "".into();
        let bad = || StoreError::Option { option: "samples", what: BAD.into() };
        while let Ok(kind) = packed.try_get_u8() {
            match kind {
                TOPIC => {
                    let keyed = packed.try_get_u8().map_err(|_| bad())? != 0;
                    let sum = packed.try_get_u32_le().map_err(|_| bad())?;
                    let name = text(&mut packed).ok_or_else(bad)?;
                    let type_name = text(&mut packed).ok_or_else(bad)?;
                    let meta = TopicMeta { keyed, ..TopicMeta::raw(name, type_name) };
                    topics.push(self.find_or_register_topic(&meta, Some(sum))?);
                }
                SAMPLE => {
                    let (id, sample) = sample(&mut packed, &topics, &mut last).ok_or_else(bad)?;
                    samples.push((id, sample));
                }
                _ => return Err(bad()),
            }
        }
        Ok(samples)
    }

    /// Finds or registers a topic by name and type. It prefers the one whose descriptor has this checksum.
    pub(crate) fn find_or_register_topic(
        &self,
        meta: &TopicMeta,
        wanted: Option<u32>,
    ) -> Result<TopicId, StoreError> {
        let known = {
            let state = self.state.lock();
            let is_it = |it: &TopicMeta| {
                it.name == meta.name && it.type_name == meta.type_name && it.keyed == meta.keyed
            };
            let own = state.topics.all().iter().enumerate().filter(|(_, it)| is_it(&it.meta));
            let mut own: Vec<_> = own.map(|(at, it)| (it.meta.clone(), at)).collect();
            drop(state);
            if own.len() > 1 {
                own.sort_by_cached_key(|(meta, at)| {
                    (wanted == Some(descriptor_crc(meta)), meta.descriptor.is_some(), *at)
                });
            }
            own.last().map(|(_, at)| *at)
        };
        known.map_or_else(|| self.register_topic(meta), |at| Ok(TopicId(at as u32)))
    }
}

fn sample(from: &mut Bytes, topics: &[TopicId], last: &mut Arc<str>) -> Option<(TopicId, Sample)> {
    if from.len() < FIXED {
        return None;
    }
    let state = InstanceState::from_u8(from.get_u8())?;
    let topic = *topics.get(from.get_u32_le() as usize)?;
    let (source_time, reception_time) = (from.get_i64_le(), from.get_i64_le());
    let sequence = from.get_u64_le();
    let (mut writer, mut key) = (Guid::default(), KeyHash::default());
    from.copy_to_slice(&mut writer.0);
    from.copy_to_slice(&mut key.0);
    let point = take(from)?;
    if last.as_bytes() != &point[..] {
        *last = std::str::from_utf8(&point).ok()?.into();
    }
    let payload = take(from)?;
    let point = last.clone();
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
