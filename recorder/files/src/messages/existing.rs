//! The samples that a recording had before an import, for deduplication.

use std::collections::HashMap;

use sha2::{Digest, Sha256};
use tidewire_idl::Guid;
use tidewire_store::{Scan, Store, StoreError, StoreReader};

use crate::FilesError;

/// The part of a writer's GUID that identifies the channel of a file: the last byte only marks a keyed type.
type Writer = [u8; 15];

/// The samples of each writer, by topic.
pub struct ExistingSamples {
    reader: StoreReader,
    topics: HashMap<String, HashMap<Writer, SequenceRuns>>,
}

impl ExistingSamples {
    pub fn new(store: &Store) -> Result<Self, FilesError> {
        Ok(Self { reader: StoreReader::open(store.dir())?, topics: HashMap::new() })
    }

    /// The sequence numbers of a writer. A topic is read on first use.
    pub fn of(&mut self, topic: &str, writer: Guid) -> Result<SequenceRuns, FilesError> {
        if !self.topics.contains_key(topic) {
            let read = self.read(topic)?;
            self.topics.insert(topic.to_owned(), read);
        }
        let writers = self.topics.get_mut(topic);
        Ok(writers.and_then(|writers| writers.remove(&channel(writer))).unwrap_or_default())
    }

    /// Marks a writer's samples up to `last` as present: a bag may contain a file twice.
    pub fn add(&mut self, topic: &str, writer: Guid, last: u64) {
        if let Some(writers) = self.topics.get_mut(topic) {
            writers.insert(channel(writer), SequenceRuns { runs: vec![(1, last)], next: 0 });
        }
    }

    fn read(&self, topic: &str) -> Result<HashMap<Writer, SequenceRuns>, FilesError> {
        let mut writers: HashMap<Writer, SequenceRuns> = HashMap::new();
        if !self.reader.topics().iter().any(|it| it.meta.name == topic && it.samples > 0) {
            return Ok(writers);
        }
        for chunk in self.reader.scan(&Scan::topic(topic))? {
            let samples = match chunk.and_then(|chunk| chunk.writers()) {
                // Damaged samples are imported again.
                Err(StoreError::Damaged { .. }) => continue,
                samples => samples?,
            };
            for (writer, number) in samples {
                writers.entry(channel(writer)).or_default().add(number);
            }
        }
        writers.values_mut().for_each(SequenceRuns::settle);
        Ok(writers)
    }
}

/// Sequence numbers as inclusive runs without gaps.
#[derive(Debug, Default)]
pub struct SequenceRuns {
    runs: Vec<(u64, u64)>,
    /// The first run that does not end before the last number looked up.
    next: usize,
}

impl SequenceRuns {
    fn add(&mut self, number: u64) {
        match self.runs.last_mut() {
            Some((_, last)) if last.checked_add(1) == Some(number) => *last = number,
            _ => self.runs.push((number, number)),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    fn settle(&mut self) {
        self.runs.sort_unstable();
        let mut joined: Vec<(u64, u64)> = Vec::new();
        for (first, end) in self.runs.drain(..) {
            match joined.last_mut() {
                Some((_, last)) if first <= last.saturating_add(1) => *last = end.max(*last),
                _ => joined.push((first, end)),
            }
        }
        self.runs = joined;
    }

    /// Whether it contains a number. Numbers must be looked up in ascending order.
    pub fn has(&mut self, number: u64) -> bool {
        while self.runs.get(self.next).is_some_and(|(_, last)| *last < number) {
            self.next += 1;
        }
        self.runs.get(self.next).is_some_and(|(first, _)| *first <= number)
    }
}

fn channel(writer: Guid) -> Writer {
    let [own @ .., _] = writer.0;
    own
}

/// Truncates a file's hash for the GUIDs of its writers.
pub fn short(sum: Sha256) -> [u8; 12] {
    let mut own = [0; 12];
    own.copy_from_slice(&sum.finalize()[..12]);
    own
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_missing_in_between_is_not_known() {
        let mut numbers = SequenceRuns::default();
        [5, 6, 1, 2, 3, 9, 8, 6].into_iter().for_each(|number| numbers.add(number));
        numbers.settle();
        let known: Vec<u64> = (1..12).filter(|number| numbers.has(*number)).collect();
        assert_eq!(known, [1, 2, 3, 5, 6, 8, 9]);
    }
}
