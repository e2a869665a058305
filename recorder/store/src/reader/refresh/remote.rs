//! Refreshes the sample files that a snapshot has in offloaded *volumes*, which are portions of old
//! data on other recorders or in an object store.
//!
//! A volume that cannot be reached does not fail the refresh, but only the reads of its time range.

use std::cell::LazyCell;
use std::collections::HashMap;

use crate::catalog::{Named, SeriesMeta, TopicId};
use crate::index::TopicName;
use crate::reader::snapshot::{Snapshot, SnapshotTopic, UnavailableVolume};

pub fn resolve_sample_files(snapshot: &mut Snapshot) {
    // Usually the remote files are unchanged, and this is not needed.
    let local = LazyCell::new(|| LocalSeries::new(&snapshot.topics, &snapshot.series));
    let mut local_id = |topic: &TopicName, series: &Named| local.find(topic, &series.point);

    let mut files = Vec::new();
    let mut unavailable = Vec::new();
    for (volume, content) in snapshot.tables.volumes.away() {
        match snapshot.tables.borrowed.samples(volume, &content, &mut local_id) {
            Ok(remote) => files.extend(remote),
            Err(error) => unavailable.push(UnavailableVolume::new(&content, error)),
        }
    }

    snapshot.remote_files = files;
    snapshot.unavailable_volumes = unavailable;
}

/// Maps the topic names of other recordings to local series.
struct LocalSeries<'a> {
    /// The position of a topic is its id.
    topics: Vec<TopicName>,
    /// The id of each series, by its topic and its collection point.
    series: HashMap<(TopicId, &'a str), u32>,
}

impl<'a> LocalSeries<'a> {
    fn new(topics: &[SnapshotTopic], series: &'a [SeriesMeta]) -> Self {
        let keys = series.iter().map(|series| (series.topic, &*series.point));
        Self {
            topics: topics.iter().map(|topic| TopicName::of(&topic.meta)).collect(),
            series: keys.zip(0..).collect(),
        }
    }

    /// The local id of a series. A peer may have another descriptor of the type, so without an
    /// exact match the first topic with that name and type name serves.
    fn find(&self, remote: &TopicName, point: &str) -> Option<u32> {
        let mut inexact = None;
        for (id, topic) in (0..).zip(&self.topics) {
            if topic.is_called(remote)
                && let Some(&series) = self.series.get(&(TopicId(id), point))
            {
                if topic == remote {
                    return Some(series);
                }
                inexact = inexact.or(Some(series));
            }
        }
        inexact
    }
}
