//! Finds the samples of a chunk that a recording has already.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};
use tidewire_store::{Scan, StoreError, StoreReader};

use super::error::is_permanent;

/// The encapsulation header of a payload, which says how much padding follows the data.
const CDR_HEADER_BYTES: usize = 4;

/// DDS pads a payload to a multiple of four bytes, and shared memory does not.
const MAX_PADDING_BYTES: usize = 3;

/// Identifies a sample as the site that took the snapshot has recorded it.
#[derive(PartialEq, Eq, Hash)]
struct SampleIdentity {
    point: Arc<str>,
    source_time: i64,
    writer: Guid,
    sequence: u64,
    key: KeyHash,
    state: InstanceState,
}

impl SampleIdentity {
    fn of(info: &SampleInfo) -> Self {
        Self {
            point: info.point.clone(),
            source_time: info.source_time,
            writer: info.writer,
            sequence: info.sequence,
            key: info.key,
            state: info.state,
        }
    }
}

/// The recorded samples that have the source time and collection point of one in a chunk.
#[derive(Default)]
pub(super) struct StoredSamples {
    /// Those of the chunk's own writers: an earlier import has stored them.
    imported: HashSet<SampleIdentity>,
    /// Those of other writers, by collection point and source time. A sample that crossed live has the bridge's writer.
    live: HashMap<(Arc<str>, i64), Vec<Sample>>,
}

impl StoredSamples {
    pub fn read(reader: &StoreReader, topic: &str, samples: &[Sample]) -> Result<Self, StoreError> {
        let times: BTreeSet<i64> = samples.iter().map(|it| it.info.source_time).collect();
        let points: BTreeSet<&str> = samples.iter().map(|it| &*it.info.point).collect();
        let writers: HashSet<Guid> = samples.iter().map(|it| it.info.writer).collect();
        let scan = Scan {
            start: times.first().copied(),
            end: times.last().and_then(|last| last.checked_add(1)),
            points: Some(points.into_iter().map(str::to_owned).collect()),
            ..Scan::topic(topic)
        };
        let mut stored = Self::default();
        for block in reader.scan(&scan)? {
            let found = match block.and_then(|block| block.samples()) {
                // What cannot be read counts as missing, and is stored again.
                Err(error) if is_permanent(&error) => continue,
                found => found?,
            };
            for sample in found.into_iter().filter(|it| times.contains(&it.info.source_time)) {
                if writers.contains(&sample.info.writer) {
                    stored.imported.insert(SampleIdentity::of(&sample.info));
                } else {
                    let place = (sample.info.point.clone(), sample.info.source_time);
                    stored.live.entry(place).or_default().push(sample);
                }
            }
        }
        Ok(stored)
    }

    /// Whether the recording has a sample. One that crossed live stands for one sample of the chunk only.
    pub fn claim(&mut self, sample: &Sample) -> bool {
        if self.imported.contains(&SampleIdentity::of(&sample.info)) {
            return true;
        }
        let place = (sample.info.point.clone(), sample.info.source_time);
        let Some(live) = self.live.get_mut(&place) else { return false };
        let twin = live.iter().position(|other| has_same_content(sample, other));
        twin.map(|twin| live.swap_remove(twin)).is_some()
    }
}

/// Compares the data rather than the key hash: the data includes the key, and a site that lacks the type has no hash.
fn has_same_content(one: &Sample, other: &Sample) -> bool {
    if one.info.state != other.info.state {
        return false;
    }
    if one.info.state != InstanceState::Alive {
        return one.info.key == other.info.key;
    }
    let common = one.payload.len().min(other.payload.len());
    let data = CDR_HEADER_BYTES.min(common)..common;
    one.payload.len().abs_diff(other.payload.len()) <= MAX_PADDING_BYTES
        && one.payload[data.clone()] == other.payload[data]
}
