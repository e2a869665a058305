//! Deduplicates samples when entries are applied again.
//!
//! After a crash or a snapshot, the recording may contain more than `applied.json` says. Rows overwrite themselves; samples would
//! be stored twice.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use tidewire_idl::{Guid, KeyHash, Sample, SampleInfo};
use tidewire_store::replication::{Change, IdempotencyKey, Replicator, WriteOutcome};
use tidewire_store::{Scan, Store, StoreError, StoreReader, TopicId};

/// How much older than the first samples later ones may be.
const SLACK_NS: i64 = 60_000_000_000;

/// The samples that a recording had when it was opened.
pub struct ReplayFilter {
    reader: StoreReader,
    /// The last entry that may be in the recording.
    until: u64,
    topics: HashMap<TopicId, LoadedIds>,
}

struct LoadedIds {
    /// Source time from which on all ids are loaded.
    from: i64,
    ids: HashSet<SampleId>,
}

/// Serves no volumes, so that a reader needs neither a peer nor a tier.
#[derive(Debug)]
struct LocalOnly;

impl Replicator for LocalOnly {
    fn rows(&self, _: Vec<u8>, _: Option<IdempotencyKey>) -> Result<WriteOutcome, StoreError> {
        Err(StoreError::Closed)
    }

    fn change(&self, _: Change) -> Result<(), StoreError> {
        Err(StoreError::Closed)
    }
}

/// `None` if the data is on other recorders or in a tier, or if it is damaged. The scrub reports that.
fn if_readable<T>(read: Result<T, StoreError>) -> Result<Option<T>, StoreError> {
    match read {
        Err(StoreError::Unlent { .. } | StoreError::Damaged { .. }) => Ok(None),
        read => read.map(Some),
    }
}

type SampleId = (Guid, u64, i64, KeyHash);

fn sample_id(info: &SampleInfo) -> SampleId {
    (info.writer, info.sequence, info.source_time, info.key)
}

impl ReplayFilter {
    /// `None` if no unapplied entry can be in the recording.
    pub fn open(store: &Store, applied: u64, until: u64) -> Result<Option<Self>, StoreError> {
        if until <= applied || !store.has_topics() {
            return Ok(None);
        }
        let reader = StoreReader::open_among(store.dir(), Some(Arc::new(LocalOnly)))?;
        Ok(Some(Self { reader, until, topics: HashMap::new() }))
    }

    /// Rereads the recording after a deletion, which also removed samples of later entries.
    pub fn refresh(&mut self, store: &Store) -> Result<(), StoreError> {
        self.topics.clear();
        store.sync()?;
        self.reader.refresh()
    }

    /// Whether an entry is beyond all that the recording may contain.
    pub fn is_over(&self, entry: u64) -> bool {
        entry > self.until
    }

    /// Loads the ids that are needed to check these samples of a topic.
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
        let (from, mut ids) = (first.saturating_sub(SLACK_NS), HashSet::new());
        // A topic that was created since has no samples in the reader.
        let is_known = |name: &String| self.reader.topics().iter().any(|it| it.meta.name == *name);
        if let Some(topic) = store.topic_name(topic).filter(is_known) {
            let scan = Scan { start: Some(from), ..Scan::topic(topic) };
            for chunk in self.reader.scan(&scan)? {
                // Offloaded volumes predate every entry that is applied again.
                let Some(samples) = if_readable(chunk.and_then(|chunk| chunk.samples()))? else {
                    continue;
                };
                ids.extend(samples.iter().map(|sample| sample_id(&sample.info)));
            }
        }
        self.topics.insert(topic, LoadedIds { from, ids });
        Ok(())
    }

    /// Whether the recording had this sample.
    pub fn has(&self, topic: TopicId, info: &SampleInfo) -> bool {
        self.topics.get(&topic).is_some_and(|known| known.ids.contains(&sample_id(info)))
    }
}
