//! The description of one snapshot, as it is stored in a recording's `snapshots.jsonl`.
//!
//! A *snapshot* is the samples that a recorder has kept around a trigger. They are in the store
//! like any others, so the description says only where to find them. A *site* is a bus that bridges
//! link to others; it can *upload* its snapshots to another site in numbered *chunks*.
//!
//! The names of fields and variants are part of the file format.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use tidewire_bus::origin::is_at;
use tidewire_idl::Sample;

/// The length of a snapshot's id, in hexadecimal digits.
const ID_DIGITS: usize = 10;

/// A snapshot that this recording's recorder took, or that another site uploaded. Times are ns
/// since the Unix epoch, by the clock of the recorder that took it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    pub id: String,
    /// When its first sample was received. The state of durable topics may be older.
    pub start_ns: i64,
    pub end_ns: i64,
    /// The first trigger. Later ones only extend the snapshot.
    pub trigger: Trigger,
    pub state: SnapshotState,
    /// The samples of each topic. For an upload, these count what has arrived.
    pub topics: BTreeMap<String, TopicExtent>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upload: Option<Upload>,
    /// The earliest reception time of all its samples, from which they are found again after a
    /// crash. Only an open snapshot has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oldest_ns: Option<i64>,
    /// The GUIDs, in hexadecimal, of writers that stand for writers of other sites. Their samples
    /// are not uploaded.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub bridged_writers: BTreeSet<String>,
    /// The sites whose writers the recorder has seen on its bus.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub other_sites: BTreeSet<String>,
}

/// What started a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trigger {
    /// The topic of the triggering sample, or `None` for a request, such as SIGUSR1.
    pub topic: Option<String>,
    pub time_ns: i64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SnapshotState {
    /// It is being written, or its recorder was killed and has not been started again.
    #[default]
    Open,
    Finished,
    /// The recorder ended before the snapshot did.
    Interrupted,
}

/// The samples of one topic in a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicExtent {
    pub samples: u64,
    /// Payload bytes.
    pub bytes: u64,
    /// The range of their source times.
    pub source: TimeSpan,
    /// The range of their reception times.
    pub reception: TimeSpan,
}

/// A range of times that includes both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeSpan {
    pub first: i64,
    pub last: i64,
}

impl TimeSpan {
    fn at(time: i64) -> Self {
        Self { first: time, last: time }
    }

    fn include(&mut self, time: i64) {
        self.first = self.first.min(time);
        self.last = self.last.max(time);
    }

    pub(crate) fn contains(self, time: i64) -> bool {
        (self.first..=self.last).contains(&time)
    }
}

/// How much of another site's snapshot has arrived.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upload {
    pub site: String,
    /// The collection points of its samples, as they are named here.
    pub points: BTreeSet<String>,
    /// Every chunk with a lower index has been imported.
    pub next_chunk: u64,
    /// Chunks that were imported after a gap.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub later_chunks: BTreeSet<u64>,
    /// The index of the chunk that ends the snapshot, once that has arrived.
    pub last_chunk: Option<u64>,
}

/// An id is random, since the clock of a robot may repeat itself.
pub(crate) fn random_id() -> String {
    let id_bits = RandomState::new().hash_one(tidewire_bus::now_ns()) >> (64 - 4 * ID_DIGITS);
    format!("{id_bits:0ID_DIGITS$x}")
}

impl Upload {
    /// Notes that a chunk was imported. Returns whether that is the first time.
    pub(crate) fn receive(&mut self, index: u64) -> bool {
        if index < self.next_chunk || self.later_chunks.contains(&index) {
            return false;
        }

        // The chunk may close a gap, and so carry `next_chunk` past later ones.
        self.later_chunks.insert(index);
        while self.later_chunks.remove(&self.next_chunk) {
            self.next_chunk = self.next_chunk.saturating_add(1);
        }
        true
    }

    fn has_all_chunks(&self) -> bool {
        self.last_chunk.is_some_and(|last| last < self.next_chunk)
    }

    fn has_point(&self, point: &str) -> bool {
        is_at(&self.site, point) || self.points.contains(point)
    }
}

impl Snapshot {
    /// An open snapshot without samples.
    pub(crate) fn new(start_ns: i64, trigger: Trigger) -> Self {
        Self {
            id: random_id(),
            start_ns,
            end_ns: trigger.time_ns.max(start_ns),
            trigger,
            ..Self::default()
        }
    }

    /// Adds a sample to the counts of its topic.
    pub(crate) fn count(&mut self, topic: &str, sample: &Sample) {
        let info = &sample.info;
        let bytes = sample.payload.len() as u64;
        if let Some(extent) = self.topics.get_mut(topic) {
            extent.samples += 1;
            extent.bytes += bytes;
            extent.source.include(info.source_time);
            extent.reception.include(info.reception_time);
            return;
        }

        let source = TimeSpan::at(info.source_time);
        let reception = TimeSpan::at(info.reception_time);
        self.topics.insert(topic.to_owned(), TopicExtent { samples: 1, bytes, source, reception });
    }

    pub fn samples(&self) -> u64 {
        self.topics.values().map(|extent| extent.samples).sum()
    }

    /// The payload bytes of all topics.
    pub fn bytes(&self) -> u64 {
        self.topics.values().map(|extent| extent.bytes).sum()
    }

    /// The site that uploaded it; `None` if it was taken here.
    pub fn site(&self) -> Option<&str> {
        self.upload.as_ref().map(|upload| upload.site.as_str())
    }

    /// Whether all chunks of an upload have arrived. A snapshot of this site is always complete.
    pub fn is_complete(&self) -> bool {
        self.upload.as_ref().is_none_or(Upload::has_all_chunks)
    }

    fn overlaps(&self, times: &RangeInclusive<i64>) -> bool {
        self.start_ns <= *times.end() && self.end_ns >= *times.start()
    }

    /// Whether the snapshot shows that a collection point belongs to another site.
    fn knows_as_remote(&self, point: &str) -> bool {
        match &self.upload {
            Some(upload) => upload.has_point(point),
            None => self.other_sites.iter().any(|site| is_at(site, point)),
        }
    }
}

/// The snapshots that overlap a range of times and were taken at the site of a collection point.
pub fn around<'a>(
    snapshots: &'a [Snapshot],
    point: &str,
    times: &RangeInclusive<i64>,
) -> Vec<&'a Snapshot> {
    // A point counts as one of this site unless a snapshot, of whatever time, shows otherwise.
    let is_remote = snapshots.iter().any(|snapshot| snapshot.knows_as_remote(point));
    snapshots
        .iter()
        .filter(|snapshot| snapshot.overlaps(times))
        .filter(|snapshot| match &snapshot.upload {
            Some(upload) => upload.has_point(point),
            None => !is_remote,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(id: &str, site: Option<&str>, start_ns: i64) -> Snapshot {
        let upload = site.map(|site| Upload { site: site.into(), ..Upload::default() });
        Snapshot { id: id.into(), start_ns, end_ns: start_ns + 10, upload, ..Snapshot::default() }
    }

    #[test]
    fn a_point_gets_the_snapshots_of_its_site_and_time() {
        let mut all = [
            snapshot("local", None, 0),
            snapshot("one", Some("robot1"), 0),
            snapshot("later", Some("robot1"), 20),
            snapshot("ten", Some("robot10"), 0),
        ];
        all[0].other_sites.insert("robot2".into());
        all[3].upload.as_mut().unwrap().points.insert("pump7".into());
        for (point, times, expected) in [
            ("robot1/base", 5..=6, vec!["one"]),
            ("robot1/base", 10..=20, vec!["one", "later"]),
            ("robot1/base", 11..=19, vec![]),
            ("robot10/base", 5..=6, vec!["ten"]),
            ("pump7", 5..=6, vec!["ten"]),
            ("robot2/base", 5..=6, vec![]),
            ("plant/pump1", 5..=6, vec!["local"]),
            ("/base", 5..=6, vec!["local"]),
        ] {
            let found: Vec<&str> =
                around(&all, point, &times).iter().map(|snapshot| &*snapshot.id).collect();
            assert_eq!(found, expected, "{point} in {times:?}");
        }
    }

    #[test]
    fn an_upload_counts_each_chunk_once_and_remembers_gaps() {
        let mut upload = Upload::default();
        assert_eq!([0, 0, 2, 2].map(|index| upload.receive(index)), [true, false, true, false]);
        assert_eq!(upload.next_chunk, 1);
        assert!(upload.receive(1));
        assert_eq!((upload.next_chunk, upload.later_chunks.len()), (3, 0));
    }
}
