//! The core that all kinds of readers share: its creation, its matches, and waiting for samples.
//!
//! A reader has an endpoint on each transport of its participant. Samples of *local* writers wait
//! in shared memory, and those of *remote* writers in the queue of [`IncomingSamples`]. Sibling
//! modules add methods to [`ReaderCore`]: `take` merges the two, `monitor` runs the periodic
//! checks, and `status` reports the statuses.
//!
//! # Lock order
//!
//! A thread that needs several of these locks takes them from the top down:
//!
//! 1. the state of the [`ReaderCache`], which fills itself by taking;
//! 2. [`ReaderCore::state`], which a take holds;
//! 3. the policy filters of [`IncomingSamples`];
//! 4. its queue, or its liveliness tracker.
//!
//! Only [`ReaderCore::rematch`] takes `match_lock`, and it locks the liveliness tracker inside.
//! A take releases `state` while it polls DDS, because that may call a listener which takes too.
//!
//! # Atomics
//!
//! The atomics of [`ReaderCore`] only choose a path. Samples are handed over under the locks.
//!
//! | field | raised by | reset by | read by |
//! |---|---|---|---|
//! | `takes_via_queue` | whoever leaves a change in the queue that must come first, or expects history | `update_take_path` | each take |
//! | `empty_takes` | `poll_dds` | a take from the queue | `poll_dds` |
//! | `polls_dds` | `rematch` | `rematch` | a take that finds nothing |
//! | `was_emptied` | a take that finds nothing | `relieve_writers` | `relieve_writers` |
//!
//! `rematch` raises `takes_via_queue` without holding `state`. So that this is not overwritten,
//! `update_take_path` resets the flag first, and looks for durability services afterwards.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_filter::Filter;
use tidewire_idl::{Guid, TypeDescriptor};
use tidewire_qos::Qos;
use tidewire_qos::policy::Durability;
use tidewire_shm::{ShmReader, SubscriberPort, monotonic_ns};
use tidewire_transport::dds::{DdsError, HEADER};
use tidewire_transport::latency::{Stage, Stopwatch};
use tidewire_transport::{Counter, EndpointSpec, Latch, now_ns};

use super::cache::ReaderCache;
use super::content::ContentFilter;
use super::dedup::Deduplicator;
use super::incoming::IncomingSamples;
use super::queued::QueuedSample;
use super::relief::Spared;
use crate::backend::DdsReader;
use crate::durable;
use crate::error::{BusError, ReadError};
use crate::keys::KeyExtractor;
use crate::liveliness::LivelinessChanged;
use crate::participant::{LastPoint, OwnEndpoint, ParticipantCore};
use crate::status::EndpointStatuses;
use crate::support::{self, EndpointRole};

/// How often a reader that waits for history checks for the timeout.
const HISTORY_POLL_PERIOD: Duration = Duration::from_millis(100);

/// Whether a reader has a cache from the start, which decides the policies that it supports.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReaderKind {
    /// The reader only queues samples until they are taken.
    Plain,
    /// A plain reader that has only its DDS side until [`ReaderCore::join_shared_memory`].
    PlainOnDds,
    /// The reader keeps samples by instance, with the states of the DDS standard.
    Cached,
}

/// A reader, as the application's handles and the participant's threads share it.
pub(crate) struct ReaderCore {
    // The reader's identity.
    pub spec: EndpointSpec,
    pub(super) guid: Guid,
    pub participant: Arc<ParticipantCore>,

    // What a take works on.
    pub(super) incoming: Arc<IncomingSamples>,
    /// The port of `state.shm`, for samples that outlive the lock.
    pub(super) port: OnceLock<Arc<SubscriberPort>>,
    /// A [`Latch`] is a mutex on a single flag.
    pub(super) state: Latch<TakeState>,
    /// The samples taken so far. Only the holder of `state` may step it.
    pub(super) received: Counter,

    // What follows from the QoS, and never changes.
    /// Whether the reader requests history.
    pub(super) durable: bool,
    /// Whether it has a deadline or a lease to monitor.
    pub(super) is_monitored: bool,
    /// Whether it requests a finite lease.
    pub(super) has_lease: bool,
    /// Whether its history is KEEP_LAST.
    pub(super) keeps_last: bool,

    // How a take reaches the two transports. The module comment says who writes the atomics.
    /// Whether takes must move shared-memory samples through the queue to keep their order. That is
    /// so while earlier ones are queued there, or history is expected.
    pub(super) takes_via_queue: AtomicBool,
    /// Consecutive empty takes. More than one means that the application is polling.
    pub(super) empty_takes: AtomicU32,
    /// Whether `take` must poll the DDS backend: a remote writer is matched, and the backend does
    /// not push.
    pub(super) polls_dds: AtomicBool,
    pub(super) dds: Option<DdsReader>,

    // Relief: a thread empties shared memory for a reader that is behind, so that writers go on.
    /// The local writers that this reader must not block when it is behind, if there are any.
    pub(super) spared: OnceLock<Spared>,
    /// Whether a take has found nothing since that thread's last round, so that the reader is not
    /// behind.
    pub(super) was_emptied: AtomicBool,

    // Matches, statuses and optional features.
    /// Serialises match updates, so that an older result never overwrites a newer one.
    match_lock: Mutex<()>,
    pub(super) content: Option<Arc<ContentFilter>>,
    pub statuses: Box<EndpointStatuses>,
    pub(super) cache: OnceLock<Box<ReaderCache>>,
    /// This is set if latencies are measured.
    pub(super) latency: Option<LatencyProbe>,
}

/// Measures the time from a write to its take.
pub(super) struct LatencyProbe {
    stopwatch: Stopwatch,
    /// When the reader was created. Earlier samples are history, and are not measured.
    since: i64,
}

impl LatencyProbe {
    fn new(topic: &str) -> Option<Self> {
        let stopwatch = Stopwatch::new(Stage::Bus, topic)?;
        Some(Self { stopwatch, since: now_ns() })
    }

    #[inline]
    pub fn record(&self, source_time: i64) {
        if source_time >= self.since {
            self.stopwatch.note(now_ns() - source_time, 1);
        }
    }
}

/// The state that a take locks.
pub(super) struct TakeState {
    pub(super) shm: Option<ShmReader>,
    pub(super) dedup: Deduplicator,
    pub(super) point: LastPoint,
    /// Which transport to try first next time, so that neither starves the other.
    pub(super) dds_first: bool,
    /// The buffer of a bulk take. It is empty between takes, and kept for its capacity.
    pub(super) run: Vec<QueuedSample>,
}

impl ReaderCore {
    /// Creates a reader. It can tell instances apart only if `ty` gives it their key.
    pub fn new(
        participant: &Arc<ParticipantCore>,
        mut spec: EndpointSpec,
        ty: Option<&TypeDescriptor>,
        content: Option<Filter>,
        kind: ReaderKind,
    ) -> Result<Arc<Self>, BusError> {
        // RustDDS limits its cache by sample count, so it needs the size to bound its memory.
        spec.max_payload = ty.and_then(TypeDescriptor::usual_size).map(|size| size + HEADER);
        let keys = KeyExtractor::new(if spec.keyed { ty } else { None });
        check_policies(participant, &spec, kind, &keys)?;

        let content = content.map(|filter| Arc::new(ContentFilter::new(filter)));
        let incoming =
            Arc::new(IncomingSamples::new(participant, keys, &spec, content.clone(), kind));

        // The reader joins shared memory first, so that a writer that discovers the DDS reader
        // already finds it there. It gets its GUID there once DDS has assigned one.
        let initial_guid = if participant.dds.is_some() {
            Guid::default()
        } else {
            participant.allocate_guid(&spec, EndpointRole::Reader)
        };
        let joins_later = kind == ReaderKind::PlainOnDds && participant.dds.is_some();
        let shm = match &participant.shm {
            Some(domain) if !joins_later => Some(domain.reader(&spec, initial_guid)?),
            _ => None,
        };
        let dds =
            participant.dds.as_ref().map(|dds| dds.reader(&spec, incoming.clone())).transpose()?;
        let guid = dds.as_ref().map_or(initial_guid, DdsReader::guid);
        if let Some(shm) = &shm
            && dds.is_some()
        {
            shm.identify(guid);
        }

        let has_lease = !spec.qos.liveliness.lease.is_infinite();
        let reader = Arc::new(Self {
            guid,
            participant: participant.clone(),
            incoming,
            port: OnceLock::new(),
            state: Latch::new(TakeState {
                shm: None,
                dedup: Deduplicator::new(spec.qos.reliability.is_reliable(), 0),
                point: LastPoint::default(),
                dds_first: false,
                run: Vec::new(),
            }),
            received: Counter::default(),
            durable: spec.qos.durability > Durability::Volatile,
            is_monitored: has_lease || !spec.qos.deadline.is_infinite(),
            has_lease,
            keeps_last: spec.qos.history.depth().is_some(),
            takes_via_queue: AtomicBool::new(false),
            empty_takes: AtomicU32::new(0),
            polls_dds: AtomicBool::new(false),
            dds,
            spared: OnceLock::new(),
            was_emptied: AtomicBool::new(true),
            match_lock: Mutex::default(),
            content,
            statuses: EndpointStatuses::new(),
            cache: OnceLock::new(),
            latency: LatencyProbe::new(&spec.topic),
            spec,
        });

        if let Some(shm) = shm {
            reader.attach(shm, &mut reader.state.lock());
        }
        reader.start()?;
        if kind == ReaderKind::Cached {
            reader.enable_cache()?;
        }
        Ok(reader)
    }

    /// Gives the reader its side in shared memory, unless it has one or its participant has none.
    pub fn join_shared_memory(&self) -> Result<(), BusError> {
        let Some(domain) = &self.participant.shm else { return Ok(()) };
        if self.port.get().is_some() {
            return Ok(());
        }
        let mut state = self.state.lock();
        if state.shm.is_none() {
            self.attach(domain.reader(&self.spec, self.guid)?, &mut state);
        }
        drop(state);
        self.start_relief_if_needed()
    }

    fn attach(&self, shm: ShmReader, state: &mut TakeState) {
        self.incoming.liveliness().lock().watch_local_writers(shm.watch());
        self.port.get_or_init(|| shm.port());
        state.dedup = Deduplicator::new(self.spec.qos.reliability.is_reliable(), shm.joined());
        state.shm = Some(shm);
    }

    /// Lets discovery events and background threads reach this reader, and requests its history.
    fn start(self: &Arc<Self>) -> Result<(), BusError> {
        let participant = &self.participant;
        participant.register(OwnEndpoint::Reader(Arc::downgrade(self)));
        if self.is_monitored || self.incoming.shared_filters.holds_last() {
            participant.start_monitor()?;
        }

        // Live samples are already being recorded, so history does not duplicate them.
        if let Some(history_client) = &self.incoming.history_client {
            history_client.begin(participant, &self.guid)?;
        }

        // A writer may have matched before the reader was registered.
        self.rematch();
        self.statuses.find_incompatible(participant, &self.spec, EndpointRole::Reader);
        Ok(())
    }

    /// Makes this a cached reader, unless it is one already.
    pub fn enable_cache(&self) -> Result<(), BusError> {
        let keys = self.incoming.key_reader();
        if self.spec.keyed && keys.is_none() {
            return Err(BusError::UnknownKey(self.spec.topic.clone()));
        }
        self.cache.get_or_init(|| Box::new(ReaderCache::new(&self.spec.qos, keys)));
        self.incoming.start_recording_filtered();
        self.participant.start_monitor()
    }

    /// Updates all that depends on the matched writers, after a discovery event.
    pub fn rematch(&self) {
        self.incoming.invalidate_writers();
        if self.incoming.awaits_history() && self.participant.services.any() {
            self.takes_via_queue.store(true, Ordering::Relaxed);
        }
        if let Some(dds) = &self.dds {
            let guard = self.match_lock.lock();
            let mut remotes = dds.matched();
            remotes.retain(|writer| !self.participant.is_local(&writer.prefix()));
            self.polls_dds.store(dds.needs_polling() && !remotes.is_empty(), Ordering::Relaxed);
            self.incoming.liveliness().lock().set_remote_matches(&remotes);
            drop(guard);
            self.statuses.invalidate();
        }
        self.refresh_matches();
    }

    /// Updates the match statuses, and wakes waiters if they changed.
    pub fn refresh_matches(&self) {
        let over_dds = || self.dds.as_ref().map(DdsReader::matched).unwrap_or_default();
        let role = EndpointRole::Reader;
        let changed = self.statuses.refresh_matches(&self.participant, &self.spec, role, over_dds);
        if changed {
            self.participant.wakeups.wake();
        }
    }

    /// Applies a liveliness change from DDS. Local writers are checked through shared memory
    /// instead.
    pub fn on_liveliness_changed(&self, writer: Guid, is_alive: bool) {
        if !self.participant.is_local(&writer.prefix()) {
            self.incoming.liveliness().lock().on_dds_report(writer, is_alive);
        }
    }

    pub fn liveliness(&self) -> LivelinessChanged {
        let mut tracker = self.incoming.liveliness().lock();
        tracker.check(monotonic_ns());
        tracker.status()
    }

    pub fn guid(&self) -> Guid {
        self.guid
    }

    /// Drops all samples of a writer whose QoS has proved incompatible, and counts it in the
    /// status.
    pub fn block_incompatible(&self, writer: Guid, offered: &Qos, requested: &Qos) {
        self.incoming.block(writer);
        self.statuses.add_incompatible(writer, offered, requested);
    }

    /// Repeats `attempt` until it returns a value or `timeout` has passed.
    pub fn retry_until<R>(
        &self,
        timeout: Duration,
        mut attempt: impl FnMut() -> Result<Option<R>, ReadError>,
    ) -> Result<Option<R>, ReadError> {
        let deadline = tidewire_transport::deadline_after(timeout);
        loop {
            // The epoch counts wake-ups. It is read first, so that one during the attempt ends the
            // wait.
            let epoch = self.participant.wakeups.epoch();
            if let Some(found) = attempt()? {
                return Ok(Some(found));
            }
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                return Ok(None);
            }
            // A silent durability service causes no wake-up.
            let remaining = if self.incoming.is_withholding_live() {
                remaining.min(HISTORY_POLL_PERIOD)
            } else {
                remaining
            };
            self.participant.wait_since(epoch, remaining);
        }
    }

    /// Repeats `attempt` until it returns a value, without blocking the thread.
    pub async fn retry_async<R>(
        &self,
        mut attempt: impl FnMut() -> Result<Option<R>, ReadError>,
    ) -> Result<R, ReadError> {
        let notify = self.participant.async_notify().map_err(DdsError::Io)?;
        loop {
            let notified = notify.notified();
            tokio::pin!(notified);
            // Register before checking, so that no wake-up is missed.
            notified.as_mut().enable();
            if let Some(found) = attempt()? {
                return Ok(found);
            }
            // The notifying thread also fires periodically, so a silent durability service needs no
            // timer here.
            notified.await;
        }
    }

    pub fn filter(&self) -> Option<Filter> {
        self.content.as_ref().map(|content| content.filter())
    }

    pub fn set_expression_parameters(&self, parameters: &[&str]) -> Result<(), BusError> {
        match &self.content {
            Some(content) => Ok(content.set_parameters(parameters)?),
            None => Err(BusError::NoFilter(self.spec.topic.clone())),
        }
    }

    pub fn filtered(&self) -> u64 {
        self.content.as_ref().map_or(0, |content| content.filtered())
    }

    pub fn received(&self) -> u64 {
        self.received.get()
    }

    pub fn lost(&self) -> u64 {
        self.lost_while_locked(&self.state.lock())
    }

    pub(super) fn lost_while_locked(&self, state: &TakeState) -> u64 {
        state.shm.as_ref().map_or(0, ShmReader::lost) + self.incoming.lost()
    }

    pub fn matched_writers(&self) -> usize {
        let local = self.state.lock().shm.as_ref().map_or(0, ShmReader::matched);
        let remote = self.dds.as_ref().map_or(0, |dds| {
            dds.matched()
                .iter()
                .filter(|writer| !self.participant.is_local(&writer.prefix()))
                .count()
        });
        local + remote
    }

    /// Samples dropped because their writer uses another type on this topic.
    pub fn foreign(&self) -> u64 {
        self.dds.as_ref().map_or(0, DdsReader::foreign)
    }

    pub fn wait_for_writers(&self, count: usize, timeout: Duration) -> Result<(), BusError> {
        let is_matched = self.participant.wait_until(timeout, || self.matched_writers() >= count);
        if !is_matched {
            return Err(self.participant.not_found_error("writer", &self.spec.topic, timeout));
        }
        Ok(())
    }
}

impl Drop for ReaderCore {
    fn drop(&mut self) {
        // Drop the listener's captures here, not on the transport thread that drops the sink.
        self.incoming.listener.set(None);
        // Nobody will empty the queue now, so remote writers must not wait for room in it.
        self.incoming.stop_pressing();
        // Delete the history reader first. DDS must not delete one reader while it deletes another
        // whose queue owns the first.
        if let Some(history_client) = &self.incoming.history_client {
            history_client.end();
        }
    }
}

/// Rejects the policies that such a reader could not keep.
fn check_policies(
    participant: &ParticipantCore,
    spec: &EndpointSpec,
    kind: ReaderKind,
    keys: &KeyExtractor,
) -> Result<(), BusError> {
    let transports = participant.transports();
    match kind {
        ReaderKind::Cached => {
            // The cache implements READER_DATA_LIFECYCLE, which the check would refuse.
            let qos = Qos { reader_data_lifecycle: Default::default(), ..spec.qos.clone() };
            support::check(&spec.topic, &qos, EndpointRole::Reader, transports)?;
        }
        ReaderKind::Plain | ReaderKind::PlainOnDds => {
            support::check(&spec.topic, &spec.qos, EndpointRole::Reader, transports)?;
            support::check_limits(spec)?;
        }
    }
    durable::check(participant, spec, "a reader")?;
    support::check_instances(spec, keys.knows_key())
}
