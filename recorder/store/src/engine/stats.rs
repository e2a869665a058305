//! What an open store reports about itself: its counters, and whether it refuses writes.

use std::sync::atomic::Ordering;

use super::shared::Shared;
use crate::base::{StoreError, disk_bytes};

/// Samples that were stored uncompressed while the store was behind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeferredCompression {
    /// Bytes that wait for compaction.
    pub waiting_bytes: u64,
    /// Bytes that compaction has compressed since the store was opened.
    pub done_bytes: u64,
}

/// The counters of an open store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoreStats {
    /// Samples appended since the store was opened.
    pub samples: u64,
    /// The size of those samples' payloads.
    pub bytes_in: u64,
    /// Size of the whole recording on disk, journal included.
    pub bytes_on_disk: u64,
    /// Samples appended but not yet acknowledged.
    pub lag: u64,
    /// Bytes of samples that are buffered until they are in a file.
    pub unsealed_bytes: u64,
    /// Rows of tables, those of earlier sessions included. One that was written twice may count
    /// twice.
    pub rows: u64,
    /// Why appends are refused right now, if they are.
    pub refusal: Option<String>,
    /// The topics, in order of registration.
    pub topics: Vec<TopicStats>,
}

/// The counters of one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicStats {
    pub name: String,
    /// Samples appended since the store was opened.
    pub samples: u64,
    /// The size of those samples' payloads.
    pub bytes_in: u64,
    /// Collection points it has come from, earlier sessions included.
    pub points: usize,
}

impl Shared {
    /// Why the journal refuses the writes of clients now, if it does.
    pub fn refusal(&self) -> Option<StoreError> {
        let mut state = self.state.lock();
        self.check_free_space(&mut state);
        let refusal = state.journal.refusal(false);
        refusal.map(|refusal| refusal.error(self.options.min_free_bytes))
    }

    /// Fails while the journal refuses the writes of clients.
    pub fn require_writable(&self) -> Result<(), StoreError> {
        self.refusal().map_or(Ok(()), Err)
    }

    pub fn deferred_compression(&self) -> DeferredCompression {
        let deferred = &self.state.lock().deferred;
        DeferredCompression {
            waiting_bytes: deferred.bytes(),
            done_bytes: deferred.compressed_bytes,
        }
    }

    pub fn stats(&self) -> StoreStats {
        let mut state = self.state.lock();
        self.check_free_space(&mut state);
        let reserve = self.options.min_free_bytes;
        let refusal = state.journal.refusal(false).or(state.samples.worker.refusal());
        let refusal = refusal.or(state.flush.worker.refusal());

        let topics = state.topics.all().iter().map(|topic| TopicStats {
            name: topic.meta.name.clone(),
            samples: topic.samples,
            bytes_in: topic.payload_bytes,
            points: topic.series.len(),
        });
        let acknowledged = self.acknowledged.load(Ordering::Acquire);
        let mut stats = StoreStats {
            samples: state.topics.all().iter().map(|topic| topic.samples).sum(),
            bytes_in: state.topics.all().iter().map(|topic| topic.payload_bytes).sum(),
            bytes_on_disk: 0,
            lag: state.journal.last_seq().saturating_sub(acknowledged),
            unsealed_bytes: state.samples.bytes() as u64,
            rows: state.tables.rows(),
            refusal: refusal.map(|refusal| refusal.error(reserve).to_string()),
            topics: topics.collect(),
        };

        // Measuring the folder is slow, so writers must not wait for it.
        drop(state);
        stats.bytes_on_disk = disk_bytes(&self.dir);
        stats
    }
}
