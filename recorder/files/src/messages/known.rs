//! What a recording had before an import.

use std::collections::HashMap;

use sha2::{Digest, Sha256};
use tidewire_idl::Guid;
use tidewire_store::{Scan, Store, StoreError, StoreReader};

use crate::FilesError;

/// The part of a writer's GUID that tells the channel of a file: the last byte only says whether its type has a key.
type Writer = [u8; 15];

/// The samples of each writer, by topic.
pub struct Known {
    reader: StoreReader,
    topics: HashMap<String, HashMap<Writer, Numbers>>,
}

impl Known {
    pub fn new(store: &Store) -> Result<Self, FilesError> {
        Ok(Self { reader: StoreReader::open(store.dir())?, topics: HashMap::new() })
    }

    /// What there is of a writer. Reads a topic when it is asked for first.
    pub fn of(&mut self, topic: &str, writer: Guid) -> Result<Numbers, FilesError> {
        if !self.topics.contains_key(topic) {
            let read = self.read(topic)?;
            self.topics.insert(topic.to_owned(), read);
        }
        let writers = self.topics.get_mut(topic);
        Ok(writers.and_then(|writers| writers.remove(&channel(writer))).unwrap_or_default())
    }

    /// From now on the first samples of a writer are known, up to this one: a bag may have a file twice.
    pub fn add(&mut self, topic: &str, writer: Guid, last: u64) {
        if let Some(writers) = self.topics.get_mut(topic) {
            writers.insert(channel(writer), Numbers { runs: vec![(1, last)], next: 0 });
        }
    }

    fn read(&self, topic: &str) -> Result<HashMap<Writer, Numbers>, FilesError> {
        let mut writers: HashMap<Writer, Numbers> = HashMap::new();
        if !self.reader.topics().iter().any(|it| it.meta.name == topic && it.samples > 0) {
            return Ok(writers);
        }
        for chunk in self.reader.scan(&Scan::topic(topic))? {
            let samples = match chunk.and_then(|chunk| chunk.writers()) {
                // What is damaged comes again.
                Err(StoreError::Damaged { .. }) => continue,
                samples => samples?,
            };
            for (writer, number) in samples {
                writers.entry(channel(writer)).or_default().add(number);
            }
        }
        writers.values_mut().for_each(Numbers::settle);
        Ok(writers)
    }
}

/// Numbers of samples: the first and the last of those without a gap.
#[derive(Debug, Default)]
pub struct Numbers {
    runs: Vec<(u64, u64)>,
    /// The first run that is not behind what was asked for.
    next: usize,
}

impl Numbers {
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

    /// Whether a number is among them; they are asked for in order.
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

/// What stands for a file in the GUIDs of its writers.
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
        let mut numbers = Numbers::default();
        [5, 6, 1, 2, 3, 9, 8, 6].into_iter().for_each(|number| numbers.add(number));
        numbers.settle();
        let known: Vec<u64> = (1..12).filter(|number| numbers.has(*number)).collect();
        assert_eq!(known, [1, 2, 3, 5, 6, 8, 9]);
    }
}
