//! Finds the samples of an uploaded chunk that the receiving recording has already.
//!
//! A sample can be there for two reasons. An earlier import of the same chunk has stored it with
//! its original writer and sequence number. Or it has crossed a bridge *live*: then it has the
//! bridge's writer, and only its collection point, source time and content give it away.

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

/// What a sample keeps of its identity when it crosses a bridge live.
#[derive(PartialEq, Eq, Hash)]
struct PointAndTime {
    point: Arc<str>,
    source_time: i64,
}

impl PointAndTime {
    fn of(info: &SampleInfo) -> Self {
        Self { point: info.point.clone(), source_time: info.source_time }
    }
}

/// The recorded samples that could be duplicates of those in a chunk.
#[derive(Default)]
pub(super) struct StoredSamples {
    /// The samples of the chunk's own writers, which an earlier import has stored.
    imported: HashSet<SampleIdentity>,
    /// The samples of all other writers, which may have crossed live.
    live: HashMap<PointAndTime, Vec<Sample>>,
}

impl StoredSamples {
    /// Reads what the recording has of a topic at the source times and collection points of
    /// `samples`.
    pub fn read(reader: &StoreReader, topic: &str, samples: &[Sample]) -> Result<Self, StoreError> {
        let times: BTreeSet<i64> = samples.iter().map(|sample| sample.info.source_time).collect();
        let points: BTreeSet<&str> = samples.iter().map(|sample| &*sample.info.point).collect();
        let writers: HashSet<Guid> = samples.iter().map(|sample| sample.info.writer).collect();
        let scan = Scan {
            start: times.first().copied(),
            end: times.last().and_then(|last| last.checked_add(1)),
            points: Some(points.into_iter().map(str::to_owned).collect()),
            ..Scan::topic(topic)
        };

        let mut stored = Self::default();
        for block in reader.scan(&scan)? {
            let recorded = match block.and_then(|block| block.samples()) {
                Ok(recorded) => recorded,
                // What cannot be read counts as missing, and is stored again.
                Err(error) if is_permanent(&error) => continue,
                Err(error) => return Err(error),
            };
            for sample in recorded {
                if !times.contains(&sample.info.source_time) {
                    continue;
                }
                if writers.contains(&sample.info.writer) {
                    stored.imported.insert(SampleIdentity::of(&sample.info));
                } else {
                    stored.live.entry(PointAndTime::of(&sample.info)).or_default().push(sample);
                }
            }
        }
        Ok(stored)
    }

    /// Returns whether the recording has a sample of the chunk. A copy that crossed live is used up
    /// by that, since it stands for one sample only.
    pub fn claim(&mut self, sample: &Sample) -> bool {
        if self.imported.contains(&SampleIdentity::of(&sample.info)) {
            return true;
        }

        let Some(candidates) = self.live.get_mut(&PointAndTime::of(&sample.info)) else {
            return false;
        };
        let Some(copy) = candidates.iter().position(|live| has_same_content(sample, live)) else {
            return false;
        };
        candidates.swap_remove(copy);
        true
    }
}

/// Compares the data rather than the key hash: the data includes the key, and a site that lacks the
/// type has no hash.
fn has_same_content(one: &Sample, other: &Sample) -> bool {
    if one.info.state != other.info.state {
        return false;
    }
    // A dispose or unregister has no data to compare.
    if one.info.state != InstanceState::Alive {
        return one.info.key == other.info.key;
    }

    // The header and the padding depend on the transport, so neither is compared.
    let shorter_len = one.payload.len().min(other.payload.len());
    let data = CDR_HEADER_BYTES.min(shorter_len)..shorter_len;
    one.payload.len().abs_diff(other.payload.len()) <= MAX_PADDING_BYTES
        && one.payload[data.clone()] == other.payload[data]
}
