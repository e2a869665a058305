//! The core of typed and raw readers: merges both transports and delivers each sample once.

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

use super::cache::Cache;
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
    /// The reader keeps samples by instance, with the states of the DDS standard.
    Cached,
}

pub(crate) struct ReaderCore {
    pub spec: EndpointSpec,
    pub(super) guid: Guid,
    pub participant: Arc<ParticipantCore>,
    pub(super) incoming: Arc<IncomingSamples>,
    /// The port of `state.shm`, for samples that outlive the lock.
    pub(super) port: Option<Arc<SubscriberPort>>,
    pub(super) state: Latch<TakeState>,
    pub(super) received: Counter,
    /// Whether the reader requests history.
    pub(super) durable: bool,
    /// Whether it has a deadline or a lease to monitor.
    pub(super) timed: bool,
    /// Whether it requests a finite lease.
    pub(super) has_lease: bool,
    pub(super) keeps_last: bool,
    /// Whether shared-memory samples are queued in `incoming`.
    pub(super) behind: AtomicBool,
    /// Consecutive empty takes. More than one means that the application is polling.
    pub(super) idle: AtomicU32,
    /// Whether `take` must poll the DDS backend: a remote writer is matched, and the backend does not push.
    pub(super) polls_dds: AtomicBool,
    pub(super) dds: Option<DdsReader>,
    /// Set if some local writers must not be held up.
    pub(super) spared: OnceLock<Spared>,
    /// Whether a take has found nothing since the writers were last relieved.
    pub(super) was_emptied: AtomicBool,
    /// Serialises match updates, so that an older result never overwrites a newer one.
    matching: Mutex<()>,
    pub(super) content: Option<Arc<ContentFilter>>,
    pub statuses: Box<EndpointStatuses>,
    pub(super) cache: OnceLock<Box<Cache>>,
    /// Measures latency, and from when (ns since the Unix epoch). Earlier samples are history.
    pub(super) stopwatch: Option<(Stopwatch, i64)>,
}

pub(super) struct TakeState {
    pub(super) shm: Option<ShmReader>,
    pub(super) tracks: Deduplicator,
    pub(super) point: LastPoint,
    /// Which transport to try first next time, so that neither starves the other.
    pub(super) dds_first: bool,
    /// Empty between takes, and kept for its capacity.
    pub(super) run: Vec<QueuedSample>,
}

impl ReaderCore {
    pub fn new(
        participant: &Arc<ParticipantCore>,
        mut spec: EndpointSpec,
        ty: Option<&TypeDescriptor>,
        content: Option<Filter>,
        kind: ReaderKind,
    ) -> Result<Arc<Self>, BusError> {
        let cached = kind == ReaderKind::Cached;
        // RustDDS limits its cache by sample count, so it needs the size to bound its memory.
        spec.max_payload = ty.and_then(TypeDescriptor::usual_size).map(|size| size + HEADER);
        if cached {
            // The cache implements READER_DATA_LIFECYCLE.
            let qos = Qos { reader_data_lifecycle: Default::default(), ..spec.qos.clone() };
            support::check(&spec.topic, &qos, EndpointRole::Reader, participant.transports())?;
        } else {
            support::check(&spec.topic, &spec.qos, EndpointRole::Reader, participant.transports())?;
            support::check_limits(&spec)?;
        }
        durable::check(participant, &spec, "a reader")?;
        let keys = KeyExtractor::new(ty.filter(|_| spec.keyed));
        support::check_instances(&spec, keys.knows_key())?;
        let content = content.map(|filter| Arc::new(ContentFilter::new(filter)));
        let incoming =
            Arc::new(IncomingSamples::new(participant, keys, &spec, content.clone(), cached));
        // Shared memory first, so that a writer that discovers the DDS reader already finds it
        // there. It gets its GUID once DDS has assigned one.
        let unnamed = if participant.dds.is_some() {
            Guid::default()
        } else {
            participant.allocate_guid(&spec, EndpointRole::Reader)
        };
        let shm = participant.shm.as_ref().map(|shm| shm.reader(&spec, unnamed)).transpose()?;
        let dds =
            participant.dds.as_ref().map(|dds| dds.reader(&spec, incoming.clone())).transpose()?;
        let guid = dds.as_ref().map_or(unnamed, DdsReader::guid);
        if let (Some(shm), Some(_)) = (&shm, &dds) {
            shm.identify(guid);
        }
        if let Some(shm) = &shm {
            incoming.tracker().lock().watch_local_writers(shm.watch());
        }
        let joined = shm.as_ref().map_or(0, ShmReader::joined);
        let reader = Arc::new(Self {
            guid,
            participant: participant.clone(),
            incoming,
            port: shm.as_ref().map(ShmReader::port),
            state: Latch::new(TakeState {
                shm,
                tracks: Deduplicator::new(spec.qos.reliability.is_reliable(), joined),
                point: LastPoint::default(),
                dds_first: false,
                run: Vec::new(),
            }),
            received: Counter::default(),
            durable: spec.qos.durability > Durability::Volatile,
            timed: !(spec.qos.deadline.is_infinite() && spec.qos.liveliness.lease.is_infinite()),
            has_lease: !spec.qos.liveliness.lease.is_infinite(),
            keeps_last: spec.qos.history.depth().is_some(),
            behind: AtomicBool::new(false),
            idle: AtomicU32::new(0),
            polls_dds: AtomicBool::new(false),
            dds,
            spared: OnceLock::new(),
            was_emptied: AtomicBool::new(true),
            matching: Mutex::default(),
            content,
            statuses: EndpointStatuses::new(),
            cache: OnceLock::new(),
            stopwatch: Stopwatch::new(Stage::Bus, &spec.topic).map(|it| (it, now_ns())),
            spec,
        });
        participant.register(OwnEndpoint::Reader(Arc::downgrade(&reader)));
        if reader.timed || reader.incoming.shared_filters.holds() {
            participant.start_monitor()?;
        }
        // Live samples are already being recorded, so history does not duplicate them.
        if let Some(history_client) = &reader.incoming.history_client {
            history_client.begin(participant, &reader.guid)?;
        }
        // A writer may have matched before the reader was registered.
        reader.rematch();
        reader.statuses.find_incompatible(participant, &reader.spec, EndpointRole::Reader);
        if cached {
            reader.keep_cache()?;
        }
        Ok(reader)
    }

    pub fn keep_cache(&self) -> Result<(), BusError> {
        let keys = self.incoming.keys();
        if self.spec.keyed && keys.is_none() {
            return Err(BusError::UnknownKey(self.spec.topic.clone()));
        }
        self.cache.get_or_init(|| Box::new(Cache::new(&self.spec.qos, keys)));
        self.incoming.records_filtered();
        self.participant.start_monitor()
    }

    pub fn rematch(&self) {
        self.incoming.rematch();
        if self.incoming.awaits_history() && self.participant.services.any() {
            self.behind.store(true, Ordering::Relaxed);
        }
        if let Some(dds) = &self.dds {
            let alone = self.matching.lock();
            let mut remotes = dds.matched();
            remotes.retain(|writer| !self.participant.is_local(&writer.prefix()));
            self.polls_dds.store(dds.needs_polling() && !remotes.is_empty(), Ordering::Relaxed);
            self.incoming.tracker().lock().set_remote_matches(&remotes);
            drop(alone);
            self.statuses.invalidate();
        }
        self.refresh_matches();
    }

    /// Updates the match statuses, and wakes waiters if they changed.
    pub fn refresh_matches(&self) {
        let over_dds = || self.dds.as_ref().map(DdsReader::matched).unwrap_or_default();
        if self.statuses.refresh_matches(
            &self.participant,
            &self.spec,
            EndpointRole::Reader,
            over_dds,
        ) {
            self.participant.wakeups.wake();
        }
    }

    /// Applies a liveliness change from DDS. Local writers are checked through shared memory instead.
    pub fn on_liveliness_changed(&self, writer: Guid, is_alive: bool) {
        if !self.participant.is_local(&writer.prefix()) {
            self.incoming.tracker().lock().on_dds_report(writer, is_alive);
        }
    }

    pub fn liveliness(&self) -> LivelinessChanged {
        let mut tracker = self.incoming.tracker().lock();
        tracker.check(monotonic_ns());
        tracker.status()
    }

    pub fn guid(&self) -> Guid {
        self.guid
    }

    pub fn block_incompatible(&self, writer: Guid, offered: &Qos, requested: &Qos) {
        self.incoming.block(writer);
        self.statuses.add_incompatible(writer, offered, requested);
    }

    /// Repeats `attempt` until it returns a value or `timeout` has passed.
    pub fn until<R>(
        &self,
        timeout: Duration,
        mut attempt: impl FnMut() -> Result<Option<R>, ReadError>,
    ) -> Result<Option<R>, ReadError> {
        let deadline = Instant::now() + timeout;
        loop {
            let epoch = self.participant.wakeups.epoch();
            if let Some(found) = attempt()? {
                return Ok(Some(found));
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(None);
            }
            // A silent durability service causes no wake-up.
            let left = if self.incoming.is_withholding_live() {
                left.min(HISTORY_POLL_PERIOD)
            } else {
                left
            };
            self.participant.wait_since(epoch, left);
        }
    }

    /// Repeats `attempt` until it returns a value, without blocking the thread.
    pub async fn until_async<R>(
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
        self.lost_of(&self.state.lock())
    }

    pub(super) fn lost_of(&self, state: &TakeState) -> u64 {
        state.shm.as_ref().map_or(0, ShmReader::lost) + self.incoming.lost()
    }

    pub fn matched_writers(&self) -> usize {
        let shared = self.state.lock().shm.as_ref().map_or(0, ShmReader::matched);
        let remote = self.dds.as_ref().map_or(0, |dds| {
            dds.matched()
                .iter()
                .filter(|writer| !self.participant.is_local(&writer.prefix()))
                .count()
        });
        shared + remote
    }

    /// Samples dropped because their writer uses another type on this topic.
    pub fn foreign(&self) -> u64 {
        self.dds.as_ref().map_or(0, DdsReader::foreign)
    }

    pub fn wait_for_writers(&self, count: usize, timeout: Duration) -> Result<(), BusError> {
        let is_matched = self.participant.wait_until(timeout, || self.matched_writers() >= count);
        is_matched
            .then_some(())
            .ok_or_else(|| self.participant.not_found_error("writer", &self.spec.topic, timeout))
    }
}

impl Drop for ReaderCore {
    fn drop(&mut self) {
        // Drop the listener's captures here, not on the transport thread that drops the sink.
        self.incoming.listener.set(None);
        self.incoming.stop_pressing();
        // Delete the history reader first. DDS must not delete one reader while it deletes another
        // whose queue owns the first.
        if let Some(history_client) = &self.incoming.history_client {
            history_client.end();
        }
    }
}
