//! The state that all readers of one topic share within a query.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use tidewire_store::{Chunks, Scan, StoreError};

use super::schema::TopicSchema;
use crate::source::{Extent, Snapshot};

pub(super) struct TopicContext {
    pub layout: Arc<TopicSchema>,
    pub snapshot: Arc<Snapshot>,
    /// The topic's collection points. A SQL scan numbers its series by their index here.
    pub points: Vec<String>,
    pub extent: Extent,
    /// Counts the samples read so far that did not decode as the recorded type.
    pub undecodable: AtomicU64,
}

impl TopicContext {
    /// Lists the blocks of samples in a time range, including the journal's. Without `points` it
    /// lists those of all collection points.
    pub fn chunks(
        &self,
        points: Option<Vec<String>>,
        times: &RangeInclusive<i64>,
    ) -> Result<Chunks, StoreError> {
        self.snapshot.scan(&Scan {
            topic: self.layout.topic.clone(),
            start: Some(*times.start()),
            // The store's end is exclusive; nothing comes after the last ns of an i64.
            end: times.end().checked_add(1),
            points,
        })
    }
}
