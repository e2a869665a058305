//! Deduplicates samples when entries are applied again.
//!
//! After a crash or a snapshot, the recording may contain more than `applied.json` says. Rows
//! overwrite themselves; samples would be stored twice. So until the state machine has passed those
//! entries, it looks each sample up in a [`ReplayFilter`].

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use tidewire_idl::{Guid, KeyHash, Sample, SampleInfo};
use tidewire_store::replication::ReplicaVolumes;
use tidewire_store::{Scan, Store, StoreError, StoreReader, TopicId};

/// Ids are loaded from this long before the oldest sample of a command. A later command with
/// slightly older samples then needs no second scan.
const SLACK_NS: i64 = 60_000_000_000;

/// The samples that a recording had when it was opened.
pub struct ReplayFilter {
    reader: StoreReader,
    /// The last entry that may be in the recording.
    until: u64,
    topics: HashMap<TopicId, LoadedIds>,
}

/// The ids of one topic's stored samples.
struct LoadedIds {
    /// Source time from which on all ids are loaded.
    from: i64,
    ids: HashSet<SampleId>,
}

/// Serves no volumes, so that a reader needs neither a peer nor a tier.
#[derive(Debug)]
struct LocalOnly;

impl ReplicaVolumes for LocalOnly {}

/// Returns `None` if the data is on other recorders or in a tier, or if it is damaged. The scrub
/// reports damage.
fn if_readable<T>(read: Result<T, StoreError>) -> Result<Option<T>, StoreError> {
    match read {
        Err(StoreError::Unlent { .. } | StoreError::Damaged { .. }) => Ok(None),
        read => read.map(Some),
    }
}

#[derive(PartialEq, Eq, Hash)]
struct SampleId {
    writer: Guid,
    sequence: u64,
    source_time: i64,
    key: KeyHash,
}

fn sample_id(info: &SampleInfo) -> SampleId {
    SampleId {
        writer: info.writer,
        sequence: info.sequence,
        source_time: info.source_time,
        key: info.key,
    }
}

impl ReplayFilter {
    /// Opens a filter for the entries after `applied`, up to `until`. Returns `None` if the
    /// recording can have no samples of those.
    pub fn open(store: &Store, applied: u64, until: u64) -> Result<Option<Self>, StoreError> {
        if until <= applied || !store.has_topics() {
            return Ok(None);
        }
        let reader =
            StoreReader::open_replica(store.dir(), store.tier_access(), Arc::new(LocalOnly))?;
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
    pub fn load_ids<'a>(
        &mut self,
        store: &Store,
        topic: TopicId,
        samples: impl Iterator<Item = &'a Sample>,
    ) -> Result<(), StoreError> {
        let Some(oldest) = samples.map(|sample| sample.info.source_time).min() else {
            return Ok(());
        };
        if self.topics.get(&topic).is_some_and(|loaded| loaded.from <= oldest) {
            return Ok(());
        }

        let from = oldest.saturating_sub(SLACK_NS);
        let mut ids = HashSet::new();
        // A topic that was created since has no samples in the reader.
        let is_known =
            |name: &String| self.reader.topics().iter().any(|topic| topic.meta.name == *name);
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

    /// Whether the recording had this sample. [`Self::load_ids`] must have been called for it.
    pub fn has(&self, topic: TopicId, info: &SampleInfo) -> bool {
        self.topics.get(&topic).is_some_and(|loaded| loaded.ids.contains(&sample_id(info)))
    }
}
