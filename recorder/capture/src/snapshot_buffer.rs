//! The snapshot buffer: the latest samples, in memory until a snapshot writes them to disk.

use std::collections::{HashMap, HashSet, VecDeque};

use bytes::Bytes;
use tidewire_bus::{Guid, InstanceState, KeyHash, Sample, now_ns};
use tidewire_store::TopicId;
use tidewire_text::duration::saturating_nanos;

use crate::options::SnapshotOptions;
use crate::stats::SnapshotStats;

/// The approximate memory of a sample without its payload.
const SAMPLE_OVERHEAD_BYTES: usize = 256;

/// A sample with the index of its topic and the topic's ID in the store. Without an ID it becomes a row.
pub(crate) struct BufferedSample {
    pub topic: usize,
    pub id: Option<TopicId>,
    pub sample: Sample,
    /// Late joiners would receive it.
    pub durable: bool,
}

/// The last sample of each writer of an instance, by topic.
type State = HashMap<(usize, KeyHash), HashMap<Guid, BufferedSample>>;

pub(crate) struct SnapshotBuffer {
    options: SnapshotOptions,
    /// In order of arrival.
    buffered: VecDeque<BufferedSample>,
    bytes: usize,
    /// Samples evicted from `buffered` that are still the state of a durable topic.
    state: State,
    /// Topics whose samples trigger a snapshot, unless they were written before `since`.
    triggers: HashSet<usize>,
    since: i64,
    is_requested: bool,
    /// Samples of the current snapshot that are not written yet.
    writing: VecDeque<BufferedSample>,
    stats: SnapshotStats,
}

impl SnapshotBuffer {
    pub fn new(options: SnapshotOptions) -> Self {
        Self {
            options,
            buffered: VecDeque::new(),
            bytes: 0,
            state: HashMap::new(),
            triggers: HashSet::new(),
            since: now_ns(),
            is_requested: false,
            writing: VecDeque::new(),
            stats: SnapshotStats::default(),
        }
    }

    pub fn begin(&mut self, topic: usize, name: &str) {
        if self.options.is_trigger(name) {
            self.triggers.insert(topic);
        }
    }

    pub fn add(&mut self, buffered: BufferedSample) {
        let info = &buffered.sample.info;
        let is_sign = info.state == InstanceState::Alive && self.triggers.contains(&buffered.topic);
        self.is_requested |= is_sign && info.source_time >= self.since;
        // The payload may be in shared memory that its writer needs back.
        let payload = Bytes::copy_from_slice(&buffered.sample.payload);
        self.bytes += payload.len() + SAMPLE_OVERHEAD_BYTES;
        let sample = Sample { payload, info: buffered.sample.info.clone() };
        self.buffered.push_back(BufferedSample { sample, ..buffered });
        self.trim(now_ns());
    }

    /// Evicts samples beyond the limits of age and size.
    pub fn trim(&mut self, now: i64) {
        let age = self.options.duration.map_or(i64::MAX, saturating_nanos);
        let most = usize::try_from(self.options.max_bytes).unwrap_or(usize::MAX);
        let is_old = |buffered: &mut BufferedSample| {
            now.saturating_sub(buffered.sample.info.reception_time) > age
        };
        while let Some(oldest) =
            self.buffered.pop_front_if(|buffered| self.bytes > most || is_old(buffered))
        {
            self.bytes -= oldest.sample.payload.len() + SAMPLE_OVERHEAD_BYTES;
            if oldest.durable {
                remember(&mut self.state, oldest, self.stats.snapshots > 0);
            }
        }
    }

    /// Starts a snapshot if one is `requested`, or if a trigger sample has arrived.
    pub fn start(&mut self, requested: bool) {
        self.is_requested |= requested;
        // One snapshot at a time: its samples take memory, too.
        if !self.writing.is_empty() || !std::mem::take(&mut self.is_requested) {
            return;
        }
        self.trim(now_ns());
        let mut state: Vec<BufferedSample> =
            self.state.drain().flat_map(|(_, writers)| writers.into_values()).collect();
        state.sort_by_key(|buffered| buffered.sample.info.reception_time);
        let first = self.buffered.front().map(|buffered| buffered.sample.info.reception_time);
        self.stats.snapshots += 1;
        self.stats.samples = (state.len() + self.buffered.len()) as u64;
        self.stats.seconds = first.map_or(0.0, |first| now_ns().saturating_sub(first) as f64 / 1e9);
        self.writing.extend(state);
        self.writing.append(&mut self.buffered);
        self.bytes = 0;
    }

    /// The next sample to write.
    pub fn next(&mut self) -> Option<BufferedSample> {
        self.writing.pop_front()
    }

    pub fn stats(&self) -> SnapshotStats {
        let (held, bytes) = (self.buffered.len() as u64, self.bytes as u64);
        SnapshotStats { held, bytes, writing: self.writing.len() as u64, ..self.stats }
    }
}

/// Keeps what a late joiner would receive (see [`SnapshotBuffer::state`]).
fn remember(state: &mut State, buffered: BufferedSample, is_on_disk: bool) {
    let info = &buffered.sample.info;
    let instance = (buffered.topic, info.key);
    match info.state {
        InstanceState::Alive => {
            state.entry(instance).or_default().insert(info.writer, buffered);
        }
        // An earlier snapshot may have it alive.
        InstanceState::Disposed if is_on_disk => {
            state.insert(instance, HashMap::from([(info.writer, buffered)]));
        }
        InstanceState::Disposed => _ = state.remove(&instance),
        // A reader that had the sample when its writer left still has it.
        InstanceState::Unregistered => {}
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use tidewire_bus::SampleInfo;

    fn buffered(topic: usize, time: i64, key: u8, state: InstanceState) -> BufferedSample {
        let info = SampleInfo {
            source_time: time,
            reception_time: time,
            writer: Guid([1; 16]),
            sequence: 1,
            key: KeyHash([key; 16]),
            state,
            point: "p".into(),
        };
        let sample = Sample { info, payload: vec![0; 44].into() };
        BufferedSample { topic, id: None, sample, durable: topic == 0 }
    }

    fn written(snapshot_buffer: &mut SnapshotBuffer) -> Vec<(usize, i64)> {
        let next = || {
            snapshot_buffer
                .next()
                .map(|buffered| (buffered.topic, buffered.sample.info.source_time))
        };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn what_is_old_goes_unless_it_is_state() {
        use InstanceState::{Alive, Disposed};
        let options = SnapshotOptions { max_bytes: 900, ..SnapshotOptions::default() };
        let mut snapshot_buffer = SnapshotBuffer::new(options);
        for (topic, time, key, state) in [
            (0, 1, 1, Alive),
            (0, 2, 1, Alive),
            (0, 3, 2, Alive),
            (0, 4, 2, Disposed),
            (1, 5, 0, Alive),
            (1, 6, 0, Alive),
            (1, 7, 0, Alive),
            (1, 8, 0, Alive),
        ] {
            snapshot_buffer.add(buffered(topic, time, key, state));
        }
        snapshot_buffer.start(false);
        assert_eq!(written(&mut snapshot_buffer), []);
        snapshot_buffer.start(true);
        assert_eq!(written(&mut snapshot_buffer), [(0, 2), (1, 6), (1, 7), (1, 8)]);
        assert_eq!((snapshot_buffer.stats().snapshots, snapshot_buffer.stats().samples), (1, 4));
        snapshot_buffer.start(true);
        assert_eq!(written(&mut snapshot_buffer), [], "it is on disk");
    }

    #[test]
    fn a_trigger_fires_once_and_age_counts_from_reception() {
        let second = Duration::from_secs(1);
        let options = SnapshotOptions {
            duration: Some(second),
            on: vec!["alert*".into()],
            ..Default::default()
        };
        let mut snapshot_buffer = SnapshotBuffer::new(options);
        snapshot_buffer.begin(1, "alerts");
        snapshot_buffer.begin(2, "speed");
        let now = now_ns();
        snapshot_buffer.add(buffered(2, now - 2_000_000_000, 0, InstanceState::Alive));
        snapshot_buffer.add(buffered(2, now, 0, InstanceState::Alive));
        snapshot_buffer.add(buffered(1, now - 500_000_000, 0, InstanceState::Alive));
        snapshot_buffer.start(false);
        assert_eq!(written(&mut snapshot_buffer), [], "the alert is from before");
        snapshot_buffer.add(buffered(1, now + 1, 0, InstanceState::Alive));
        snapshot_buffer.start(false);
        assert_eq!(written(&mut snapshot_buffer), [(2, now), (1, now - 500_000_000), (1, now + 1)]);
    }
}
