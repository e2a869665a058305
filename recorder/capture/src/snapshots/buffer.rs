//! The snapshot buffer: the latest samples, in memory until a snapshot writes them to disk.
//!
//! 1. Between snapshots, samples enter a *window* that is limited by age and size. The last sample
//!    of a durable instance outlives the window as *latched* state, since it still holds.
//! 2. A *trigger*, which is a request or a sample of a trigger topic, starts a snapshot. The
//!    latched state and the window move to the queue of *unwritten* samples, which the recorder
//!    empties into the store.
//! 3. The snapshot stays *open* for a set time after its last trigger. Meanwhile new samples go
//!    straight to that queue.
//!
//! Topics are identified by their index in the recorder's list.

use std::collections::{HashMap, HashSet, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tidewire_bus::{EndpointInfo, Guid, InstanceState, KeyHash, Sample, now_ns};
use tidewire_store::TopicId;
use tidewire_text::duration::saturating_nanos;
use tidewire_text::hex;

use super::entry::{Snapshot, SnapshotState};
use super::listed::ListedSnapshot;
use super::trigger::{Firing, TriggerWatch};
use crate::options::SnapshotOptions;
use crate::stats::SnapshotStats;

/// The approximate memory of a sample without its payload.
const SAMPLE_OVERHEAD_BYTES: usize = 256;

/// A sample, with what the recorder needs to write it later.
pub(crate) struct BufferedSample {
    pub topic: usize,
    /// The topic's ID in the store, or `None` if the sample becomes a row of a table.
    pub store_id: Option<TopicId>,
    pub sample: Sample,
    /// Whether the topic's writers keep samples for late joiners.
    pub is_durable: bool,
}

impl BufferedSample {
    pub(super) fn reception_time(&self) -> i64 {
        self.sample.info.reception_time
    }

    pub(super) fn memory(&self) -> usize {
        self.sample.payload.len() + SAMPLE_OVERHEAD_BYTES
    }
}

/// Samples that have left the window, but that a late joiner would still receive.
#[derive(Default)]
struct LatchedState {
    /// The last sample of each writer, by topic and instance.
    instances: HashMap<(usize, KeyHash), HashMap<Guid, BufferedSample>>,
}

impl LatchedState {
    fn update(&mut self, evicted: BufferedSample, has_earlier_snapshot: bool) {
        let info = &evicted.sample.info;
        let instance = (evicted.topic, info.key);
        match info.state {
            InstanceState::Alive => {
                self.instances.entry(instance).or_default().insert(info.writer, evicted);
            }
            // An earlier snapshot may have the instance alive, so the next one needs the dispose.
            InstanceState::Disposed if has_earlier_snapshot => {
                self.instances.insert(instance, HashMap::from([(info.writer, evicted)]));
            }
            InstanceState::Disposed => {
                self.instances.remove(&instance);
            }
            // A reader that had the sample when its writer left still has it.
            InstanceState::Unregistered => {}
        }
    }

    /// Removes all samples, and returns them oldest first.
    fn take(&mut self) -> Vec<BufferedSample> {
        let mut samples: Vec<BufferedSample> =
            self.instances.drain().flat_map(|(_, writers)| writers.into_values()).collect();
        samples.sort_by_key(BufferedSample::reception_time);
        samples
    }
}

/// The snapshot that is being written.
struct CurrentSnapshot {
    /// The description for the list. It counts only the samples that were written.
    entry: ListedSnapshot,
    last_trigger: Instant,
    /// The samples that belong to it, written or not.
    samples: u64,
    /// The writers of written samples that stand for writers of other sites.
    bridged_writers: HashSet<Guid>,
}

impl CurrentSnapshot {
    fn is_open(&self) -> bool {
        self.entry.state == SnapshotState::Open
    }
}

pub(crate) struct SnapshotBuffer {
    options: SnapshotOptions,
    /// How long a snapshot stays open after its last trigger.
    open_time: Duration,
    /// The latest samples, in the order of their arrival.
    window: VecDeque<BufferedSample>,
    window_bytes: usize,
    latched: LatchedState,
    triggers: TriggerWatch,
    /// The first trigger that has not started or extended a snapshot yet.
    pending_trigger: Option<Firing>,
    current: Option<CurrentSnapshot>,
    /// Samples of the current snapshot that are not written yet.
    unwritten: VecDeque<BufferedSample>,
    unwritten_bytes: usize,
    /// The recorder is ending, so no snapshot stays open.
    is_ending: bool,
    stats: SnapshotStats,
}

impl SnapshotBuffer {
    pub fn new(options: SnapshotOptions, open_time: Duration) -> Self {
        Self {
            triggers: TriggerWatch::new(options.clone()),
            options,
            open_time,
            window: VecDeque::new(),
            window_bytes: 0,
            latched: LatchedState::default(),
            pending_trigger: None,
            current: None,
            unwritten: VecDeque::new(),
            unwritten_bytes: 0,
            is_ending: false,
            stats: SnapshotStats::default(),
        }
    }

    pub fn add_topic(&mut self, topic: usize, name: &str, type_name: &str) {
        self.triggers.add_topic(topic, name, type_name);
    }

    pub fn note_writers(&mut self, writers: &[EndpointInfo]) {
        self.triggers.note_writers(writers);
    }

    /// Adds a sample to the open snapshot, or else to the window.
    pub fn add(&mut self, mut buffered: BufferedSample) {
        self.check_trigger(&buffered);
        // The payload may be in shared memory that its writer needs back.
        buffered.sample.payload = Bytes::copy_from_slice(&buffered.sample.payload);

        if let Some(current) = &mut self.current
            && current.is_open()
        {
            current.samples += 1;
            self.unwritten_bytes += buffered.memory();
            self.unwritten.push_back(buffered);
        } else {
            self.window_bytes += buffered.memory();
            self.window.push_back(buffered);
            self.trim(now_ns());
        }
    }

    fn check_trigger(&mut self, buffered: &BufferedSample) {
        let firings = self.triggers.check(buffered.topic, &buffered.sample, buffered.is_durable);
        if let Some(mut firing) = firings.into_iter().next() {
            // The buffer has only the latest samples, whichever time the trigger is about.
            firing.trigger.time_ns = buffered.reception_time();
            self.pending_trigger.get_or_insert(firing);
        }
    }

    /// Triggers a snapshot without a sample.
    pub fn request(&mut self) {
        self.pending_trigger.get_or_insert_with(Firing::requested);
    }

    /// Whether a snapshot is triggered, open or being written.
    pub fn is_busy(&self) -> bool {
        self.pending_trigger.is_some() || self.current.is_some()
    }

    /// From now on, snapshots do not wait for further samples.
    pub fn begin_shutdown(&mut self) {
        self.is_ending = true;
    }

    /// Evicts the samples of the window that are beyond its limits of age and size.
    pub fn trim(&mut self, now: i64) {
        let max_age = self.options.duration.map_or(i64::MAX, saturating_nanos);
        let max_bytes = self.max_bytes();
        let has_earlier_snapshot = self.stats.snapshots > 0;

        while let Some(evicted) = self.window.pop_front_if(|oldest| {
            self.window_bytes > max_bytes || now.saturating_sub(oldest.reception_time()) > max_age
        }) {
            self.window_bytes -= evicted.memory();
            if evicted.is_durable {
                self.latched.update(evicted, has_earlier_snapshot);
            }
        }
    }

    fn max_bytes(&self) -> usize {
        usize::try_from(self.options.max_bytes).unwrap_or(usize::MAX)
    }

    /// Starts, extends or closes a snapshot, as triggers and the time demand. Returns a snapshot
    /// that has just started.
    pub fn advance(&mut self, now: Instant) -> Option<ListedSnapshot> {
        // A trigger waits until the previous snapshot is written, whose samples take memory, too.
        let started = if self.current.is_none() { self.start(now) } else { None };
        self.extend_or_close(now);
        started
    }

    fn extend_or_close(&mut self, now: Instant) {
        let Some(current) = self.current.as_mut().filter(|current| current.is_open()) else {
            return;
        };
        if self.pending_trigger.take().is_some() {
            current.last_trigger = now;
        }

        let is_complete = now.saturating_duration_since(current.last_trigger) >= self.open_time;
        if !is_complete && !self.is_ending {
            return;
        }

        let entry = &mut current.entry;
        entry.state =
            if is_complete { SnapshotState::Finished } else { SnapshotState::Interrupted };
        entry.end_ns = entry.end_ns.max(now_ns());
        self.stats.snapshots += 1;
        self.stats.samples = current.samples;
        self.stats.seconds = entry.end_ns.saturating_sub(entry.start_ns) as f64 / 1e9;
    }

    /// Starts a snapshot, if one is triggered. Returns the description from which it is finished
    /// after a crash.
    fn start(&mut self, now: Instant) -> Option<ListedSnapshot> {
        let Firing { trigger, cause } = self.pending_trigger.take()?;
        self.trim(now_ns());
        let latched = self.latched.take();

        // Topics are polled in turn, so the first sample in the window need not be the oldest.
        let window_start = self.window.iter().map(BufferedSample::reception_time).min();
        let start_ns = window_start.unwrap_or(trigger.time_ns);
        let oldest_ns = latched.first().map_or(start_ns, BufferedSample::reception_time);

        let latched_bytes: usize = latched.iter().map(BufferedSample::memory).sum();
        self.unwritten_bytes = latched_bytes + self.window_bytes;
        self.unwritten.extend(latched);
        self.unwritten.append(&mut self.window);
        self.window_bytes = 0;

        // It is not known yet which bridged writers have samples in the snapshot, so all are named.
        let entry = ListedSnapshot { cause, ..Snapshot::new(start_ns, trigger).into() };
        let mut started = entry.clone();
        started.oldest_ns = Some(oldest_ns.min(start_ns));
        started.bridged_writers = self.triggers.bridged_writers();
        started.other_sites = self.triggers.other_sites();
        self.current = Some(CurrentSnapshot {
            entry,
            last_trigger: now,
            samples: self.unwritten.len() as u64,
            bridged_writers: HashSet::new(),
        });
        Some(started)
    }

    /// Takes the next sample to write, and counts it in the current snapshot.
    pub fn pop_unwritten(&mut self) -> Option<BufferedSample> {
        let buffered = self.unwritten.pop_front()?;
        self.unwritten_bytes -= buffered.memory();
        if let Some(current) = &mut self.current
            && let Some(topic) = self.triggers.topic_name(buffered.topic)
        {
            current.entry.count(topic, &buffered.sample);
            let writer = buffered.sample.info.writer;
            if self.triggers.is_bridged(&writer) {
                current.bridged_writers.insert(writer);
            }
        }
        Some(buffered)
    }

    /// Whether the unwritten samples of an open snapshot exceed the memory limit. None is evicted,
    /// so the bus has to wait.
    pub fn is_backlogged(&self) -> bool {
        let is_open = self.current.as_ref().is_some_and(CurrentSnapshot::is_open);
        is_open && self.unwritten_bytes > self.max_bytes()
    }

    /// The current snapshot, once it is closed and all its samples are written.
    pub fn take_written(&mut self) -> Option<ListedSnapshot> {
        if !self.unwritten.is_empty() {
            return None;
        }
        let CurrentSnapshot { mut entry, bridged_writers, .. } =
            self.current.take_if(|current| !current.is_open())?;
        entry.bridged_writers = bridged_writers.iter().map(|writer| hex(&writer.0)).collect();
        entry.other_sites = self.triggers.other_sites();
        Some(entry)
    }

    pub fn stats(&self) -> SnapshotStats {
        SnapshotStats {
            held: self.window.len() as u64,
            bytes: self.window_bytes as u64,
            writing: self.unwritten.len() as u64,
            ..self.stats
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshots::Trigger;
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
        BufferedSample { topic, store_id: None, sample, is_durable: topic == 0 }
    }

    /// Advances the buffer to an instant, and writes what is due.
    fn written_at(snapshot_buffer: &mut SnapshotBuffer, now: Instant) -> Vec<(usize, i64)> {
        snapshot_buffer.advance(now);
        let samples = std::iter::from_fn(|| snapshot_buffer.pop_unwritten());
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
        snapshot_buffer.add_topic(1, "alerts", "Alert");
        snapshot_buffer.add_topic(2, "speed", "Speed");
        let now = now_ns();
        snapshot_buffer.add(buffered(2, now - 2_000_000_000, 0, InstanceState::Alive));
        snapshot_buffer.add(buffered(2, now, 0, InstanceState::Alive));
        let history = buffered(1, now - 500_000_000, 0, InstanceState::Alive);
        snapshot_buffer.add(BufferedSample { is_durable: true, ..history });
        assert_eq!(written(&mut snapshot_buffer), [], "the alert is from before");
        snapshot_buffer.add(buffered(1, now + 1, 0, InstanceState::Alive));
        assert_eq!(written(&mut snapshot_buffer), [(2, now), (1, now - 500_000_000), (1, now + 1)]);
    }

    #[test]
    fn a_snapshot_goes_on_after_its_last_trigger() {
        let options = SnapshotOptions { max_bytes: 600, on: vec!["alert".into()], duration: None };
        let mut snapshot_buffer = SnapshotBuffer::new(options, Duration::from_secs(10));
        snapshot_buffer.add_topic(1, "alert", "Alert");
        snapshot_buffer.add_topic(2, "speed", "Speed");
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
