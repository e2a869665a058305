//! The snapshot buffer: the latest samples, in memory until a snapshot writes them to disk.

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tidewire_bus::origin::Origin;
use tidewire_bus::{EndpointInfo, Guid, InstanceState, KeyHash, Sample, now_ns};
use tidewire_store::TopicId;
use tidewire_text::duration::saturating_nanos;
use tidewire_text::hex;

use super::entry::{Snapshot, SnapshotState, Trigger};
use super::trigger::{SourceClock, TriggerTopic};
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

impl BufferedSample {
    fn memory(&self) -> usize {
        self.sample.payload.len() + SAMPLE_OVERHEAD_BYTES
    }
}

/// The last sample of each writer of an instance, by topic.
type State = HashMap<(usize, KeyHash), HashMap<Guid, BufferedSample>>;

/// The snapshot that is being written.
struct CurrentSnapshot {
    /// It takes new samples as long as it is open. Its counts are those of the samples that were written.
    entry: Snapshot,
    last_trigger: Instant,
    /// The samples that belong to it, written or not.
    samples: u64,
    bridged_writers: HashSet<Guid>,
}

pub(crate) struct SnapshotBuffer {
    options: SnapshotOptions,
    /// How long a snapshot stays open after its last trigger.
    after: Duration,
    started_ns: i64,
    /// In order of arrival.
    buffered: VecDeque<BufferedSample>,
    bytes: usize,
    /// Samples evicted from `buffered` that are still the state of a durable topic.
    state: State,
    topic_names: HashMap<usize, String>,
    triggers: HashMap<usize, TriggerTopic>,
    /// The writers that have been on the bus.
    writers: HashMap<Guid, SourceClock>,
    other_sites: BTreeSet<String>,
    /// The first trigger that has not started or extended a snapshot yet.
    pending: Option<Trigger>,
    current: Option<CurrentSnapshot>,
    /// Samples of the current snapshot that are not written yet.
    writing: VecDeque<BufferedSample>,
    writing_bytes: usize,
    /// The recorder is ending, so no snapshot stays open.
    is_ending: bool,
    stats: SnapshotStats,
}

impl SnapshotBuffer {
    pub fn new(options: SnapshotOptions, after: Duration) -> Self {
        Self {
            options,
            after,
            started_ns: now_ns(),
            buffered: VecDeque::new(),
            bytes: 0,
            state: HashMap::new(),
            topic_names: HashMap::new(),
            triggers: HashMap::new(),
            writers: HashMap::new(),
            other_sites: BTreeSet::new(),
            pending: None,
            current: None,
            writing: VecDeque::new(),
            writing_bytes: 0,
            is_ending: false,
            stats: SnapshotStats::default(),
        }
    }

    pub fn begin(&mut self, topic: usize, name: &str, type_name: &str) {
        self.topic_names.insert(topic, name.to_owned());
        if self.options.is_trigger(name) {
            self.triggers.insert(topic, TriggerTopic::new(type_name, self.started_ns));
        }
    }

    /// Learns which writers stand for writers of other sites.
    pub fn note_writers(&mut self, writers: &[EndpointInfo]) {
        for writer in writers {
            self.writers.entry(writer.guid).or_insert_with(|| match Origin::of(&writer.qos) {
                Some(origin) => {
                    // A replay that is kept local has an origin without a site.
                    if !origin.site.is_empty() {
                        self.other_sites.insert(origin.site);
                    }
                    SourceClock::OtherSite
                }
                None => SourceClock::ThisSite,
            });
        }
    }

    pub fn add(&mut self, buffered: BufferedSample) {
        self.check_trigger(&buffered);
        // The payload may be in shared memory that its writer needs back.
        let payload = Bytes::copy_from_slice(&buffered.sample.payload);
        let sample = Sample { payload, info: buffered.sample.info.clone() };
        let buffered = BufferedSample { sample, ..buffered };
        if let Some(current) = &mut self.current
            && current.entry.state == SnapshotState::Open
        {
            current.samples += 1;
            self.writing_bytes += buffered.memory();
            self.writing.push_back(buffered);
            return;
        }
        self.bytes += buffered.memory();
        self.buffered.push_back(buffered);
        self.trim(now_ns());
    }

    fn check_trigger(&mut self, BufferedSample { topic, sample, durable, .. }: &BufferedSample) {
        let Some(trigger) = self.triggers.get_mut(topic) else { return };
        // A sample can arrive before its writer is discovered. Missing a trigger is worse than a needless snapshot.
        let clock = self.writers.get(&sample.info.writer).copied();
        if trigger.fires(sample, *durable, clock.unwrap_or(SourceClock::OtherSite)) {
            let topic = self.topic_names.get(topic).cloned();
            self.pending.get_or_insert(Trigger { topic, time_ns: sample.info.reception_time });
        }
    }

    /// Triggers a snapshot without a sample.
    pub fn request(&mut self) {
        self.pending.get_or_insert(Trigger { topic: None, time_ns: now_ns() });
    }

    /// From now on, snapshots do not wait for further samples.
    pub fn begin_shutdown(&mut self) {
        self.is_ending = true;
    }

    /// Evicts samples beyond the limits of age and size.
    pub fn trim(&mut self, now: i64) {
        let age = self.options.duration.map_or(i64::MAX, saturating_nanos);
        let most = self.max_bytes();
        let is_old = |buffered: &mut BufferedSample| {
            now.saturating_sub(buffered.sample.info.reception_time) > age
        };
        while let Some(oldest) =
            self.buffered.pop_front_if(|buffered| self.bytes > most || is_old(buffered))
        {
            self.bytes -= oldest.memory();
            if oldest.durable {
                remember(&mut self.state, oldest, self.stats.snapshots > 0);
            }
        }
    }

    fn max_bytes(&self) -> usize {
        usize::try_from(self.options.max_bytes).unwrap_or(usize::MAX)
    }

    /// Starts, extends or closes a snapshot, as triggers and the time demand. Returns a snapshot that has just started.
    pub fn advance(&mut self, now: Instant) -> Option<Snapshot> {
        // One snapshot at a time: its samples take memory, too.
        let started = if self.current.is_none() { self.start(now) } else { None };
        let current = self.current.as_mut().filter(|it| it.entry.state == SnapshotState::Open)?;
        if self.pending.take().is_some() {
            current.last_trigger = now;
        }
        let entry = &mut current.entry;
        if now.saturating_duration_since(current.last_trigger) >= self.after {
            entry.state = SnapshotState::Finished;
        } else if self.is_ending {
            entry.state = SnapshotState::Interrupted;
        } else {
            return started;
        }
        entry.end_ns = entry.end_ns.max(now_ns());
        self.stats.snapshots += 1;
        self.stats.samples = current.samples;
        self.stats.seconds = entry.end_ns.saturating_sub(entry.start_ns) as f64 / 1e9;
        started
    }

    /// Moves the buffer into a new snapshot, if one is triggered. Returns the description from which it is finished after a crash.
    fn start(&mut self, now: Instant) -> Option<Snapshot> {
        let trigger = self.pending.take()?;
        self.trim(now_ns());
        let mut state: Vec<BufferedSample> =
            self.state.drain().flat_map(|(_, writers)| writers.into_values()).collect();
        state.sort_by_key(|buffered| buffered.sample.info.reception_time);
        // Topics are polled in turn, so the first sample in the buffer need not be the oldest.
        let first = self.buffered.iter().map(|it| it.sample.info.reception_time).min();
        let start_ns = first.unwrap_or(trigger.time_ns);
        let oldest_ns = state.first().map_or(start_ns, |it| it.sample.info.reception_time);
        let state_bytes: usize = state.iter().map(BufferedSample::memory).sum();
        self.writing_bytes = state_bytes + std::mem::take(&mut self.bytes);
        self.writing.extend(state);
        self.writing.append(&mut self.buffered);

        let entry = Snapshot::new(start_ns, trigger);
        let bridged = self.writers.iter().filter(|(_, clock)| **clock == SourceClock::OtherSite);
        let started = Snapshot {
            oldest_ns: Some(oldest_ns.min(start_ns)),
            bridged_writers: bridged.map(|(writer, _)| hex(&writer.0)).collect(),
            other_sites: self.other_sites.clone(),
            ..entry.clone()
        };
        self.current = Some(CurrentSnapshot {
            entry,
            last_trigger: now,
            samples: self.writing.len() as u64,
            bridged_writers: HashSet::new(),
        });
        Some(started)
    }

    /// The next sample to write.
    pub fn next(&mut self) -> Option<BufferedSample> {
        let buffered = self.writing.pop_front()?;
        self.writing_bytes -= buffered.memory();
        if let Some(current) = &mut self.current
            && let Some(topic) = self.topic_names.get(&buffered.topic)
        {
            current.entry.count(topic, &buffered.sample);
            let writer = buffered.sample.info.writer;
            if self.writers.get(&writer) == Some(&SourceClock::OtherSite) {
                current.bridged_writers.insert(writer);
            }
        }
        Some(buffered)
    }

    /// Whether the unwritten samples of an open snapshot exceed the memory limit. None is evicted, so the bus has to wait.
    pub fn is_backlogged(&self) -> bool {
        let is_open = self.current.as_ref().is_some_and(|it| it.entry.state == SnapshotState::Open);
        is_open && self.writing_bytes > self.max_bytes()
    }

    /// The current snapshot, once it is closed and all its samples are written.
    pub fn take_written(&mut self) -> Option<Snapshot> {
        if !self.writing.is_empty() {
            return None;
        }
        let current = self.current.take_if(|it| it.entry.state != SnapshotState::Open)?;
        Some(Snapshot {
            bridged_writers: current.bridged_writers.iter().map(|it| hex(&it.0)).collect(),
            other_sites: self.other_sites.clone(),
            ..current.entry
        })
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

    /// Advances the buffer to an instant, and writes what is due.
    fn written_at(snapshot_buffer: &mut SnapshotBuffer, now: Instant) -> Vec<(usize, i64)> {
        snapshot_buffer.advance(now);
        let samples = std::iter::from_fn(|| snapshot_buffer.next());
        samples.map(|buffered| (buffered.topic, buffered.sample.info.source_time)).collect()
    }

    fn written(snapshot_buffer: &mut SnapshotBuffer) -> Vec<(usize, i64)> {
        let samples = written_at(snapshot_buffer, Instant::now());
        snapshot_buffer.take_written();
        samples
    }

    #[test]
    fn what_is_old_goes_unless_it_is_state() {
        use InstanceState::{Alive, Disposed};
        let options = SnapshotOptions { max_bytes: 900, ..SnapshotOptions::default() };
        let mut snapshot_buffer = SnapshotBuffer::new(options, Duration::ZERO);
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
        assert_eq!(written(&mut snapshot_buffer), []);
        snapshot_buffer.request();
        assert_eq!(written(&mut snapshot_buffer), [(0, 2), (1, 6), (1, 7), (1, 8)]);
        assert_eq!((snapshot_buffer.stats().snapshots, snapshot_buffer.stats().samples), (1, 4));
        snapshot_buffer.request();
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
        let mut snapshot_buffer = SnapshotBuffer::new(options, Duration::ZERO);
        snapshot_buffer.begin(1, "alerts", "Alert");
        snapshot_buffer.begin(2, "speed", "Speed");
        let now = now_ns();
        snapshot_buffer.add(buffered(2, now - 2_000_000_000, 0, InstanceState::Alive));
        snapshot_buffer.add(buffered(2, now, 0, InstanceState::Alive));
        let history = buffered(1, now - 500_000_000, 0, InstanceState::Alive);
        snapshot_buffer.add(BufferedSample { durable: true, ..history });
        assert_eq!(written(&mut snapshot_buffer), [], "the alert is from before");
        snapshot_buffer.add(buffered(1, now + 1, 0, InstanceState::Alive));
        assert_eq!(written(&mut snapshot_buffer), [(2, now), (1, now - 500_000_000), (1, now + 1)]);
    }

    #[test]
    fn a_snapshot_goes_on_after_its_last_trigger() {
        let options = SnapshotOptions { max_bytes: 600, on: vec!["alert".into()], duration: None };
        let mut snapshot_buffer = SnapshotBuffer::new(options, Duration::from_secs(10));
        snapshot_buffer.begin(1, "alert", "Alert");
        snapshot_buffer.begin(2, "speed", "Speed");
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        snapshot_buffer.add(buffered(2, 1, 0, InstanceState::Alive));
        snapshot_buffer.add(buffered(1, 2, 0, InstanceState::Alive));
        assert_eq!(written_at(&mut snapshot_buffer, at(0)), [(2, 1), (1, 2)]);

        for (topic, time) in [(2, 3), (2, 4), (1, 5)] {
            snapshot_buffer.add(buffered(topic, time, 0, InstanceState::Alive));
        }
        assert!(snapshot_buffer.is_backlogged(), "nothing is evicted from an open snapshot");
        assert_eq!(written_at(&mut snapshot_buffer, at(9)), [(2, 3), (2, 4), (1, 5)]);
        assert_eq!(written_at(&mut snapshot_buffer, at(18)), []);
        assert_eq!(snapshot_buffer.take_written(), None, "the second trigger has extended it");

        snapshot_buffer.add(buffered(2, 6, 0, InstanceState::Alive));
        assert_eq!(written_at(&mut snapshot_buffer, at(19)), [(2, 6)]);
        let snapshot = snapshot_buffer.take_written().unwrap();
        assert_eq!(snapshot.trigger, Trigger { topic: Some("alert".into()), time_ns: 2 });
        assert_eq!((snapshot.state, snapshot.samples()), (SnapshotState::Finished, 6));
        assert_eq!((snapshot_buffer.stats().snapshots, snapshot_buffer.stats().samples), (1, 6));
        snapshot_buffer.add(buffered(2, 7, 0, InstanceState::Alive));
        assert_eq!(written_at(&mut snapshot_buffer, at(20)), []);
    }
}
