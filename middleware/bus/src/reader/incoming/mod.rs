//! The part of a reader that the DDS backend delivers to: the queue of samples, and the state that
//! samples of both transports update (deadlines, liveliness, filters).
//!
//! DDS samples enter the queue on the receive thread, in the module `arrival`. Shared-memory
//! samples normally bypass it, but are *parked* here as copies if they must wait or be ordered
//! among others. To *press* a writer is to slow it down by withholding acknowledgments or refusing
//! its samples.
//!
//! A thread that needs both the policy filters and the queue locks the filters first.

mod arrival;
mod writers;

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use tidewire_idl::{Guid, InstanceState, KeyHash, KeyReader};
use tidewire_qos::{Durability, Ownership};
use tidewire_transport::dds::{DdsSample, Pressure, PressureGauge, Sink};
use tidewire_transport::{Counter, EndpointSpec, Prefix, PruneThreshold, SampleMeta, SequenceGaps};

use super::change::ChangeHeader;
use super::content::ContentFilter;
use super::core::ReaderKind;
use super::listen::DataListener;
use super::queue::SampleQueue;
use super::queued::{FilterState, QueuedSample};
use super::shared_filters::SharedFilters;
use crate::deadline::DeadlineTracker;
use crate::durable::HistoryClient;
use crate::keys::KeyExtractor;
use crate::liveliness::LivelinessTracker;
use crate::participant::{ParticipantCore, ParticipantRef, ThreadRefs};
use writers::WriterCache;

/// The queue between the receive thread and `take`.
///
/// KEEP_LAST replaces the oldest sample of the same instance, but a dispose or unregister never
/// replaces data. A RELIABLE reader with KEEP_ALL slows down its writers, where the backend can.
/// Otherwise what exceeds the process's memory budget counts as lost.
pub(crate) struct IncomingSamples {
    participant: Weak<ParticipantCore>,
    thread_refs: Arc<ThreadRefs>,
    keys: KeyExtractor,
    keyed: bool,
    /// The depth that applies to DDS samples. There is none unless their instances are known.
    dds_depth: Option<usize>,
    /// The depth of KEEP_LAST, for samples that carry their key hash, as on shared memory.
    pub(super) history_depth: Option<usize>,
    /// Whether the topic has no key, or the reader can extract it.
    pub(super) knows_instances: bool,

    pub(super) arrivals: Mutex<Arrivals>,
    /// Tells the backend how hard to press writers.
    pub(super) gauge: Arc<PressureGauge>,
    /// Whether the reader has ever pressed a writer, which is reported once.
    has_pressed: AtomicBool,
    /// Whether the application takes many samples at a time, as a recorder or a bridge does.
    pub(super) is_taken_in_bulk: AtomicBool,
    topic: String,
    own_prefix: Prefix,
    has_shared_memory: bool,
    /// The number of samples in the queue, which takes can read without its lock.
    pub(super) queued_count: AtomicUsize,

    /// Caches which participants are reached through shared memory.
    locality: RwLock<HashMap<Prefix, bool>>,
    /// Counts discovery events, each of which invalidates the [`WriterCache`].
    discovery_count: AtomicU32,
    /// The writers whose QoS is incompatible, and whose samples are dropped.
    blocked: RwLock<HashSet<Guid>>,
    /// `blocked` is almost always empty, and this saves its lock.
    has_blocked: AtomicBool,

    pub(super) lost: Counter,
    deadlines: Option<Mutex<DeadlineTracker>>,
    liveliness: Mutex<LivelinessTracker>,
    /// Whether shared-memory samples update `liveliness`. Only a lease needs that.
    tracks_local_writers: bool,
    /// Whether DDS samples update `liveliness`. EXCLUSIVE ownership needs that too, because an
    /// owner must be alive. A local owner asserts that through shared memory.
    tracks_remote_writers: bool,

    content: Option<Arc<ContentFilter>>,
    pub(super) shared_filters: SharedFilters,
    /// Whether filtered-out changes are queued, so that the cache learns of their writers.
    records_filtered: AtomicBool,
    /// Whether skipped sequence numbers count as lost. A backend that sends late joiners only the
    /// last samples of each instance skips some on purpose, unless there is only one instance.
    gaps_are_loss: bool,
    pub(super) listener: DataListener,
    /// The history request of a TRANSIENT or PERSISTENT reader.
    pub history_client: Option<HistoryClient>,
}

/// What the receive thread locks for each sample.
#[derive(Default)]
pub(super) struct Arrivals {
    pub(super) queue: SampleQueue,
    /// The last sequence number of each writer.
    pub(super) gaps: SequenceGaps,
    /// Decides when departed writers are removed from `gaps`.
    prune: PruneThreshold,
    writers: WriterCache,
}

impl IncomingSamples {
    pub fn new(
        participant: &Arc<ParticipantCore>,
        keys: KeyExtractor,
        spec: &EndpointSpec,
        content: Option<Arc<ContentFilter>>,
        kind: ReaderKind,
    ) -> Self {
        let qos = &spec.qos;
        let keyed = spec.keyed;
        let history_depth = qos.history.depth().map(|depth| depth as usize);
        // Without keys, a keyed topic looks like one instance, to which the depth must not apply.
        let knows_instances = !keyed || keys.knows_key();
        let has_lease = !qos.liveliness.lease.is_infinite();
        let instances_end_with_writers = keyed && knows_instances && has_lease;

        let gauge = Arc::<PressureGauge>::default();
        let mut arrivals = Arrivals::default();
        if qos.reliability.is_reliable() && qos.history.depth().is_none() {
            arrivals.queue.gauge = Some(gauge.clone());
        }
        Self {
            participant: Arc::downgrade(participant),
            thread_refs: participant.thread_refs.clone(),
            keys,
            keyed,
            dds_depth: if knows_instances { history_depth } else { None },
            history_depth,
            knows_instances,
            arrivals: Mutex::new(arrivals),
            gauge,
            has_pressed: AtomicBool::new(false),
            is_taken_in_bulk: AtomicBool::new(false),
            topic: spec.topic.clone(),
            own_prefix: participant.prefix,
            has_shared_memory: participant.shm.is_some(),
            queued_count: AtomicUsize::new(0),
            locality: RwLock::default(),
            discovery_count: AtomicU32::new(0),
            blocked: RwLock::default(),
            has_blocked: AtomicBool::new(false),
            lost: Counter::default(),
            deadlines: DeadlineTracker::new(qos.deadline).map(Mutex::new),
            liveliness: Mutex::new(LivelinessTracker::new(instances_end_with_writers)),
            tracks_local_writers: has_lease,
            tracks_remote_writers: has_lease || qos.ownership == Ownership::Exclusive,
            content,
            shared_filters: SharedFilters::new(
                qos,
                knows_instances,
                participant.shm.as_ref().map(|shm| shm.strengths(spec)),
            ),
            records_filtered: AtomicBool::new(kind == ReaderKind::Cached),
            gaps_are_loss: qos.durability == Durability::Volatile
                || !keyed
                || participant.dds.as_ref().is_none_or(|dds| !dds.trims_history()),
            listener: DataListener::default(),
            history_client: (qos.durability > Durability::TransientLocal)
                .then(HistoryClient::default),
        }
    }

    /// The participant, if it still exists. Transport threads call this too.
    pub(super) fn participant(&self) -> Option<ParticipantRef> {
        self.thread_refs.borrow(&self.participant)
    }

    pub fn key_reader(&self) -> Option<KeyReader> {
        self.keys.reader()
    }

    /// The key hash of a shared-memory change, which a raw writer may have left out.
    pub fn key_hash(&self, meta: &SampleMeta, payload: &[u8]) -> KeyHash {
        if meta.key != KeyHash::default() {
            return meta.key;
        }
        match meta.state {
            InstanceState::Alive => self.keys.hash_of_sample(payload),
            InstanceState::Disposed | InstanceState::Unregistered => self.keys.hash_of_key(payload),
        }
    }

    pub fn start_recording_filtered(&self) {
        self.records_filtered.store(true, Ordering::Release);
    }

    /// Whether a policy, the content filter or a blocked writer may filter samples out.
    #[inline]
    pub fn may_filter(&self) -> bool {
        !self.shared_filters.passes_all() || self.content.is_some() || self.blocks_any()
    }

    /// Whether a sample passes the content filter. One that does not has no effect on the policies.
    pub fn passes_content_filter(&self, state: InstanceState, payload: &[u8]) -> bool {
        self.content.as_ref().is_none_or(|content| content.pass(state, payload))
    }

    #[inline]
    pub fn has_queued(&self) -> bool {
        self.queued_count.load(Ordering::Acquire) > 0
    }

    pub fn queued_count(&self) -> usize {
        self.queued_count.load(Ordering::Acquire)
    }

    /// The oldest queued sample. Those of a blocked writer are dropped: they can arrive before
    /// discovery reports the mismatch.
    pub fn pop(&self) -> Option<QueuedSample> {
        if !self.has_queued() {
            return None;
        }
        let mut arrivals = self.arrivals.lock();
        while let Some(queued) = arrivals.queue.pop() {
            self.queued_count.fetch_sub(1, Ordering::AcqRel);
            if !self.is_blocked(&queued.sample.writer) {
                return Some(queued);
            }
        }
        None
    }

    /// Moves the oldest samples to `out` under one lock, until it has `max` of them or `max_bytes`
    /// of payload.
    pub fn pop_into(&self, out: &mut Vec<QueuedSample>, max: usize, max_bytes: usize) {
        let before = out.len();
        let mut bytes = 0;
        let mut arrivals = self.arrivals.lock();
        while out.len() < max
            && bytes < max_bytes
            && let Some(queued) = arrivals.queue.pop()
        {
            bytes += queued.sample.payload.len();
            out.push(queued);
        }
        self.queued_count.fetch_sub(out.len() - before, Ordering::AcqRel);
    }

    /// Returns a popped sample to the front of the queue.
    pub fn put_back(&self, queued: QueuedSample) {
        self.arrivals.lock().queue.put_back(queued);
        self.queued_count.fetch_add(1, Ordering::AcqRel);
    }

    /// The samples lost so far, including refused ones whose writers have left.
    pub fn lost(&self) -> u64 {
        self.settle_refused();
        self.lost.get()
    }

    pub fn count_lost(&self) {
        self.lost.add(1);
    }

    pub fn has_room(&self) -> bool {
        self.arrivals.lock().queue.has_room()
    }

    /// From now on all samples are acknowledged, and those that do not fit count as lost.
    pub fn stop_pressing(&self) {
        self.arrivals.lock().queue.gauge = None;
        self.gauge.set(Pressure::Relaxed);
    }

    pub fn block(&self, writer: Guid) {
        self.blocked.write().insert(writer);
        self.has_blocked.store(true, Ordering::Release);
    }

    #[inline]
    pub fn blocks_any(&self) -> bool {
        self.has_blocked.load(Ordering::Acquire)
    }

    pub fn is_blocked(&self, writer: &Guid) -> bool {
        self.blocks_any() && self.blocked.read().contains(writer)
    }

    pub fn deadlines(&self) -> Option<&Mutex<DeadlineTracker>> {
        self.deadlines.as_ref()
    }

    pub fn liveliness(&self) -> &Mutex<LivelinessTracker> {
        &self.liveliness
    }

    /// Renews deadline and liveliness for a change, which came through shared memory if `local`.
    pub fn renew(&self, change: &ChangeHeader, local: bool, source_time: i64, now: i64) {
        let ChangeHeader { key, state, writer, .. } = *change;
        let tracks_writer =
            if local { self.tracks_local_writers } else { self.tracks_remote_writers };
        if tracks_writer {
            let mut liveliness = self.liveliness.lock();
            liveliness.on_sample(writer, local);
            liveliness.register(writer, key, state);
        }
        let Some(deadlines) = &self.deadlines else { return };
        match state {
            InstanceState::Alive => deadlines.lock().renew(key, source_time, now),
            InstanceState::Disposed | InstanceState::Unregistered => deadlines.lock().end(&key),
        }
    }

    /// Queues NOT_ALIVE_NO_WRITERS for an instance, behind all samples and replacing none.
    pub fn push_no_writers(&self, writer: Guid, key: KeyHash, now: i64) {
        let sample = DdsSample {
            writer,
            sequence: 0,
            source_time: now,
            key,
            state: InstanceState::Unregistered,
            payload: Bytes::new(),
        };
        let filter_state = FilterState::Synthetic;
        let queued =
            QueuedSample { sample, reception_time: now, expires: 0, filter_state, disposes: false };
        self.arrivals.lock().queue.push(queued, None);
        self.queued_count.fetch_add(1, Ordering::AcqRel);
    }

    /// Queues a shared-memory sample, under the same history depth.
    pub fn park(&self, queued: QueuedSample) {
        let has_grown = self.arrivals.lock().queue.push(queued, self.history_depth);
        if has_grown {
            self.queued_count.fetch_add(1, Ordering::AcqRel);
        }
    }
}

impl Sink for IncomingSamples {
    fn key_of(&self, payload: &[u8]) -> KeyHash {
        self.keys.hash_of_sample(payload)
    }

    fn key_of_disposed(&self, key_payload: &[u8]) -> KeyHash {
        self.keys.hash_of_key(key_payload)
    }

    fn key_payload(&self, payload: &[u8]) -> Option<Bytes> {
        self.keys.key_payload_of(payload)
    }

    /// This participant's own samples come through shared memory, if there is any.
    fn ignores(&self, writer: &Guid) -> bool {
        self.has_shared_memory && writer.prefix() == self.own_prefix
    }

    fn deliver(&self, sample: DdsSample) {
        self.receive(sample);
    }

    fn flush(&self) {
        // Waiters need no wake-up if a listener has taken everything.
        let has_listener = self.listener.on_arrival();
        if has_listener && !self.has_queued() {
            return;
        }
        if let Some(participant) = self.participant() {
            participant.wakeups.wake();
        }
    }

    /// One flush per datagram saves wake-ups, but suits neither KEEP_LAST nor a listener. Under
    /// KEEP_LAST, a sample that is not taken at once may be replaced by the next. A listener is
    /// called without a wake-up.
    fn takes_batches(&self) -> bool {
        self.history_depth.is_none() && !self.listener.is_set()
    }

    fn acknowledges_early(&self) -> bool {
        self.is_taken_in_bulk.load(Ordering::Relaxed)
    }

    fn pressure_on(&self, writer: &Guid) -> Option<&Arc<PressureGauge>> {
        if self.gauge.get() == Pressure::Relaxed {
            return None;
        }
        let (arrivals, writer) = self.lock_with_writer(writer);
        drop(arrivals);
        if !writer.may_be_pressed {
            return None;
        }

        let was_reported = self.has_pressed.swap(true, Ordering::Relaxed);
        if !was_reported {
            tracing::warn!(
                "topic {:?} is written faster than it is read here: RELIABLE writers with KEEP_ALL are slowed down",
                self.topic
            );
        }
        Some(&self.gauge)
    }
}

#[cfg(test)]
mod tests {
    use tidewire_transport::{EndpointSpec, now_ns};

    use super::*;
    use crate::reader::queue::queued_bytes;
    use crate::reader::{ReaderCore, ReaderKind};
    use crate::support::EndpointRole;
    use crate::writer::WriterCore;

    fn alive(writer: u8, sequence: u64, key: u8) -> DdsSample {
        DdsSample {
            writer: Guid([writer; 16]),
            sequence,
            source_time: 1,
            key: KeyHash([key; 16]),
            state: InstanceState::Alive,
            payload: Bytes::from_static(&[0, 1, 0, 0]),
        }
    }

    /// A KEEP_LAST reader that only the test feeds.
    fn keeping_last(depth: u32) -> Arc<ReaderCore> {
        let participant = ParticipantCore::start("p".into(), 1, [1; 12], None, None, Vec::new());
        let mut spec = EndpointSpec::new("t", "T", true);
        spec.qos = tidewire_qos::Qos::sensor_data();
        spec.qos.history = tidewire_qos::policy::History::KeepLast(depth);
        let ty = <tidewire_types::sensor::Temperature as tidewire_idl::TypeSupport>::descriptor();
        ReaderCore::new(&participant, spec, Some(&*ty), None, ReaderKind::Plain).unwrap()
    }

    #[test]
    fn the_queue_stays_short_behind_an_idle_instance() {
        let reader = keeping_last(2);
        let incoming = &reader.incoming;
        incoming.deliver(alive(1, 1, 1));
        for sequence in 2..10_000 {
            incoming.deliver(alive(1, sequence, (2 + sequence % 3) as u8));
        }
        {
            let queue = &incoming.arrivals.lock().queue;
            assert!(queue.samples.len() < 200, "{}", queue.samples.len());
            assert_eq!(queue.bytes, 7 * queued_bytes(&alive(1, 1, 1).payload));
        }
        incoming.deliver(alive(1, 10_000, 1));
        incoming.deliver(alive(1, 10_001, 1));
        let taken = std::iter::from_fn(|| incoming.pop()).map(|queued| queued.sample.sequence);
        assert_eq!(taken.collect::<Vec<_>>(), (9_994..10_002).collect::<Vec<_>>());
        let queue = &incoming.arrivals.lock().queue;
        assert_eq!((queue.bytes, queue.holes, queue.instances.len()), (0, 0, 0));
    }

    #[test]
    fn the_end_of_an_instance_does_not_take_the_place_of_its_last_value() {
        let reader = keeping_last(1);
        let incoming = &reader.incoming;
        for sequence in 1..=100 {
            let state = match sequence % 2 {
                1 => InstanceState::Alive,
                _ => InstanceState::Disposed,
            };
            incoming.deliver(DdsSample { state, ..alive(1, sequence, 1) });
        }
        assert_eq!(incoming.queued_count(), 2);
        let taken = std::iter::from_fn(|| incoming.pop()).map(|queued| queued.sample.sequence);
        assert_eq!(taken.collect::<Vec<_>>(), [99, 100]);
    }

    #[test]
    fn nothing_is_queued_between_filtering_and_queueing() {
        let participant = ParticipantCore::start("p".into(), 1, [1; 12], None, None, Vec::new());
        let mut spec = EndpointSpec::new("t", "T", false);
        spec.qos = tidewire_qos::Qos::reliable();
        spec.qos.history = tidewire_qos::policy::History::KeepLast(1);
        spec.qos.destination_order = tidewire_qos::policy::DestinationOrder::BySourceTimestamp;
        let reader = ReaderCore::new(&participant, spec, None, None, ReaderKind::Plain).unwrap();
        let incoming = &reader.incoming;
        let change = ChangeHeader::of_sample(&alive(1, 1, 0), 0);
        let filter_guard =
            incoming.apply_filters(&change, now_ns(), &participant, || unreachable!());
        assert!(matches!(filter_guard, Some(Some(_))));
        std::thread::scope(|scope| {
            let delivery = scope.spawn(|| incoming.deliver(alive(2, 1, 0)));
            std::thread::sleep(std::time::Duration::from_millis(50));
            assert_eq!(incoming.queued_count(), 0, "it waits until the other is there");
            drop(filter_guard);
            delivery.join().unwrap();
        });
        assert_eq!(incoming.queued_count(), 1);
    }

    #[test]
    fn queued_samples_of_a_writer_that_proves_incompatible_are_dropped() {
        let reader = keeping_last(2);
        let incoming = &reader.incoming;
        incoming.deliver(alive(1, 1, 1));
        incoming.deliver(alive(2, 1, 2));
        incoming.block(Guid([1; 16]));
        let taken = std::iter::from_fn(|| incoming.pop()).map(|queued| queued.sample.writer);
        assert_eq!(taken.collect::<Vec<_>>(), [Guid([2; 16])]);
        assert_eq!(incoming.queued_count(), 0);
    }

    #[test]
    fn samples_without_a_number_are_all_delivered() {
        let participant = ParticipantCore::start("p".into(), 1, [1; 12], None, None, Vec::new());
        let mut spec = EndpointSpec::new("t", "T", false);
        spec.qos = tidewire_qos::Qos::reliable();
        let reader = ReaderCore::new(&participant, spec, None, None, ReaderKind::Plain).unwrap();
        (0..3).for_each(|_| reader.incoming.deliver(alive(1, 0, 0)));
        assert_eq!(reader.incoming.queued_count(), 3);
    }

    #[test]
    fn writer_info_is_cached_until_a_discovery_event() {
        let participant = ParticipantCore::start("p".into(), 1, [1; 12], None, None, Vec::new());
        let mut spec = EndpointSpec::new("t", "T", false);
        let reader =
            ReaderCore::new(&participant, spec.clone(), None, None, ReaderKind::Plain).unwrap();
        spec.qos.lifespan = tidewire_qos::Duration::from_secs(3600);
        // The writer gets the next entity id.
        let mut guid = participant.allocate_guid(&spec, EndpointRole::Writer);
        guid.0[14] += 1;
        let expires = |sequence| {
            reader.incoming.deliver(DdsSample {
                writer: guid,
                sequence,
                source_time: 1,
                key: KeyHash::default(),
                state: InstanceState::Alive,
                payload: Bytes::from_static(&[0, 1, 0, 0]),
            });
            reader.incoming.pop().unwrap().expires
        };
        assert_eq!(expires(1), 0, "the writer is unknown");
        let writer = WriterCore::new(&participant, spec).unwrap();
        assert_eq!(writer.guid, guid);
        reader.rematch();
        assert_eq!(expires(2), 1 + 3_600_000_000_000);
    }
}
