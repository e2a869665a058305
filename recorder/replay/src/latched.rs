//! Finds the *latched* samples: what durable writers still held for late joiners at the time where
//! a replay starts or seeks to.
//!
//! Such a sample is a state that was published once, such as a map or a transform that never
//! changes. Readers need it however old it is, so it is played first and without delay. A *track*
//! is a topic to play, and its *offers* are the QoS of its recorded writers.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample};
use tidewire_qos::{Durability, Qos};
use tidewire_store::StoreError;

use crate::error::ReplayError;
use crate::offers::ReplayQos;
use crate::recordings::Recordings;
use crate::track::{Track, TrackSample};

/// A longer gap after the latched samples at the beginning of a recording is skipped.
const MAX_LEAD_IN_GAP_NS: i64 = 10_000_000_000;

/// Only this many samples at the beginning are searched for such a gap.
const MAX_LEAD_IN_SAMPLES: usize = 1024;

/// The samples that the durable tracks had latched just before `start`, in time order. Read errors
/// go to `on_damage`; some samples may then be missing.
pub(crate) fn latched_at(
    recordings: &Recordings,
    tracks: &[Track],
    qos: &ReplayQos,
    start: i64,
    on_damage: &mut dyn FnMut(StoreError),
) -> Result<Vec<TrackSample>, ReplayError> {
    let depths: Vec<Vec<usize>> = tracks.iter().map(|track| qos.latched_depths(track)).collect();
    let durable_tracks = tracks
        .iter()
        .enumerate()
        .filter(|(track, _)| depths[*track].iter().any(|depth| *depth > 0));

    let mut histories = WriterHistories::default();
    for (position, item) in recordings.timeline(durable_tracks, None, Some(start))?.enumerate() {
        match item {
            Ok((track, sample)) => {
                let offer = tracks[track].offer_of(&sample.info.writer);
                histories.apply(LatchedSample { position, track, sample }, depths[track][offer]);
            }
            Err(error) => on_damage(error),
        }
    }
    Ok(histories.into_samples())
}

struct LatchedSample {
    /// The sample's place in the time order of all tracks.
    position: usize,
    track: usize,
    sample: Sample,
}

/// Rebuilds what the recorded writers have kept for late joiners.
#[derive(Default)]
struct WriterHistories {
    /// The last samples by track and instance, and then by writer.
    ///
    /// Each writer has its own, as several programs may share a topic without keys, such as
    /// `/tf_static`. A ROS 2 bag has merged them into one writer with a deeper history.
    instances: HashMap<(usize, KeyHash), HashMap<Guid, VecDeque<LatchedSample>>>,
}

impl WriterHistories {
    /// Applies the next sample of a writer that keeps `depth` samples of each instance.
    fn apply(&mut self, mut latched: LatchedSample, depth: usize) {
        let Sample { info, payload } = &mut latched.sample;
        let instance = (latched.track, info.key);
        match info.state {
            InstanceState::Alive => {
                // Without a copy, the payload would keep its whole block in memory.
                *payload = Bytes::copy_from_slice(payload);
                let writers = self.instances.entry(instance).or_default();
                let history = writers.entry(info.writer).or_default();
                history.push_back(latched);
                history.drain(..history.len().saturating_sub(depth));
            }
            InstanceState::Disposed => {
                self.instances.remove(&instance);
            }
            // The writer has left, but a reader that had its sample still has it.
            InstanceState::Unregistered => {}
        }
    }

    fn into_samples(self) -> Vec<TrackSample> {
        let histories = self.instances.into_values().flat_map(HashMap::into_values);
        let mut samples: Vec<LatchedSample> = histories.flatten().collect();
        samples.sort_by_key(|latched| latched.position);
        samples.into_iter().map(|latched| (latched.track, latched.sample)).collect()
    }
}

/// Latched samples that are far older than everything else in a recording. They were written long
/// before the recorder started, or retention has kept them.
pub(crate) struct LeadIn {
    pub samples: Vec<TrackSample>,
    /// The time of the first sample after them. The replay begins there, instead of waiting out the
    /// gap.
    pub end: i64,
}

/// Finds the last long gap that only samples of durable writers precede. A recording in which no
/// other sample follows has no lead-in. Read errors are left for the playback to report.
pub(crate) fn find_lead_in(recordings: &Recordings, tracks: &[Track]) -> Option<LeadIn> {
    if !tracks.iter().flat_map(|track| &track.offers).any(is_durable) {
        return None;
    }

    let order = recordings.order();
    let timeline = recordings.timeline(tracks.iter().enumerate(), None, None).ok()?;
    let mut samples: Vec<TrackSample> = Vec::new();
    let mut gap_end = None;
    let mut samples_before_gap = 0;
    for (track, sample) in timeline.flatten().take(MAX_LEAD_IN_SAMPLES) {
        let time = order.time(&sample.info);
        if let Some((_, previous)) = samples.last()
            && time.saturating_sub(order.time(&previous.info)) > MAX_LEAD_IN_GAP_NS
        {
            gap_end = Some(time);
            samples_before_gap = samples.len();
        }

        let offer = tracks[track].offer_of(&sample.info.writer);
        if !is_durable(&tracks[track].offers[offer]) {
            samples.truncate(samples_before_gap);
            return gap_end.map(|end| LeadIn { samples, end });
        }
        samples.push((track, sample));
    }
    None
}

fn is_durable(qos: &Qos) -> bool {
    qos.durability > Durability::Volatile
}
