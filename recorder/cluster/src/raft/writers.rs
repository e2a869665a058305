//! Which samples of the bus the log has carried. This follows from the log alone, so all recorders
//! have the same.
//!
//! Every recorder receives every sample, and several may propose it. A sample is identified by its
//! *writer*, the endpoint that has published it, and its sequence number. A *span* is a range of
//! one writer's sequence numbers.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use tidewire_idl::SampleInfo;
use tidewire_store::replication::shards::GroupId;
use tidewire_store::replication::{SeenSamples, Span};

/// The writers that have been silent longest are evicted first.
const MAX_WRITERS: usize = 16_384;

/// An eviction sorts all writers, so it makes room for many at once.
const EVICTED_AT_ONCE: usize = MAX_WRITERS / 4;

/// These are the letters "relay". The GUIDs that they alter are stored, so the value must not
/// change.
const RELAY_SALT: u128 = 0x72_65_6c_61_79 << 64;

/// The samples of each writer, by its GUID. It is stored as a list, since JSON has only text as
/// keys.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Vec<Writer>", into = "Vec<Writer>")]
pub struct SeenWriters(HashMap<[u8; 16], Writer>);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Writer {
    guid: [u8; 16],
    heard: SeenSamples,
    /// The last entry with a sample of it.
    entry: u64,
}

impl From<Vec<Writer>> for SeenWriters {
    fn from(writers: Vec<Writer>) -> Self {
        Self(writers.into_iter().map(|writer| (writer.guid, writer)).collect())
    }
}

impl From<SeenWriters> for Vec<Writer> {
    fn from(writers: SeenWriters) -> Self {
        writers.0.into_values().collect()
    }
}

impl SeenWriters {
    /// Returns the samples of a writer, and notes that it was active in `entry`.
    fn samples_of(&mut self, guid: [u8; 16], entry: u64) -> &mut SeenSamples {
        if self.0.len() >= MAX_WRITERS && !self.0.contains_key(&guid) {
            self.evict_oldest();
        }
        let new_writer = || Writer { guid, heard: SeenSamples::default(), entry };
        let writer = self.0.entry(guid).or_insert_with(new_writer);
        writer.entry = entry;
        &mut writer.heard
    }

    fn evict_oldest(&mut self) {
        // The GUID breaks ties, so that all recorders evict the same writers.
        let mut ages: Vec<(u64, [u8; 16])> =
            self.0.values().map(|writer| (writer.entry, writer.guid)).collect();
        ages.sort_unstable();
        for (_, guid) in ages.iter().take(EVICTED_AT_ONCE) {
            self.0.remove(guid);
        }
    }

    /// Notes a sample of an entry, and returns whether it is new.
    pub fn note(&mut self, info: &SampleInfo, entry: u64) -> bool {
        self.samples_of(info.writer.0, entry).add(info)
    }

    /// Notes a sample that another group has captured. This group's recorders may have skipped it,
    /// so it is counted apart.
    pub fn note_relayed(&mut self, info: &SampleInfo, captor: GroupId, entry: u64) -> bool {
        // The sample is filed under a made-up writer, of which each captor has its own.
        let salt = (u128::from(captor) << (u128::BITS - GroupId::BITS)) | RELAY_SALT;
        let guid = (u128::from_be_bytes(info.writer.0) ^ salt).to_be_bytes();
        self.samples_of(guid, entry).add(info)
    }

    pub fn has(&self, info: &SampleInfo) -> bool {
        self.0.get(&info.writer.0).is_some_and(|writer| writer.heard.has(info))
    }

    pub fn has_span(&self, span: &Span) -> bool {
        self.0.get(&span.writer).is_some_and(|writer| writer.heard.has_span(span.first, span.last))
    }

    /// Notes a span of samples, and returns whether any is new.
    pub fn note_span(&mut self, span: &Span, entry: u64) -> bool {
        self.samples_of(span.writer, entry).add_span(span.first, span.last)
    }

    /// How many leading samples of one writer are already in the log.
    pub fn count_known(&self, samples: &mut dyn Iterator<Item = &SampleInfo>) -> usize {
        let mut samples = samples.peekable();
        let writer = samples.peek().and_then(|first| self.0.get(&first.writer.0));
        writer.map_or(0, |writer| samples.take_while(|info| writer.heard.has(info)).count())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guid(number: u64) -> [u8; 16] {
        u128::from(u64::MAX - number).to_be_bytes()
    }

    fn span(writer: u64, last: u64) -> Span {
        Span { writer: guid(writer), first: 1, last }
    }

    #[test]
    fn they_come_back_from_disk_and_old_ones_are_forgotten() {
        let mut writers = SeenWriters::default();
        for writer in 0..=MAX_WRITERS as u64 {
            assert!(writers.note_span(&span(writer, 3), writer));
        }
        assert_eq!(writers.0.len(), MAX_WRITERS - MAX_WRITERS / 4 + 1);
        assert!(!writers.0.contains_key(&guid(0)), "the oldest one");
        // As in a snapshot.
        let text = serde_json::to_value(&writers).unwrap();
        let mut back: SeenWriters = serde_json::from_value(text).unwrap();
        let newest = guid(MAX_WRITERS as u64);
        assert!(
            !back.samples_of(newest, 0).add_span(2, 3) && back.samples_of(newest, 0).add_span(4, 4)
        );
    }
}
