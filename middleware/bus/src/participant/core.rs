//! The state that a participant's handles and endpoints share: its transports, the list of its
//! endpoints, and the means to wait for them.
//!
//! A participant is *local* if this one reaches it through shared memory, and an endpoint is *own*
//! if it belongs to this very participant. Sibling modules add methods to [`ParticipantCore`]:
//! `events` handles discovery events, `threads` and `heartbeat` run the background threads, and
//! `points` names the sources of samples.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;
use parking_lot::Mutex;
use tidewire_idl::Guid;
use tidewire_shm::ShmDomain;
use tidewire_transport::dds::DdsError;
use tidewire_transport::{EndpointSpec, Prefix};

use super::builder::Builder;
use super::discovery::{self, Event, TopicInfo};
use super::heartbeat::Heartbeat;
use super::network_watch::{NetworkWatch, Reach};
use super::points::PointCache;
use super::thread_refs::{EndpointRefs, ThreadRefs, WaiterNotifier};
use super::threads::StartedThreads;
use super::wake::{EventCount, Waker};
use crate::backend::DdsParticipant;
use crate::durable::KnownServices;
use crate::error::BusError;
use crate::followers::FollowerTracker;
use crate::reader::ReaderCore;
use crate::support::{ActiveTransports, EndpointRole};
use crate::writer::WriterCore;

/// A wait for matches checks this often, since shared memory collects changes before it tells them.
const MATCH_POLL_PERIOD: Duration = Duration::from_millis(5);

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
    /// The LIFESPAN in nanoseconds, or `None` if it is infinite.
    pub lifespan: Option<i64>,
    /// The OWNERSHIP_STRENGTH.
    pub strength: i32,
}

impl OwnEndpoint {
    fn reader(&self) -> Option<Weak<ReaderCore>> {
        if let Self::Reader(reader) = self { Some(reader.clone()) } else { None }
    }

    fn writer(&self) -> Option<Weak<WriterCore>> {
        if let Self::Writer(writer, _) = self { Some(writer.clone()) } else { None }
    }

    fn exists(&self) -> bool {
        match self {
            Self::Reader(reader) => reader.strong_count() > 0,
            Self::Writer(writer, _) => writer.strong_count() > 0,
        }
    }
}

/// What a participant with DDS knows of the host's interfaces.
pub(super) struct Network {
    pub reach: Reach,
    pub watch: Option<NetworkWatch>,
    /// Builds a participant like this one, on the interfaces that the host has then.
    pub builder: Builder,
    pub lineage: Lineage,
}

/// The newest of the participants that have replaced each other. All of them share this.
pub(super) type Lineage = Arc<Mutex<Weak<ParticipantCore>>>;

pub(crate) struct ParticipantCore {
    pub name: Arc<str>,
    pub domain: u16,
    pub prefix: Prefix,
    /// Wakes the threads that wait for samples, statuses or discovery.
    pub wakeups: Arc<EventCount>,
    pub points: PointCache,
    /// The durability services in the domain.
    pub services: KnownServices,
    /// The programs that subscribe to new topics, for which writers can wait.
    pub followers: FollowerTracker,
    pub dds: Option<DdsParticipant>,
    pub shm: Option<ShmDomain>,
    /// The interfaces that DDS uses; all if empty.
    pub interfaces: Vec<IpAddr>,
    pub(super) network: OnceLock<Network>,
    endpoints: Mutex<Vec<OwnEndpoint>>,
    /// The application's channels for discovery events.
    pub(super) subscribers: Mutex<Vec<Sender<Event>>>,
    /// How many events DDS discovery has reported.
    pub(super) discovery_count: AtomicU64,
    next_entity: AtomicU32,
    pub(super) heartbeat: Heartbeat,
    pub(super) threads: StartedThreads,
    pub thread_refs: Arc<ThreadRefs>,
    /// The DDS backend holds a weak reference to this.
    notifier: OnceLock<Arc<WaiterNotifier>>,
}

impl ParticipantCore {
    /// Builds the participant around transports that are already running.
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
            network: OnceLock::new(),
            endpoints: Mutex::default(),
            subscribers: Mutex::default(),
            discovery_count: AtomicU64::new(0),
            next_entity: AtomicU32::new(1),
            heartbeat: Heartbeat::default(),
            threads: StartedThreads::default(),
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
            core.receive_wakeups_from(dds);
            core.observe_discovery(dds);
        }
        core
    }

    pub(super) fn watch_network(&self, reach: Reach, builder: Builder, lineage: Lineage) {
        let watch = NetworkWatch::start(reach.clone(), Waker(self.wakeups.clone()));
        let watch = watch.unwrap_or_else(|error| {
            tracing::info!(%error, "network interfaces that appear later go unnoticed");
            None
        });
        self.network.get_or_init(|| Network { reach, watch, builder, lineage });
    }

    fn receive_wakeups_from(self: &Arc<Self>, dds: &DdsParticipant) {
        let notifier = self.notifier.get_or_init(|| {
            let thread_refs = self.thread_refs.clone();
            Arc::new(WaiterNotifier { core: Arc::downgrade(self), thread_refs })
        });
        let notifier: Weak<WaiterNotifier> = Arc::downgrade(notifier);
        dds.set_waiters(notifier);
    }

    /// A counter that changes whenever a participant or endpoint appears or disappears.
    pub fn changes(&self) -> u64 {
        let shm_changes = self.shm.as_ref().map_or(0, ShmDomain::generation);
        shm_changes.wrapping_add(self.discovery_count.load(Ordering::Acquire))
    }

    /// Blocks until the epoch, which counts wake-ups, is no longer `seen`. Returns false on
    /// timeout.
    pub fn wait_since(&self, seen: u32, timeout: Duration) -> bool {
        let Some(dds) = self.dds.as_ref().filter(|dds| dds.is_polled_by_waiters()) else {
            return self.wakeups.wait_since(seen, timeout);
        };

        // This thread fetches samples from the backend itself. It registers before it polls, so
        // that whatever arrives after the poll wakes it.
        let poller = self.wakeups.register_poller();
        dds.poll_before_wait();
        let woken = self.wakeups.wait_since(seen, timeout);
        drop(poller);
        dds.poll_after_wait();

        // The last poll may have delivered samples after the timeout.
        woken || self.wakeups.epoch() != seen
    }

    /// Every topic of the domain: see [`Participant::topics`](super::Participant::topics).
    pub fn topics(&self) -> Vec<TopicInfo> {
        discovery::topics(self)
    }

    /// The transports of this participant's endpoints.
    pub fn transports(&self) -> ActiveTransports {
        ActiveTransports {
            dds: self.dds.as_ref().map(DdsParticipant::backend),
            shm: self.shm.is_some(),
        }
    }

    /// Fails if the DDS backend has stopped.
    pub fn check(&self) -> Result<(), DdsError> {
        self.dds.as_ref().map_or(Ok(()), DdsParticipant::check)
    }

    /// Whether the samples of a participant use shared memory. That stays true after it has left.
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

    /// Adds an endpoint to the list, and removes those that were dropped.
    pub fn register(&self, endpoint: OwnEndpoint) {
        let mut endpoints = self.endpoints.lock();
        endpoints.retain(OwnEndpoint::exists);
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

    /// Waits until `is_done`. Returns `false` after `timeout`.
    pub fn wait_until(&self, timeout: Duration, is_done: impl Fn() -> bool) -> bool {
        let deadline = tidewire_transport::deadline_after(timeout);
        loop {
            let epoch = self.wakeups.epoch();
            if is_done() {
                return true;
            }
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                return false;
            }
            self.wait_since(epoch, remaining.min(MATCH_POLL_PERIOD));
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
        self.thread_refs.borrow_endpoints(endpoints.iter().filter_map(OwnEndpoint::reader))
    }

    /// A snapshot of this participant's writers, with the guarantees of [`readers`](Self::readers).
    pub fn writers(&self) -> EndpointRefs<WriterCore> {
        let endpoints = self.endpoints.lock();
        self.thread_refs.borrow_endpoints(endpoints.iter().filter_map(OwnEndpoint::writer))
    }
}

impl Drop for ParticipantCore {
    fn drop(&mut self) {
        // Resting threads end now, and not only after their rest.
        self.wakeups.wake();
    }
}
