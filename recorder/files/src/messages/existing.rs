//! Finds the samples that a recording had before an import, so that none is stored twice.
//!
//! An imported message always gets the same writer and sequence number, so these two identify it.

use std::collections::HashMap;

use tidewire_idl::Guid;
use tidewire_store::{Scan, Store, StoreError, StoreReader};

use crate::FilesError;

/// The part of a writer's GUID that identifies the channel of a file: the last byte only marks a
/// keyed type.
type WriterKey = [u8; 15];

/// The samples of each writer, by topic.
pub struct ExistingSamples {
    reader: StoreReader,
    topics: HashMap<String, HashMap<WriterKey, SequenceRuns>>,
}

impl ExistingSamples {
    pub fn new(store: &Store) -> Result<Self, FilesError> {
        Ok(Self { reader: store.reader_without_peers()?, topics: HashMap::new() })
    }

    /// Removes and returns the sequence numbers of a writer. A topic is scanned on first use.
    pub fn take(&mut self, topic: &str, writer: Guid) -> Result<SequenceRuns, FilesError> {
        if !self.topics.contains_key(topic) {
            let writers = self.scan_topic(topic)?;
            self.topics.insert(topic.to_owned(), writers);
        }
        let writers = self.topics.get_mut(topic);
        Ok(writers.and_then(|writers| writers.remove(&writer_key(writer))).unwrap_or_default())
    }

    /// Marks a writer's samples up to `last` as present: a bag may contain a file twice.
    pub fn mark_imported(&mut self, topic: &str, writer: Guid, last: u64) {
        if let Some(writers) = self.topics.get_mut(topic) {
            writers.insert(writer_key(writer), SequenceRuns { runs: vec![(1, last)], cursor: 0 });
        }
    }

    fn scan_topic(&self, topic: &str) -> Result<HashMap<WriterKey, SequenceRuns>, FilesError> {
        let mut writers: HashMap<WriterKey, SequenceRuns> = HashMap::new();
        let has_samples =
            self.reader.topics().iter().any(|info| info.meta.name == topic && info.samples > 0);
        if !has_samples {
            return Ok(writers);
        }

        for chunk in self.reader.scan(&Scan::topic(topic))? {
            let samples = match chunk.and_then(|chunk| chunk.writers()) {
                // Damaged samples are imported again.
                Err(StoreError::Damaged { .. }) => continue,
                samples => samples?,
            };
            for (writer, number) in samples {
                writers.entry(writer_key(writer)).or_default().add(number);
            }
        }
        writers.values_mut().for_each(SequenceRuns::sort_and_merge);
        Ok(writers)
    }
}

/// A set of sequence numbers, held as runs of consecutive ones.
#[derive(Debug, Default)]
pub struct SequenceRuns {
    /// The first and the last number of each run.
    runs: Vec<(u64, u64)>,
    /// The first run that does not end before the last number looked up.
    cursor: usize,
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

    /// Prepares for lookups, since the numbers may have been added in any order.
    fn sort_and_merge(&mut self) {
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
    pub fn contains(&mut self, number: u64) -> bool {
        while self.runs.get(self.cursor).is_some_and(|(_, last)| *last < number) {
            self.cursor += 1;
        }
        self.runs.get(self.cursor).is_some_and(|(first, _)| *first <= number)
    }
}

fn writer_key(writer: Guid) -> WriterKey {
    let [key @ .., _] = writer.0;
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_missing_in_between_is_not_known() {
        let mut numbers = SequenceRuns::default();
        [5, 6, 1, 2, 3, 9, 8, 6].into_iter().for_each(|number| numbers.add(number));
        numbers.sort_and_merge();
        let known: Vec<u64> = (1..12).filter(|number| numbers.contains(*number)).collect();
        assert_eq!(known, [1, 2, 3, 5, 6, 8, 9]);
    }
}
