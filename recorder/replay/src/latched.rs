//! Latched samples: what durable writers still held for late joiners where a replay starts or seeks to.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample};
use tidewire_qos::Durability;
use tidewire_store::StoreError;

use crate::error::ReplayError;
use crate::offers::Offers;
use crate::plan::Track;
use crate::recordings::Recordings;

/// Samples of one writer, with their positions in the overall order.
type Last = VecDeque<(usize, Sample)>;

/// The last samples of each instance and writer of the durable tracks before `start`, in time order:
/// transforms that never change, a map, a state that was announced once.
///
/// Each writer has its own, as several programs may share a topic without keys, such as `/tf_static`. A ROS 2 bag has
/// merged them into one writer with a deeper history. A disposed instance has none. Damage is reported; some samples
/// may then be missing.
pub(crate) fn latched_at(
    recordings: &Recordings,
    tracks: &[Track],
    offers: &Offers,
    start: i64,
    report: &mut dyn FnMut(StoreError),
) -> Result<Vec<(usize, Sample)>, ReplayError> {
    let depths: Vec<Vec<usize>> = tracks.iter().map(|track| offers.held(track)).collect();
    let durable = tracks
        .iter()
        .enumerate()
        .filter(|(track, _)| depths[*track].iter().any(|depth| *depth > 0));
    let mut last: HashMap<(usize, KeyHash), HashMap<Guid, Last>> = HashMap::new();
    for (order, item) in recordings.timeline(durable, None, Some(start))?.enumerate() {
        let (track, mut sample) = match item {
            Ok(item) => item,
            Err(error) => {
                report(error);
                continue;
            }
        };
        let instance = (track, sample.info.key);
        match sample.info.state {
            InstanceState::Alive => {
                // It would keep its whole block in memory.
                sample.payload = Bytes::copy_from_slice(&sample.payload);
                let writers = last.entry(instance).or_default();
                let own = writers.entry(sample.info.writer).or_default();
                let depth = depths[track][tracks[track].offer_of(&sample.info.writer)];
                own.push_back((order, sample));
                own.drain(..own.len().saturating_sub(depth));
            }
            InstanceState::Disposed => _ = last.remove(&instance),
            // Its writer has left, but a reader that had the sample still has it.
            InstanceState::Unregistered => {}
        }
    }
    let mut held: Vec<(usize, usize, Sample)> = Vec::new();
    for ((track, _), writers) in last {
        held.extend(writers.into_values().flatten().map(|(order, sample)| (order, track, sample)));
    }
    held.sort_by_key(|(order, ..)| *order);
    Ok(held.into_iter().map(|(_, track, sample)| (track, sample)).collect())
}

/// A longer gap after latched samples is skipped.
const MAX_LEAD_NS: i64 = 10_000_000_000;

/// Latched samples that are searched for such a gap.
const MAX_LEADING: usize = 1024;

/// Where a replay begins if latched samples are far older than everything else, and those samples. They were written long before the
/// recorder started, or retention has kept them.
pub(crate) fn leading(
    recordings: &Recordings,
    tracks: &[Track],
) -> Option<(i64, Vec<(usize, Sample)>)> {
    let is_durable = |qos: &tidewire_qos::Qos| qos.durability > Durability::Volatile;
    if !tracks.iter().flat_map(|track| &track.offers).any(is_durable) {
        return None;
    }
    let (order, mut samples, mut start) = (recordings.order(), Vec::<(usize, Sample)>::new(), None);
    for (track, sample) in
        recordings.timeline(tracks.iter().enumerate(), None, None).ok()?.flatten().take(MAX_LEADING)
    {
        let time = order.time(&sample.info);
        if samples
            .last()
            .is_some_and(|(_, last)| time.saturating_sub(order.time(&last.info)) > MAX_LEAD_NS)
        {
            start = Some((time, samples.len()));
        }
        if !is_durable(&tracks[track].offers[tracks[track].offer_of(&sample.info.writer)]) {
            let (start, count) = start?;
            samples.truncate(count);
            return Some((start, samples));
        }
        samples.push((track, sample));
    }
    None
}
