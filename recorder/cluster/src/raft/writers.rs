//! Which samples of the bus the log has carried. This follows from the log alone, so all recorders have the same.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use tidewire_idl::SampleInfo;
use tidewire_store::replication::shards::GroupId;
use tidewire_store::replication::{SeenSamples, Span};

/// The writers that have been silent longest are evicted first.
const MAX_WRITERS: usize = 16_384;

/// By their GUIDs.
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
    fn from(all: Vec<Writer>) -> Self {
        Self(all.into_iter().map(|writer| (writer.guid, writer)).collect())
    }
}

impl From<SeenWriters> for Vec<Writer> {
    fn from(all: SeenWriters) -> Self {
        all.0.into_values().collect()
    }
}

impl SeenWriters {
    fn of(&mut self, guid: [u8; 16], entry: u64) -> &mut SeenSamples {
        if self.0.len() >= MAX_WRITERS && !self.0.contains_key(&guid) {
            let mut ages: Vec<(u64, [u8; 16])> =
                self.0.values().map(|it| (it.entry, it.guid)).collect();
            ages.sort_unstable();
            ages.iter().take(MAX_WRITERS / 4).for_each(|(_, old)| drop(self.0.remove(old)));
        }
        let new = || Writer { guid, heard: SeenSamples::default(), entry };
        let writer = self.0.entry(guid).or_insert_with(new);
        writer.entry = entry;
        &mut writer.heard
    }

    /// Notes a sample of an entry, and returns whether it is new.
    pub fn take(&mut self, info: &SampleInfo, entry: u64) -> bool {
        self.of(info.writer.0, entry).add(info)
    }

    /// Notes a sample that another group has captured. This group's recorders may have skipped it, so it is counted apart.
    pub fn take_relayed(&mut self, info: &SampleInfo, captor: GroupId, entry: u64) -> bool {
        let salt = u128::from(captor) << 112 | 0x72_65_6c_61_79 << 64;
        self.of((u128::from_be_bytes(info.writer.0) ^ salt).to_be_bytes(), entry).add(info)
    }

    pub fn has(&self, info: &SampleInfo) -> bool {
        self.0.get(&info.writer.0).is_some_and(|writer| writer.heard.has(info))
    }

    pub fn has_span(&self, span: &Span) -> bool {
        self.0.get(&span.writer).is_some_and(|it| it.heard.has_span(span.first, span.last))
    }

    /// Notes a span of samples, and returns whether any is new.
    pub fn take_span(&mut self, span: &Span, entry: u64) -> bool {
        self.of(span.writer, entry).add_span(span.first, span.last)
    }

    /// How many leading samples of one writer are already in the log.
    pub fn known(&self, samples: &mut dyn Iterator<Item = &SampleInfo>) -> usize {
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
            assert!(writers.take_span(&span(writer, 3), writer));
        }
        assert_eq!(writers.0.len(), MAX_WRITERS - MAX_WRITERS / 4 + 1);
        assert!(!writers.0.contains_key(&guid(0)), "the oldest one");
        // As in a snapshot.
        let text = serde_json::to_value(&writers).unwrap();
        let mut back: SeenWriters = serde_json::from_value(text).unwrap();
        let newest = guid(MAX_WRITERS as u64);
        assert!(!back.of(newest, 0).add_span(2, 3) && back.of(newest, 0).add_span(4, 4));
    }
}
