//! The reader's queue of samples received over DDS.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard, RwLock};
use tidewire_idl::{Guid, InstanceState, KeyHash, KeyReader};
use tidewire_qos::{Durability, Ownership};
use tidewire_transport::dds::{DdsSample, Sink};
use tidewire_transport::{
    Arrival, Counter, EndpointSpec, Prefix, PruneThreshold, SampleMeta, SequenceGaps, now_ns,
};

use super::content::ContentFilter;
use super::listen::Listener;
use super::policy_filters::{Change, Verdict};
use super::queued::{FilterState, QueuedSample};
use super::shared_filters::SharedFilters;
use crate::deadline::Deadlines;
use crate::durable::HistoryClient;
use crate::keys::Keys;
use crate::liveliness::LivelinessTracker;
use crate::participant::{Core, CoreRef, ThreadRefs};

/// The queue limit of a KEEP_ALL reader. Further samples are lost.
const MAX_QUEUE_BYTES: usize = 256 << 20;

/// Beyond this queue length, filtered-out changes are not recorded. A reader whose cache stays full
/// may then report no writers for an instance that a weaker writer still writes.
const MAX_FILTERED_ENTRIES: usize = 65_536;

/// A queue with no more holes than this is never compacted.
const MIN_HOLES_TO_COMPACT: usize = 64;

/// The capacity of the caches of writers and of participant locality.
const MAX_CACHED_PEERS: usize = 1024;

/// The queue between the receive thread and `take`.
///
/// KEEP_LAST replaces the oldest sample of the same instance, but a dispose or unregister never
/// replaces data. KEEP_ALL cannot apply back-pressure to a DDS writer, because RustDDS acknowledges
/// what its own cache holds. Its limit is therefore memory, and the excess counts as lost.
pub(crate) struct Incoming {
    core: std::sync::Weak<Core>,
    thread_refs: Arc<ThreadRefs>,
    keys: Keys,
    pub(super) keyed: bool,
    depth: Option<usize>,
    /// The depth for samples that carry their key hash, as on shared memory.
    pub(super) depth_by_key: Option<usize>,
    pub(super) knows_instances: bool,
    pub(super) queue: Mutex<Queue>,
    pub(super) waiting: AtomicUsize,
    local: RwLock<HashMap<Prefix, bool>>,
    discovery_count: AtomicU32,
    blocked: RwLock<HashSet<Guid>>,
    /// Fast path: `blocked` is almost always empty.
    blocks: AtomicBool,
    lost: Counter,
    deadlines: Option<Mutex<Deadlines>>,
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

#[derive(Default)]
pub(super) struct Queue {
    /// Replaced samples leave a hole, so that positions stay.
    pub(super) samples: VecDeque<Option<QueuedSample>>,
    /// Position of the first entry of `samples`.
    first: u64,
    /// Positions by instance, under KEEP_LAST.
    instances: HashMap<HistoryKey, VecDeque<u64>>,
    bytes: usize,
    /// The number of `None` entries in `samples`.
    holes: usize,
    gaps: SequenceGaps,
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
    /// The announced lifespan, in ns.
    lifespan: Option<i64>,
}

impl Incoming {
    pub fn new(
        core: &Arc<Core>,
        keys: Keys,
        spec: &EndpointSpec,
        content: Option<Arc<ContentFilter>>,
        cached: bool,
    ) -> Self {
        let (qos, keyed) = (&spec.qos, spec.keyed);
        // Without keys, a keyed topic looks like one instance, to which the depth must not apply.
        let knows_instances = !keyed || keys.known();
        let has_lease = !qos.liveliness.lease.is_infinite();
        Self {
            core: Arc::downgrade(core),
            thread_refs: core.thread_refs.clone(),
            keys,
            keyed,
            depth: qos.history.depth().filter(|_| knows_instances).map(|depth| depth as usize),
            depth_by_key: qos.history.depth().map(|depth| depth as usize),
            knows_instances,
            queue: Mutex::default(),
            waiting: AtomicUsize::new(0),
            local: RwLock::default(),
            discovery_count: AtomicU32::new(0),
            blocked: RwLock::default(),
            blocks: AtomicBool::new(false),
            lost: Counter::default(),
            deadlines: Deadlines::new(qos.deadline).map(Mutex::new),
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
    pub(super) fn core(&self) -> Option<CoreRef> {
        self.thread_refs.borrow(&self.core)
    }

    pub fn keys(&self) -> Option<KeyReader> {
        self.keys.reader()
    }

    /// The key hash of a shared-memory change, which a raw writer may have left out.
    pub fn instance(&self, meta: &SampleMeta, payload: &[u8]) -> KeyHash {
        match meta.state {
            _ if meta.key != KeyHash::default() => meta.key,
            InstanceState::Alive => self.keys.of_sample(payload),
            InstanceState::Disposed | InstanceState::Unregistered => self.keys.of_key(payload),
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
        let mut queue = self.queue.lock();
        while let Some(entry) = queue.samples.pop_front() {
            queue.first += 1;
            match entry {
                Some(arrived) => {
                    queue.unindex(&arrived);
                    self.waiting.fetch_sub(1, Ordering::AcqRel);
                    if !self.is_blocked(&arrived.sample.writer) {
                        return Some(arrived);
                    }
                }
                None => queue.holes -= 1,
            }
        }
        None
    }

    pub fn put_back(&self, arrived: QueuedSample) {
        self.queue.lock().put_back(arrived);
        self.waiting.fetch_add(1, Ordering::AcqRel);
    }

    pub fn lost(&self) -> u64 {
        self.lost.get()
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

    pub fn deadlines(&self) -> Option<&Mutex<Deadlines>> {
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
        self.queue.lock().push(arrived, None);
        self.waiting.fetch_add(1, Ordering::AcqRel);
    }

    /// Queues a shared-memory sample, under the same history depth.
    pub fn park(&self, arrived: QueuedSample) {
        if self.queue.lock().push(arrived, self.depth_by_key) == 0 {
            self.waiting.fetch_add(1, Ordering::AcqRel);
        }
    }

    pub fn rematch(&self) {
        self.discovery_count.fetch_add(1, Ordering::AcqRel);
    }

    /// Locks the queue, and looks up the writer of an arriving sample.
    fn queue_of(&self, writer: &Guid) -> (MutexGuard<'_, Queue>, WriterInfo) {
        let discovery_count = self.discovery_count.load(Ordering::Acquire);
        let mut queue = self.queue.lock();
        let known = |source: &&WriterInfo| {
            source.writer == *writer && source.discovery_count == discovery_count
        };
        if let Some(last) = queue.source.as_ref().filter(known).copied() {
            return (queue, last);
        }
        let found = queue.sources.get(writer).filter(known).copied();
        let source = found.unwrap_or_else(|| {
            // Discovery must not be queried under the lock.
            MutexGuard::unlocked(&mut queue, || {
                let is_local = self.is_local(&writer.prefix());
                let lifespan = self.lifespan(writer);
                WriterInfo { writer: *writer, discovery_count, is_local, lifespan }
            })
        });
        if found.is_none() {
            if queue.sources.len() >= MAX_CACHED_PEERS {
                // Only a cache: the entries can be looked up again.
                queue.sources.clear();
            }
            queue.sources.insert(*writer, source);
        }
        queue.source = Some(source);
        (queue, source)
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
        let Some(core) = self.core() else { return };
        let Some(dds) = &core.dds else { return };
        let there: HashSet<Guid> =
            dds.with_discovered(|known| known.writers.keys().copied().collect());
        let mut queue = self.queue.lock();
        let Queue { gaps, prune, .. } = &mut *queue;
        gaps.retain(|writer| writer.prefix() == core.prefix || there.contains(writer));
        prune.reset(gaps.writers());
    }
}

/// Samples with the same history key replace each other. An instance's data and its ends have
/// different keys, so that the last value stays.
type HistoryKey = (KeyHash, bool);

fn history_key(arrived: &QueuedSample) -> HistoryKey {
    (arrived.sample.key, arrived.is_end())
}

fn queued_bytes(payload: &Bytes) -> usize {
    payload.len() + size_of::<Option<QueuedSample>>()
}

impl Queue {
    /// Appends a filtered-out change. Returns false if that is redundant: the first of a writer's
    /// run is enough.
    fn push_filtered(&mut self, mut change: QueuedSample) -> bool {
        let name = |arrived: &QueuedSample| {
            let DdsSample { writer, key, state, .. } = arrived.sample;
            (arrived.filter_state, writer, key, state)
        };
        let repeats = self.samples.back().and_then(Option::as_ref).map(name) == Some(name(&change));
        let adds = !repeats && self.samples.len() < MAX_FILTERED_ENTRIES;
        if adds {
            change.sample.payload = Bytes::new();
            self.push(change, None);
        }
        adds
    }

    pub(super) fn clear(&mut self) {
        self.samples.clear();
        self.instances.clear();
        (self.bytes, self.holes) = (0, 0);
    }

    /// Updates the index after the first entry was taken.
    fn unindex(&mut self, taken: &QueuedSample) {
        self.bytes -= queued_bytes(&taken.sample.payload);
        let place = history_key(taken);
        let Some(positions) = self.instances.get_mut(&place) else { return };
        // Not every entry of an instance is in the index.
        if positions.front() == Some(&(self.first - 1)) {
            positions.pop_front();
        }
        if positions.is_empty() {
            self.instances.remove(&place);
        }
    }

    /// Reinserts the first entry, which can no longer be replaced.
    fn put_back(&mut self, arrived: QueuedSample) {
        self.first -= 1;
        self.bytes += queued_bytes(&arrived.sample.payload);
        self.samples.push_front(Some(arrived));
    }

    pub(super) fn push(&mut self, arrived: QueuedSample, depth: Option<usize>) -> usize {
        let position = self.first + self.samples.len() as u64;
        let mut replaced = 0;
        if let Some(depth) = depth.filter(|_| arrived.counts_in_depth()) {
            let positions = self.instances.entry(history_key(&arrived)).or_default();
            positions.push_back(position);
            if positions.len() > depth
                && let Some(oldest) = positions.pop_front()
                && let Some(old) = self.samples[(oldest - self.first) as usize].take()
            {
                self.bytes -= queued_bytes(&old.sample.payload);
                self.holes += 1;
                replaced = 1;
            }
        }
        self.bytes += queued_bytes(&arrived.sample.payload);
        self.samples.push_back(Some(arrived));
        // Drop leading holes at once, so that the queue stays short even if the application never takes.
        while matches!(self.samples.front(), Some(None)) {
            self.samples.pop_front();
            self.first += 1;
            self.holes -= 1;
        }
        // Holes can pile up without bound behind a sample that stays.
        if self.holes > MIN_HOLES_TO_COMPACT && 2 * self.holes > self.samples.len() {
            self.compact();
        }
        replaced
    }

    #[cold]
    fn compact(&mut self) {
        let mut filled = 0;
        let moved: Vec<u64> = self
            .samples
            .iter()
            .map(|entry| {
                let position = self.first + filled;
                filled += u64::from(entry.is_some());
                position
            })
            .collect();
        for position in self.instances.values_mut().flatten() {
            *position = moved[(*position - self.first) as usize];
        }
        self.samples.retain(Option::is_some);
        self.holes = 0;
    }
}

impl Sink for Incoming {
    fn key_of(&self, payload: &[u8]) -> KeyHash {
        self.keys.of_sample(payload)
    }

    fn key_of_disposed(&self, key_payload: &[u8]) -> KeyHash {
        self.keys.of_key(key_payload)
    }

    fn key_payload(&self, payload: &[u8]) -> Option<Bytes> {
        self.keys.payload_of(payload)
    }

    fn deliver(&self, mut sample: DdsSample) {
        let mut filters = self.shared_filters.for_arrival();
        let (mut queue, source) = self.queue_of(&sample.writer);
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
            match queue.gaps.observe(sample.writer, sample.sequence) {
                Arrival::New { missed } if self.gaps_are_loss => self.lost.add(missed),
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
        if queue.bytes + queued_bytes(&sample.payload) > MAX_QUEUE_BYTES {
            self.lost.add(1);
            return;
        }
        // First, because a write asserts the writer's liveliness, which ownership depends on.
        self.renew(&change, false, reception_time, reception_time);
        let core = filters.as_ref().and_then(|_| self.core());
        let verdict = filters.as_mut().zip(core).map(|(filters, core)| {
            let writers = self.writers(&core);
            // The policies query discovery, which needs the lock released.
            MutexGuard::unlocked(&mut queue, || filters.pass(&change, reception_time, &writers))
        });
        let filter_state = match verdict {
            None => FilterState::Pending,
            Some(Verdict::Passes) => FilterState::Passed,
            Some(Verdict::Filtered | Verdict::TooSoon) => {
                self.discount(&change.key);
                FilterState::Filtered
            }
        };
        let disposes = sample.state == InstanceState::Disposed;
        let arrived = QueuedSample { sample, reception_time, expires, filter_state, disposes };
        if verdict == Some(Verdict::TooSoon)
            && let Some(filters) = &mut filters
        {
            filters.hold(arrived.clone(), reception_time);
        }
        let adds = match filter_state {
            FilterState::Filtered => {
                self.records_filtered.load(Ordering::Acquire) && queue.push_filtered(arrived)
            }
            // The queue grows only if the sample replaced none.
            _ => queue.push(arrived, self.depth) == 0,
        };
        let needs_pruning = queue.prune.is_exceeded(queue.gaps.writers());
        drop(queue);
        if needs_pruning {
            self.forget();
        }
        if adds {
            self.waiting.fetch_add(1, Ordering::AcqRel);
        }
    }

    fn flush(&self) {
        // No need to wake waiters if a listener has taken everything.
        if self.listener.arrived() && !self.waits() {
            return;
        }
        if let Some(core) = self.core() {
            core.wake.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use tidewire_transport::EndpointSpec;

    use super::*;
    use crate::reader::ReaderCore;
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
        let core = Core::start("p".into(), 1, [1; 12], None, None, Vec::new());
        let mut spec = EndpointSpec::new("t", "T", true);
        spec.qos = tidewire_qos::Qos::sensor_data();
        spec.qos.history = tidewire_qos::policy::History::KeepLast(depth);
        let ty = <tidewire_types::sensor::Temperature as tidewire_idl::TypeSupport>::descriptor();
        ReaderCore::new(&core, spec, Some(&*ty), None, false).unwrap()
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
            let queue = incoming.queue.lock();
            assert!(queue.samples.len() < 200, "{}", queue.samples.len());
            assert_eq!(queue.bytes, 7 * queued_bytes(&alive(1, 1, 1).payload));
        }
        incoming.deliver(alive(1, 10_000, 1));
        incoming.deliver(alive(1, 10_001, 1));
        let taken = std::iter::from_fn(|| incoming.pop()).map(|arrived| arrived.sample.sequence);
        assert_eq!(taken.collect::<Vec<_>>(), (9_994..10_002).collect::<Vec<_>>());
        let queue = incoming.queue.lock();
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
        let core = Core::start("p".into(), 1, [1; 12], None, None, Vec::new());
        let mut spec = EndpointSpec::new("t", "T", false);
        spec.qos = tidewire_qos::Qos::reliable();
        spec.qos.history = tidewire_qos::policy::History::KeepLast(1);
        spec.qos.destination_order = tidewire_qos::policy::DestinationOrder::BySourceTimestamp;
        let reader = ReaderCore::new(&core, spec, None, None, false).unwrap();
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
        let core = Core::start("p".into(), 1, [1; 12], None, None, Vec::new());
        let mut spec = EndpointSpec::new("t", "T", false);
        spec.qos = tidewire_qos::Qos::reliable();
        let reader = ReaderCore::new(&core, spec, None, None, false).unwrap();
        (0..3).for_each(|_| reader.incoming.deliver(alive(1, 0, 0)));
        assert_eq!(reader.incoming.waiting(), 3);
    }

    #[test]
    fn writer_info_is_cached_until_a_discovery_event() {
        let core = Core::start("p".into(), 1, [1; 12], None, None, Vec::new());
        let mut spec = EndpointSpec::new("t", "T", false);
        let reader = ReaderCore::new(&core, spec.clone(), None, None, false).unwrap();
        spec.qos.lifespan = tidewire_qos::Duration::from_secs(3600);
        // The writer gets the next entity id.
        let mut guid = core.own_guid(&spec, true);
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
