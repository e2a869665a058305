//! Samples of entries that are carried out again.
//!
//! After a crash, or behind files of another recorder, the recording may have more than `applied.json` says. Rows replace
//! themselves; samples would be there twice.

use std::collections::{HashMap, HashSet};

use tidewire_idl::{Guid, KeyHash, Sample, SampleInfo};
use tidewire_store::{Scan, Store, StoreError, StoreReader, TopicId};

/// How much earlier than the first samples others may be that come later, in nanoseconds.
const SLACK: i64 = 60_000_000_000;

/// The samples that a recording had when it was opened.
pub struct Again {
    reader: StoreReader,
    /// The last entry that may be in the recording.
    until: u64,
    topics: HashMap<TopicId, Known>,
}

struct Known {
    /// Source time from which on all names are here.
    from: i64,
    names: HashSet<Name>,
}

/// What was read; `None` if it is on other recorders.
fn here<T>(read: Result<T, StoreError>) -> Result<Option<T>, StoreError> {
    match read {
        Err(StoreError::Away { .. }) => Ok(None),
        read => read.map(Some),
    }
}

type Name = (Guid, u64, i64, KeyHash);

fn name(info: &SampleInfo) -> Name {
    (info.writer, info.sequence, info.source_time, info.key)
}

impl Again {
    /// `None` if nothing of the log can be there already.
    pub fn open(store: &Store, applied: u64, until: u64) -> Result<Option<Self>, StoreError> {
        if until <= applied || !store.has_topics() {
            return Ok(None);
        }
        let reader = StoreReader::open(store.dir())?;
        Ok(Some(Self { reader, until, topics: HashMap::new() }))
    }

    /// Looks at the recording again, after samples were deleted: those that later entries bring are gone, too.
    pub fn refresh(&mut self, store: &Store) -> Result<(), StoreError> {
        self.topics.clear();
        store.sync()?;
        self.reader.refresh()
    }

    /// Whether an entry is beyond all that may be there.
    pub fn is_over(&self, entry: u64) -> bool {
        entry > self.until
    }

    /// Gets ready for samples of a topic that come together.
    pub fn expect<'a>(
        &mut self,
        store: &Store,
        topic: TopicId,
        samples: impl Iterator<Item = &'a Sample>,
    ) -> Result<(), StoreError> {
        let Some(first) = samples.map(|sample| sample.info.source_time).min() else {
            return Ok(());
        };
        if self.topics.get(&topic).is_some_and(|known| known.from <= first) {
            return Ok(());
        }
        let (from, mut names) = (first.saturating_sub(SLACK), HashSet::new());
        // One that the recording did not have has no samples there.
        let is_known = |name: &String| self.reader.topics().iter().any(|it| it.meta.name == *name);
        if let Some(topic) = store.topic_name(topic).filter(is_known) {
            let scan = Scan { start: Some(from), ..Scan::topic(topic) };
            for chunk in self.reader.scan(&scan)? {
                // What others keep was there before all that is carried out again.
                let Some(samples) = here(chunk.and_then(|chunk| chunk.samples()))? else {
                    continue;
                };
                names.extend(samples.iter().map(|sample| name(&sample.info)));
            }
        }
        self.topics.insert(topic, Known { from, names });
        Ok(())
    }

    /// Whether the recording had this sample.
    pub fn has(&self, topic: TopicId, info: &SampleInfo) -> bool {
        self.topics.get(&topic).is_some_and(|known| known.names.contains(&name(info)))
    }
}
