//! The state that a participant's endpoints share.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender};
use parking_lot::Mutex;
use tidewire_idl::Guid;
use tidewire_shm::ShmDomain;
use tidewire_transport::dds::{DdsError, DdsEvent, DdsStatus, Discovered};
use tidewire_transport::{EndpointSpec, Prefix, now_ns};
use tokio::sync::Notify;

use super::discovery::{self, Event, TopicInfo, to_event};
use super::heartbeat::Heartbeat;
use super::points::{KnownOrigin, PointCache};
use super::thread_refs::{EndpointRefs, ThreadRefs, WaiterNotifier};
use super::wake::EventCount;
use crate::backend::DdsParticipant;
use crate::durable::KnownServices;
use crate::error::BusError;
use crate::followers::FollowerTracker;
use crate::origin::{BRIDGE_PREFIX, Origin};
use crate::reader::ReaderCore;
use crate::support::{ActiveTransports, EndpointRole};
use crate::writer::WriterCore;

/// How often durable writers check for late joiners on shared memory.
const HISTORY_PERIOD: Duration = Duration::from_millis(20);

/// How often deadlines and the liveliness of writers are checked.
const MONITOR_PERIOD: Duration = Duration::from_millis(5);

/// How often readers that spare their writers are checked. Two periods are well below the default `max_blocking_time`.
const RELIEF_PERIOD: Duration = Duration::from_millis(20);

/// The longest sleep of the listener and async-notifier threads, which bounds a participant's
/// shutdown.
const LISTEN_PERIOD: Duration = Duration::from_millis(20);

/// How long a sample waits for the discovery of its writer, if that is a bridge's. Cyclone DDS may match a writer before it reports it.
const ORIGIN_TIMEOUT: Duration = Duration::from_millis(50);

/// How many events a subscriber may fall behind before it misses some.
const EVENT_BACKLOG: usize = 4096;

/// An endpoint of this participant, for discovery listings and match updates.
pub(crate) enum OwnEndpoint {
    Reader(Weak<ReaderCore>),
    Writer(Weak<WriterCore>, OwnWriter),
}

/// What readers need of a writer of this participant. It holds no reference, so the writer is never
/// dropped inside a reader.
#[derive(Clone, Copy)]
pub(crate) struct OwnWriter {
    pub guid: Guid,
    /// In ns; `None` if infinite.
    pub lifespan: Option<i64>,
    pub strength: i32,
}

impl OwnEndpoint {
    fn reader(&self) -> Option<Weak<ReaderCore>> {
        if let Self::Reader(reader) = self { Some(reader.clone()) } else { None }
    }

    fn writer(&self) -> Option<Weak<WriterCore>> {
        if let Self::Writer(writer, _) = self { Some(writer.clone()) } else { None }
    }

    fn is_there(&self) -> bool {
        match self {
            Self::Reader(reader) => reader.strong_count() > 0,
            Self::Writer(writer, _) => writer.strong_count() > 0,
        }
    }
}

pub(crate) struct ParticipantCore {
    pub name: Arc<str>,
    pub domain: u16,
    pub prefix: Prefix,
    pub wakeups: Arc<EventCount>,
    pub points: PointCache,
    pub services: KnownServices,
    pub followers: FollowerTracker,
    pub dds: Option<DdsParticipant>,
    pub shm: Option<ShmDomain>,
    /// The interfaces that DDS uses; all if empty.
    pub interfaces: Vec<IpAddr>,
    endpoints: Mutex<Vec<OwnEndpoint>>,
    subscribers: Mutex<Vec<Sender<Event>>>,
    discovery_count: AtomicU64,
    next_entity: AtomicU32,
    history: OnceLock<()>,
    watch: OnceLock<()>,
    relief: OnceLock<()>,
    pub(super) heartbeat: Heartbeat,
    listening: OnceLock<()>,
    notify: OnceLock<Arc<Notify>>,
    pub thread_refs: Arc<ThreadRefs>,
    /// The DDS backend holds a weak reference to this.
    notifier: OnceLock<Arc<WaiterNotifier>>,
}

impl ParticipantCore {
    pub fn start(
        name: Arc<str>,
        domain: u16,
        prefix: Prefix,
        dds: Option<DdsParticipant>,
        shm: Option<ShmDomain>,
        interfaces: Vec<IpAddr>,
    ) -> Arc<Self> {
        let core = Arc::new(Self {
            wakeups: Arc::new(EventCount::new(shm.as_ref())),
            points: PointCache::default(),
            services: KnownServices::default(),
            followers: FollowerTracker::default(),
            endpoints: Mutex::default(),
            subscribers: Mutex::default(),
            discovery_count: AtomicU64::new(0),
            next_entity: AtomicU32::new(1),
            history: OnceLock::new(),
            watch: OnceLock::new(),
            relief: OnceLock::new(),
            heartbeat: Heartbeat::default(),
            listening: OnceLock::new(),
            notify: OnceLock::new(),
            thread_refs: Arc::default(),
            notifier: OnceLock::new(),
            name: name.clone(),
            domain,
            prefix,
            dds,
            shm,
            interfaces,
        });
        core.points.set_name(prefix, name);
        if let Some(dds) = &core.dds {
            let (weak, thread_refs) = (Arc::downgrade(&core), core.thread_refs.clone());
            let notifier = core.notifier.get_or_init(|| {
                WaiterNotifier { core: weak.clone(), thread_refs: thread_refs.clone() }.into()
            });
            let notifier: Weak<WaiterNotifier> = Arc::downgrade(notifier);
            dds.set_waiters(notifier);
            dds.observe(move |event| {
                thread_refs.with(&weak, |core| core.discovered(event));
            });
            core.catch_up(dds.discovered());
        }
        core
    }

    /// Handles what DDS has discovered before it was observed. A peer on this host responds within a millisecond or two.
    fn catch_up(&self, known: Discovered) {
        let participants = known.participants.into_values().map(DdsEvent::ParticipantFound);
        let writers = known.writers.into_values().map(DdsEvent::WriterFound);
        let readers = known.readers.into_values().map(DdsEvent::ReaderFound);
        for event in participants.chain(writers).chain(readers) {
            self.discovered(&event);
        }
    }

    /// Runs on the DDS receive thread.
    fn discovered(&self, event: &DdsEvent) {
        if !self.report_refused_type(event) {
            self.apply(event);
        }
        self.discovery_count.fetch_add(1, Ordering::Release);
        self.wakeups.wake();
    }

    /// Passes an event on to the endpoints and the subscribers.
    fn apply(&self, event: &DdsEvent) {
        if let DdsEvent::ParticipantFound(participant) = event
            && participant.prefix != self.prefix
        {
            self.points.forget_name(&participant.prefix);
        }
        if let DdsEvent::WriterFound(writer) = event
            && let Some(origin) = Origin::of(&writer.qos)
        {
            self.points.set_origin(writer.guid, origin);
        }
        self.services.on_discovery_event(event);
        self.followers.on_discovery_event(self, event);
        for writer in self.writers().iter() {
            writer.rematch();
            if let DdsEvent::Incompatible { local, remote, offered, requested } = event
                && writer.guid == *local
            {
                writer.statuses.add_incompatible(*remote, offered, requested);
            }
        }
        for reader in self.readers().iter() {
            reader.rematch();
            match event {
                DdsEvent::Incompatible { local, remote, offered, requested }
                    if reader.guid() == *local =>
                {
                    reader.block_incompatible(*remote, offered, requested);
                }
                DdsEvent::Status {
                    local,
                    status:
                        DdsStatus::LivelinessChanged {
                            writer: Some(writer),
                            is_alive: Some(is_alive),
                            ..
                        },
                } if reader.guid() == *local => reader.on_liveliness_changed(*writer, *is_alive),
                _ => {}
            }
        }
        if let Some(event) = to_event(self, event) {
            self.subscribers.lock().retain(|subscriber| {
                !matches!(
                    subscriber.try_send(event.clone()),
                    Err(crossbeam_channel::TrySendError::Disconnected(_))
                )
            });
        }
    }

    /// See [`Participant::changes`](super::Participant::changes).
    pub fn changes(&self) -> u64 {
        let near = self.shm.as_ref().map_or(0, ShmDomain::generation);
        near.wrapping_add(self.discovery_count.load(Ordering::Acquire))
    }

    /// Blocks until the epoch is no longer `seen`, or `timeout` has passed (then false).
    pub fn wait_since(&self, seen: u32, timeout: Duration) -> bool {
        let Some(dds) = self.dds.as_ref().filter(|dds| dds.is_polled_by_waiters()) else {
            return self.wakeups.wait_since(seen, timeout);
        };
        let attending = self.wakeups.register_poller();
        dds.poll_before_wait();
        let woken = self.wakeups.wait_since(seen, timeout);
        drop(attending);
        dds.poll_after_wait();
        woken || self.wakeups.epoch() != seen
    }

    /// Every topic of the domain: see [`Participant::topics`](super::Participant::topics).
    pub fn topics(&self) -> Vec<TopicInfo> {
        discovery::topics(self)
    }

    pub fn subscribe(&self) -> Receiver<Event> {
        let (sender, receiver) = crossbeam_channel::bounded(EVENT_BACKLOG);
        self.subscribers.lock().push(sender);
        receiver
    }

    /// The transports of this participant's endpoints.
    pub fn transports(&self) -> ActiveTransports {
        ActiveTransports {
            dds: self.dds.as_ref().map(DdsParticipant::backend),
            shm: self.shm.is_some(),
        }
    }

    pub fn check(&self) -> Result<(), DdsError> {
        self.dds.as_ref().map_or(Ok(()), DdsParticipant::check)
    }

    pub fn is_local(&self, prefix: &Prefix) -> bool {
        self.shm.as_ref().is_some_and(|shm| shm.is_local(prefix))
    }

    /// Whether a discovered participant is alive, as far as this host knows. Shared memory notices
    /// the death of a local one before its DDS lease expires.
    pub fn is_alive(&self, prefix: &Prefix) -> bool {
        match &self.shm {
            Some(shm) if shm.is_local(prefix) => {
                shm.locals().iter().any(|local| local.prefix == *prefix)
            }
            _ => true,
        }
    }

    pub fn participant_name(&self, prefix: &Prefix) -> Arc<str> {
        self.points.participant_name(prefix, self.shm.as_ref(), self.dds.as_ref())
    }

    /// The collection point of a writer's samples.
    pub fn point_of(&self, writer: &Guid) -> Arc<str> {
        let origin = self.origin(writer);
        if origin.is_none() {
            self.points.assume_no_origin(writer);
        }
        origin
            .and_then(|known| known.point)
            .unwrap_or_else(|| self.participant_name(&writer.prefix()))
    }

    pub(crate) fn origin(&self, writer: &Guid) -> Option<KnownOrigin> {
        self.points.origin(writer, || self.discover_origins(writer))
    }

    fn discover_origins(&self, writer: &Guid) -> Vec<(Guid, Option<Origin>)> {
        let prefix = writer.prefix();
        if prefix == self.prefix {
            return Vec::new();
        }
        if let Some(shm) = self.shm.as_ref().filter(|shm| shm.is_local(&prefix)) {
            let writers = shm.endpoints().into_iter().filter(|endpoint| endpoint.writer);
            return writers.map(|writer| (writer.guid, Origin::of(&writer.qos))).collect();
        }
        let Some(dds) = &self.dds else { return Vec::new() };
        let is_bridge = self.participant_name(&prefix).starts_with(BRIDGE_PREFIX);
        let begun = Instant::now();
        loop {
            let found =
                dds.with_discovered(|known| Some(Origin::of(&known.writers.get(writer)?.qos)));
            if found.is_some() || !is_bridge || begun.elapsed() > ORIGIN_TIMEOUT {
                return found.map(|origin| (*writer, origin)).into_iter().collect();
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Makes a GUID for an endpoint of a participant without DDS, which would otherwise assign one.
    pub fn allocate_guid(&self, spec: &EndpointSpec, role: EndpointRole) -> Guid {
        // These are the entity kinds of RTPS 2.5, table 9.1.
        let entity_kind = match role {
            EndpointRole::Writer if spec.keyed => 0x02,
            EndpointRole::Writer => 0x03,
            EndpointRole::Reader if spec.keyed => 0x07,
            EndpointRole::Reader => 0x04,
        };
        let entity_key = self.next_entity.fetch_add(1, Ordering::Relaxed).to_be_bytes();

        let mut guid = [0; 16];
        guid[..12].copy_from_slice(&self.prefix);
        guid[12..15].copy_from_slice(&entity_key[1..]);
        guid[15] = entity_kind;
        Guid(guid)
    }

    pub fn register(&self, endpoint: OwnEndpoint) {
        let mut endpoints = self.endpoints.lock();
        endpoints.retain(OwnEndpoint::is_there);
        endpoints.push(endpoint);
    }

    pub fn own_writer(&self, guid: &Guid) -> Option<OwnWriter> {
        self.endpoints.lock().iter().find_map(|endpoint| match endpoint {
            OwnEndpoint::Writer(writer, known) if known.guid == *guid => {
                (writer.strong_count() > 0).then_some(*known)
            }
            _ => None,
        })
    }

    /// Starts the thread that sends history to late joiners on shared memory, unless it is running.
    pub fn start_serving_late_joiners(self: &Arc<Self>) -> Result<(), BusError> {
        self.spawn_periodic(HISTORY_PERIOD, "tidewire-late", &self.history, |core| {
            core.writers().iter().for_each(|writer| writer.serve_late_joiners());
        })
    }

    /// Starts the thread that checks deadlines and liveliness, unless it is running.
    pub fn start_monitor(self: &Arc<Self>) -> Result<(), BusError> {
        self.spawn_periodic(MONITOR_PERIOD, "tidewire-watch", &self.watch, |core| {
            let now = now_ns();
            let mut missed = false;
            for reader in core.readers().iter() {
                missed |= reader.monitor(now);
                missed |= reader.monitor_liveliness();
            }
            core.writers().iter().for_each(|writer| missed |= writer.monitor(now));
            if missed {
                core.wakeups.wake();
            }
        })
    }

    /// Starts the thread that keeps readers from holding up local writers, unless it is running.
    pub fn start_relief(self: &Arc<Self>) -> Result<(), BusError> {
        self.spawn_periodic(RELIEF_PERIOD, "tidewire-relief", &self.relief, |core| {
            let mut has_moved = false;
            for reader in core.readers().iter() {
                has_moved |= reader.relieve_writers();
            }
            if has_moved {
                core.wakeups.wake();
            }
        })
    }

    /// Runs `task` periodically on a new thread while the participant lives, unless `started` is
    /// set.
    pub(super) fn spawn_periodic(
        self: &Arc<Self>,
        period: Duration,
        name: &str,
        started: &OnceLock<()>,
        task: fn(&Self),
    ) -> Result<(), BusError> {
        if started.set(()).is_err() {
            return Ok(());
        }
        let (weak, thread_refs) = (Arc::downgrade(self), self.thread_refs.clone());
        std::thread::Builder::new().name(name.into()).spawn(move || {
            loop {
                std::thread::sleep(period);
                if !thread_refs.with(&weak, task) {
                    return;
                }
            }
        })?;
        Ok(())
    }

    /// Starts the thread that calls listeners for shared-memory samples, unless it is running.
    pub fn start_listening(self: &Arc<Self>) -> Result<(), BusError> {
        if self.listening.set(()).is_err() {
            return Ok(());
        }
        let call_listener =
            |core: &Self| core.readers().iter().for_each(|reader| reader.call_listener());
        Ok(self.spawn_on_wake("tidewire-listen", call_listener)?)
    }

    /// Runs `task` on a new thread after each wake-up, while the participant lives.
    fn spawn_on_wake(
        self: &Arc<Self>,
        name: &str,
        task: impl Fn(&Self) + Send + 'static,
    ) -> std::io::Result<()> {
        let (weak, thread_refs) = (Arc::downgrade(self), self.thread_refs.clone());
        let mut seen = self.wakeups.epoch();
        let mut step = move |core: &Self| {
            core.wait_since(seen, LISTEN_PERIOD);
            // Read the epoch first, so that later arrivals end the next wait.
            seen = core.wakeups.epoch();
            task(core);
        };
        let run = move || while thread_refs.with(&weak, |core| step(core)) {};
        std::thread::Builder::new().name(name.into()).spawn(run).map(drop)
    }

    /// Waits until `is_done`. Returns `false` after `timeout`.
    pub fn wait_until(&self, timeout: Duration, is_done: impl Fn() -> bool) -> bool {
        let deadline = Instant::now() + timeout;
        loop {
            let epoch = self.wakeups.epoch();
            if is_done() {
                return true;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return false;
            }
            // Shared memory does not wake writers when a reader joins.
            self.wait_since(epoch, left.min(Duration::from_millis(5)));
        }
    }

    /// The error for a timeout while waiting for `what` on a topic.
    pub fn not_found_error(&self, what: &'static str, topic: &str, waited: Duration) -> BusError {
        BusError::NobodyThere { what, topic: topic.to_owned(), waited, domain: self.domain }
    }

    /// A snapshot of this participant's readers. The caller may then take the list's lock, and no
    /// reader is dropped under that lock, which could wait for a delivery in progress.
    pub fn readers(&self) -> EndpointRefs<ReaderCore> {
        let endpoints = self.endpoints.lock();
        self.thread_refs.keep(endpoints.iter().filter_map(OwnEndpoint::reader))
    }

    pub fn writers(&self) -> EndpointRefs<WriterCore> {
        let endpoints = self.endpoints.lock();
        self.thread_refs.keep(endpoints.iter().filter_map(OwnEndpoint::writer))
    }

    /// What async readers wait on: one thread per participant turns wake-ups into notifications.
    pub fn async_notify(self: &Arc<Self>) -> Result<Arc<Notify>, std::io::Error> {
        if let Some(notify) = self.notify.get() {
            return Ok(notify.clone());
        }
        let notify = Arc::new(Notify::new());
        if self.notify.set(notify.clone()).is_err() {
            return self.async_notify();
        }
        let waiters = notify.clone();
        self.spawn_on_wake("tidewire-async", move |_| waiters.notify_waiters())?;
        Ok(notify)
    }
}
