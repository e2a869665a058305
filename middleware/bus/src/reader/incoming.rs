//! The reader's queue of samples received over DDS.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard, RwLock};
use tidewire_idl::{Guid, InstanceState, KeyHash, KeyReader};
use tidewire_qos::{Durability, Ownership};
use tidewire_transport::dds::{DdsSample, Pressure, PressureGauge, Sink};
use tidewire_transport::{
    Arrival, Counter, EndpointSpec, Prefix, PruneThreshold, SampleMeta, SequenceGaps, now_ns,
};

use super::content::ContentFilter;
use super::listen::Listener;
use super::policy_filters::{Change, FilterVerdict};
use super::queue::SampleQueue;
use super::queued::{FilterState, QueuedSample};
use super::shared_filters::SharedFilters;
use crate::deadline::DeadlineTracker;
use crate::durable::HistoryClient;
use crate::keys::KeyExtractor;
use crate::liveliness::LivelinessTracker;
use crate::participant::{ParticipantCore, ParticipantRef, ThreadRefs};

/// How many times its budget a process may hold before even RELIABLE samples are dropped.
const MAX_OVERDRAFT: usize = 2;

/// The capacity of the caches of writers and of participant locality.
const MAX_CACHED_PEERS: usize = 1024;

/// The queue between the receive thread and `take`.
///
/// KEEP_LAST replaces the oldest sample of the same instance, but a dispose or unregister never
/// replaces data. A RELIABLE reader with KEEP_ALL slows down its writers, where the backend can.
/// Otherwise what exceeds the process's memory budget counts as lost.
pub(crate) struct IncomingSamples {
    core: std::sync::Weak<ParticipantCore>,
    thread_refs: Arc<ThreadRefs>,
    keys: KeyExtractor,
    pub(super) keyed: bool,
    depth: Option<usize>,
    /// The depth for samples that carry their key hash, as on shared memory.
    pub(super) depth_by_key: Option<usize>,
    pub(super) knows_instances: bool,
    pub(super) arrivals: Mutex<Arrivals>,
    pub(super) gauge: Arc<PressureGauge>,
    /// Whether it has ever slowed down a writer, which is reported once.
    has_pressed: AtomicBool,
    /// Whether its owner takes many samples at a time, as a recorder or a bridge does.
    pub(super) is_taken_in_bulk: AtomicBool,
    topic: String,
    own_prefix: Prefix,
    has_shared_memory: bool,
    pub(super) waiting: AtomicUsize,
    local: RwLock<HashMap<Prefix, bool>>,
    discovery_count: AtomicU32,
    blocked: RwLock<HashSet<Guid>>,
    /// Fast path: `blocked` is almost always empty.
    blocks: AtomicBool,
    pub(super) lost: Counter,
    deadlines: Option<Mutex<DeadlineTracker>>,
    tracker: Mutex<LivelinessTracker>,
    /// Whether the writers of shared-memory and of DDS samples are tracked for liveliness. An owner
    /// must be alive, but a local owner asserts that through shared memory.
    tracks_local_writers: bool,
    tracks_remote_writers: bool,
    content: Option<Arc<ContentFilter>>,
    pub(super) shared_filters: SharedFilters,
    /// Whether filtered-out changes are recorded for the cache.
    records_filtered: AtomicBool,
    gaps_are_loss: bool,
    pub(super) listener: Listener,
    /// The history request of a TRANSIENT or PERSISTENT reader.
    pub history_client: Option<HistoryClient>,
}

/// What the receive thread locks for each sample.
#[derive(Default)]
pub(super) struct Arrivals {
    pub(super) queue: SampleQueue,
    pub(super) gaps: SequenceGaps,
    prune: PruneThreshold,
    sources: HashMap<Guid, WriterInfo>,
    /// The writer of the last sample, because samples arrive in runs.
    source: Option<WriterInfo>,
}

/// The cached properties of a writer that each of its samples needs.
#[derive(Clone, Copy)]
struct WriterInfo {
    writer: Guid,
    /// The discovery event count at which this was cached.
    discovery_count: u32,
    is_local: bool,
    /// Whether it is slowed down while the reader is behind. What a local writer sends over DDS is for its other readers.
    is_pressed: bool,
    /// The announced lifespan, in ns.
    lifespan: Option<i64>,
}

impl IncomingSamples {
    pub fn new(
        core: &Arc<ParticipantCore>,
        keys: KeyExtractor,
        spec: &EndpointSpec,
        content: Option<Arc<ContentFilter>>,
        cached: bool,
    ) -> Self {
        let (qos, keyed) = (&spec.qos, spec.keyed);
        // Without keys, a keyed topic looks like one instance, to which the depth must not apply.
        let knows_instances = !keyed || keys.knows_key();
        let has_lease = !qos.liveliness.lease.is_infinite();
        let gauge = Arc::<PressureGauge>::default();
        let mut arrivals = Arrivals::default();
        if qos.reliability.is_reliable() && qos.history.depth().is_none() {
            arrivals.queue.gauge = Some(gauge.clone());
        }
        Self {
            core: Arc::downgrade(core),
            thread_refs: core.thread_refs.clone(),
            keys,
            keyed,
            depth: qos.history.depth().filter(|_| knows_instances).map(|depth| depth as usize),
            depth_by_key: qos.history.depth().map(|depth| depth as usize),
            knows_instances,
            arrivals: Mutex::new(arrivals),
            gauge,
            has_pressed: AtomicBool::new(false),
            is_taken_in_bulk: AtomicBool::new(false),
            topic: spec.topic.clone(),
            own_prefix: core.prefix,
            has_shared_memory: core.shm.is_some(),
            waiting: AtomicUsize::new(0),
            local: RwLock::default(),
            discovery_count: AtomicU32::new(0),
            blocked: RwLock::default(),
            blocks: AtomicBool::new(false),
            lost: Counter::default(),
            deadlines: DeadlineTracker::new(qos.deadline).map(Mutex::new),
            tracker: Mutex::new(LivelinessTracker::new(keyed && knows_instances && has_lease)),
            tracks_local_writers: has_lease,
            tracks_remote_writers: has_lease || qos.ownership == Ownership::Exclusive,
            content,
            shared_filters: SharedFilters::new(
                qos,
                knows_instances,
                core.shm.as_ref().map(|shm| shm.strengths(spec)),
            ),
            records_filtered: AtomicBool::new(cached),
            gaps_are_loss: qos.durability == Durability::Volatile
                || core.dds.as_ref().is_none_or(|dds| !dds.trims_history()),
            listener: Listener::default(),
            history_client: (qos.durability > Durability::TransientLocal)
                .then(HistoryClient::default),
        }
    }

    /// The participant, if it still exists. Transport threads call this too.
    pub(super) fn core(&self) -> Option<ParticipantRef> {
        self.thread_refs.borrow(&self.core)
    }

    pub fn keys(&self) -> Option<KeyReader> {
        self.keys.reader()
    }

    /// The key hash of a shared-memory change, which a raw writer may have left out.
    pub fn instance(&self, meta: &SampleMeta, payload: &[u8]) -> KeyHash {
        match meta.state {
            _ if meta.key != KeyHash::default() => meta.key,
            InstanceState::Alive => self.keys.hash_of_sample(payload),
            InstanceState::Disposed | InstanceState::Unregistered => self.keys.hash_of_key(payload),
        }
    }

    pub fn records_filtered(&self) {
        self.records_filtered.store(true, Ordering::Release);
    }

    /// Whether a policy, the content filter or a blocked writer may filter samples out.
    #[inline]
    pub fn may_filter(&self) -> bool {
        !self.shared_filters.is_open() || self.content.is_some() || self.blocks_any()
    }

    /// Whether a sample passes the content filter. One that does not has no effect on the policies.
    pub fn pass_content(&self, state: InstanceState, payload: &[u8]) -> bool {
        self.content.as_ref().is_none_or(|content| content.pass(state, payload))
    }

    #[inline]
    pub fn waits(&self) -> bool {
        self.waiting.load(Ordering::Acquire) > 0
    }

    pub fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Acquire)
    }

    /// The oldest queued sample. Those of a blocked writer are dropped: they can arrive before
    /// discovery reports the mismatch.
    pub fn pop(&self) -> Option<QueuedSample> {
        if !self.waits() {
            return None;
        }
        let mut arrivals = self.arrivals.lock();
        while let Some(arrived) = arrivals.queue.pop() {
            self.waiting.fetch_sub(1, Ordering::AcqRel);
            if !self.is_blocked(&arrived.sample.writer) {
                return Some(arrived);
            }
        }
        None
    }

    /// Moves the oldest samples to `out` under one lock, until it has `max` of them or `max_bytes` of payload.
    pub fn pop_into(&self, out: &mut Vec<QueuedSample>, max: usize, max_bytes: usize) {
        let before = out.len();
        let mut bytes = 0;
        let mut arrivals = self.arrivals.lock();
        while out.len() < max
            && bytes < max_bytes
            && let Some(arrived) = arrivals.queue.pop()
        {
            bytes += arrived.sample.payload.len();
            out.push(arrived);
        }
        self.waiting.fetch_sub(out.len() - before, Ordering::AcqRel);
    }

    pub fn put_back(&self, arrived: QueuedSample) {
        self.arrivals.lock().queue.put_back(arrived);
        self.waiting.fetch_add(1, Ordering::AcqRel);
    }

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
        self.blocks.store(true, Ordering::Release);
    }

    #[inline]
    pub fn blocks_any(&self) -> bool {
        self.blocks.load(Ordering::Acquire)
    }

    pub fn is_blocked(&self, writer: &Guid) -> bool {
        self.blocks_any() && self.blocked.read().contains(writer)
    }

    pub fn deadlines(&self) -> Option<&Mutex<DeadlineTracker>> {
        self.deadlines.as_ref()
    }

    pub fn tracker(&self) -> &Mutex<LivelinessTracker> {
        &self.tracker
    }

    /// Renews deadline and liveliness for a change, which came through shared memory if `local`.
    pub fn renew(&self, change: &Change, local: bool, source_time: i64, now: i64) {
        let Change { key, state, writer, .. } = *change;
        let tracks_local_writers =
            if local { self.tracks_local_writers } else { self.tracks_remote_writers };
        if tracks_local_writers {
            let mut tracker = self.tracker.lock();
            tracker.on_sample(writer, local);
            tracker.register(writer, key, state);
        }
        let Some(deadlines) = &self.deadlines else { return };
        match state {
            InstanceState::Alive => deadlines.lock().renew(key, source_time, now),
            InstanceState::Disposed | InstanceState::Unregistered => deadlines.lock().end(&key),
        }
    }

    /// Queues NOT_ALIVE_NO_WRITERS for an instance, behind all samples and replacing none.
    pub fn end(&self, writer: Guid, key: KeyHash, now: i64) {
        let sample = DdsSample {
            writer,
            sequence: 0,
            source_time: now,
            key,
            state: InstanceState::Unregistered,
            payload: Bytes::new(),
        };
        let filter_state = FilterState::Synthetic;
        let arrived =
            QueuedSample { sample, reception_time: now, expires: 0, filter_state, disposes: false };
        self.arrivals.lock().queue.push(arrived, None);
        self.waiting.fetch_add(1, Ordering::AcqRel);
    }

    /// Queues a shared-memory sample, under the same history depth.
    pub fn park(&self, arrived: QueuedSample) {
        if self.arrivals.lock().queue.push(arrived, self.depth_by_key) == 0 {
            self.waiting.fetch_add(1, Ordering::AcqRel);
        }
    }

    pub fn rematch(&self) {
        self.discovery_count.fetch_add(1, Ordering::AcqRel);
    }

    /// Locks the queue, and looks up the writer of an arriving sample.
    fn lock_for(&self, writer: &Guid) -> (MutexGuard<'_, Arrivals>, WriterInfo) {
        let discovery_count = self.discovery_count.load(Ordering::Acquire);
        let mut arrivals = self.arrivals.lock();
        let known = |source: &&WriterInfo| {
            source.writer == *writer && source.discovery_count == discovery_count
        };
        if let Some(last) = arrivals.source.as_ref().filter(known).copied() {
            return (arrivals, last);
        }
        let found = arrivals.sources.get(writer).filter(known).copied();
        let source = found.unwrap_or_else(|| {
            // Discovery must not be queried under the lock.
            MutexGuard::unlocked(&mut arrivals, || {
                let is_local = self.is_local(&writer.prefix());
                let lifespan = self.lifespan(writer);
                let is_pressed = !is_local && self.may_press(writer);
                WriterInfo { writer: *writer, discovery_count, is_local, is_pressed, lifespan }
            })
        });
        if found.is_none() {
            if arrivals.sources.len() >= MAX_CACHED_PEERS {
                // Only a cache: the entries can be looked up again.
                arrivals.sources.clear();
            }
            arrivals.sources.insert(*writer, source);
        }
        arrivals.source = Some(source);
        (arrivals, source)
    }

    fn may_press(&self, writer: &Guid) -> bool {
        self.core().is_some_and(|core| core.dds.as_ref().is_some_and(|dds| dds.may_press(writer)))
    }

    fn lifespan(&self, writer: &Guid) -> Option<i64> {
        let core = self.core()?;
        if writer.prefix() == core.prefix {
            return core.own_writer(writer)?.lifespan;
        }
        let nanos = core.dds.as_ref()?.with_discovered(|known| {
            known.writers.get(writer).and_then(|writer| writer.qos.lifespan.nanos())
        })?;
        i64::try_from(nanos).ok()
    }

    /// Whether the samples of `prefix` arrive through shared memory. A participant registers there
    /// before DDS discovers its first endpoint, so the first result stays valid.
    fn is_local(&self, prefix: &Prefix) -> bool {
        if let Some(local) = self.local.read().get(prefix) {
            return *local;
        }
        let local = self.core().is_some_and(|core| core.is_local(prefix));
        let mut known = self.local.write();
        if known.len() >= MAX_CACHED_PEERS {
            // Only a cache: the entries can be looked up again.
            known.clear();
        }
        known.insert(*prefix, local);
        local
    }

    /// Drops the sequence numbers of writers that discovery no longer knows.
    #[cold]
    fn forget(&self) {
        self.settle_refused();
        let Some(core) = self.core() else { return };
        let Some(dds) = &core.dds else { return };
        let there: HashSet<Guid> =
            dds.with_discovered(|known| known.writers.keys().copied().collect());
        let mut arrivals = self.arrivals.lock();
        let Arrivals { gaps, prune, .. } = &mut *arrivals;
        gaps.retain(|writer| writer.prefix() == core.prefix || there.contains(writer));
        prune.reset(gaps.writers());
    }
}

/// Whether a sample is queued although there is no room, since its writer is about to be refused and would not send it again.
fn may_overdraw(queue: &SampleQueue, source: &WriterInfo) -> bool {
    // The last condition holds unless the backend fails to refuse.
    queue.gauge.is_some()
        && source.is_pressed
        && tidewire_memory::used() / MAX_OVERDRAFT < tidewire_memory::budget()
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

    fn ignores(&self, writer: &Guid) -> bool {
        self.has_shared_memory && writer.prefix() == self.own_prefix
    }

    fn deliver(&self, mut sample: DdsSample) {
        let mut filters = self.shared_filters.for_arrival();
        let (mut arrivals, source) = self.lock_for(&sample.writer);
        if source.is_local || self.is_blocked(&sample.writer) {
            return;
        }
        let reception_time = now_ns();
        if sample.source_time == 0 {
            sample.source_time = reception_time;
        }
        if !self.keyed {
            sample.key = KeyHash::default();
        }
        let expires = source.lifespan.map_or(0, |nanos| sample.source_time.saturating_add(nanos));
        // Cyclone DDS gives no sequence number for samples from this participant's own writers.
        if sample.sequence != 0 {
            // The history for a late joiner has gaps, but that has long arrived when a reader refuses samples.
            let gaps_are_loss = self.gaps_are_loss || arrivals.queue.has_refused;
            match arrivals.gaps.observe(sample.writer, sample.sequence) {
                Arrival::New { missed } if missed > 0 && gaps_are_loss => self.lost.add(missed),
                Arrival::New { .. } => {}
                Arrival::Seen => return,
            }
        }
        // Filter before queueing, or the sample could replace one that passes.
        if !self.pass_content(sample.state, &sample.payload) {
            return;
        }
        let change = Change::of_sample(&sample, expires);
        if !self.record_live(&change, &sample.payload) {
            return;
        }
        if !arrivals.queue.has_room() && !may_overdraw(&arrivals.queue, &source) {
            self.lost.add(1);
            return;
        }
        // First, because a write asserts the writer's liveliness, which ownership depends on.
        self.renew(&change, false, reception_time, reception_time);
        let core = filters.as_ref().and_then(|_| self.core());
        let verdict = filters.as_mut().zip(core).map(|(filters, core)| {
            let writers = self.writers(&core);
            // The policies query discovery, which needs the lock released.
            MutexGuard::unlocked(&mut arrivals, || filters.pass(&change, reception_time, &writers))
        });
        let filter_state = match verdict {
            None => FilterState::Pending,
            Some(FilterVerdict::Passes) => FilterState::Passed,
            Some(FilterVerdict::Filtered | FilterVerdict::TooSoon) => {
                self.discount(&change.key);
                FilterState::Filtered
            }
        };
        let disposes = sample.state == InstanceState::Disposed;
        let arrived = QueuedSample { sample, reception_time, expires, filter_state, disposes };
        if verdict == Some(FilterVerdict::TooSoon)
            && let Some(filters) = &mut filters
        {
            filters.hold(arrived.clone(), reception_time);
        }
        let adds = match filter_state {
            FilterState::Filtered => {
                self.records_filtered.load(Ordering::Acquire)
                    && arrivals.queue.push_filtered(arrived)
            }
            // The queue grows only if the sample replaced none.
            _ => arrivals.queue.push(arrived, self.depth) == 0,
        };
        let needs_pruning = arrivals.prune.is_exceeded(arrivals.gaps.writers());
        // Under the lock, so that the count is never below what is taken.
        if adds {
            self.waiting.fetch_add(1, Ordering::AcqRel);
        }
        drop(arrivals);
        if needs_pruning {
            self.forget();
        }
    }

    fn flush(&self) {
        // No need to wake waiters if a listener has taken everything.
        if self.listener.arrived() && !self.waits() {
            return;
        }
        if let Some(core) = self.core() {
            core.wakeups.wake();
        }
    }

    /// Under KEEP_LAST, a sample that is not taken at once may be replaced by the next. A listener is called without a wake-up.
    fn takes_batches(&self) -> bool {
        self.depth_by_key.is_none() && !self.listener.is_set()
    }

    fn acknowledges_early(&self) -> bool {
        self.is_taken_in_bulk.load(Ordering::Relaxed)
    }

    fn pressure_on(&self, writer: &Guid) -> Option<&Arc<PressureGauge>> {
        if self.gauge.get() == Pressure::Relaxed {
            return None;
        }
        let is_pressed = self.lock_for(writer).1.is_pressed;
        if is_pressed && !self.has_pressed.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                "topic {:?} is written faster than it is read here: RELIABLE writers with KEEP_ALL are slowed down",
                self.topic
            );
        }
        is_pressed.then_some(&self.gauge)
    }
}

#[cfg(test)]
mod tests {
    use tidewire_transport::EndpointSpec;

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
        let core = ParticipantCore::start("p".into(), 1, [1; 12], None, None, Vec::new());
        let mut spec = EndpointSpec::new("t", "T", true);
        spec.qos = tidewire_qos::Qos::sensor_data();
        spec.qos.history = tidewire_qos::policy::History::KeepLast(depth);
        let ty = <tidewire_types::sensor::Temperature as tidewire_idl::TypeSupport>::descriptor();
        ReaderCore::new(&core, spec, Some(&*ty), None, ReaderKind::Plain).unwrap()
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
        let taken = std::iter::from_fn(|| incoming.pop()).map(|arrived| arrived.sample.sequence);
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
        assert_eq!(incoming.waiting(), 2);
        let taken = std::iter::from_fn(|| incoming.pop()).map(|arrived| arrived.sample.sequence);
        assert_eq!(taken.collect::<Vec<_>>(), [99, 100]);
    }

    #[test]
    fn nothing_is_queued_between_filtering_and_queueing() {
        let core = ParticipantCore::start("p".into(), 1, [1; 12], None, None, Vec::new());
        let mut spec = EndpointSpec::new("t", "T", false);
        spec.qos = tidewire_qos::Qos::reliable();
        spec.qos.history = tidewire_qos::policy::History::KeepLast(1);
        spec.qos.destination_order = tidewire_qos::policy::DestinationOrder::BySourceTimestamp;
        let reader = ReaderCore::new(&core, spec, None, None, ReaderKind::Plain).unwrap();
        let incoming = &reader.incoming;
        let change = Change::of_sample(&alive(1, 1, 0), 0);
        let filter_guard = incoming.apply_filters(&change, now_ns(), &core, || unreachable!());
        assert!(matches!(filter_guard, Some(Some(_))));
        std::thread::scope(|scope| {
            let delivery = scope.spawn(|| incoming.deliver(alive(2, 1, 0)));
            std::thread::sleep(std::time::Duration::from_millis(50));
            assert_eq!(incoming.waiting(), 0, "it waits until the other is there");
            drop(filter_guard);
            delivery.join().unwrap();
        });
        assert_eq!(incoming.waiting(), 1);
    }

    #[test]
    fn queued_samples_of_a_writer_that_proves_incompatible_are_dropped() {
        let reader = keeping_last(2);
        let incoming = &reader.incoming;
        incoming.deliver(alive(1, 1, 1));
        incoming.deliver(alive(2, 1, 2));
        incoming.block(Guid([1; 16]));
        let taken = std::iter::from_fn(|| incoming.pop()).map(|arrived| arrived.sample.writer);
        assert_eq!(taken.collect::<Vec<_>>(), [Guid([2; 16])]);
        assert_eq!(incoming.waiting(), 0);
    }

    #[test]
    fn samples_without_a_number_are_all_delivered() {
        let core = ParticipantCore::start("p".into(), 1, [1; 12], None, None, Vec::new());
        let mut spec = EndpointSpec::new("t", "T", false);
        spec.qos = tidewire_qos::Qos::reliable();
        let reader = ReaderCore::new(&core, spec, None, None, ReaderKind::Plain).unwrap();
        (0..3).for_each(|_| reader.incoming.deliver(alive(1, 0, 0)));
        assert_eq!(reader.incoming.waiting(), 3);
    }

    #[test]
    fn writer_info_is_cached_until_a_discovery_event() {
        let core = ParticipantCore::start("p".into(), 1, [1; 12], None, None, Vec::new());
        let mut spec = EndpointSpec::new("t", "T", false);
        let reader = ReaderCore::new(&core, spec.clone(), None, None, ReaderKind::Plain).unwrap();
        spec.qos.lifespan = tidewire_qos::Duration::from_secs(3600);
        // The writer gets the next entity id.
        let mut guid = core.allocate_guid(&spec, EndpointRole::Writer);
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
        let writer = WriterCore::new(&core, spec).unwrap();
        assert_eq!(writer.guid, guid);
        reader.rematch();
        assert_eq!(expires(2), 1 + 3_600_000_000_000);
    }
}
