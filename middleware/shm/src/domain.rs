//! One participant's membership in a domain's shared memory.
//!
//! [`ShmDomain`] creates readers and writers, lists the other participants of this host, and lets
//! threads wait for samples. *Local* means on this host. Each participant publishes its endpoints
//! in a *presence file*, and runs a *janitor* thread that cleans up after killed processes.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering;
use std::time::Duration;

use iceoryx2::config::Config;
use tidewire_idl::{Guid, TypeDescriptor, TypeHandle};
use tidewire_qos::{Mismatch, Qos};
use tidewire_transport::{EndpointSpec, Prefix};

use crate::alarm::JanitorWaker;
use crate::backing::check_space;
use crate::control::{Control, LeaveGuard};
use crate::deaths::Deaths;
use crate::doorbell::Doorbell;
use crate::error::ShmError;
use crate::janitor::{self, Janitor, JanitorChores};
use crate::linger::LingeringPublishers;
use crate::liveliness::WriterStrengths;
use crate::matching::{default_to_both_representations, readers_on, writers_on};
use crate::options::ShmOptions;
use crate::presence::{EndpointDescription, EndpointKind, OwnPresence, Peers};
use crate::reader::ShmReader;
use crate::service::{self, IpcNode};
use crate::subscribers::Subscribers;
use crate::writer::ShmWriter;

/// A participant on this host's shared memory. Cheap to clone; the participant leaves when the last
/// clone, writer, reader and sample of it is gone.
///
/// ```
/// use tidewire_shm::{ShmDomain, ShmOptions};
///
/// # let root = tempfile::tempdir().unwrap();
/// # let options = ShmOptions { root: Some(root.path().join("shm")), ..ShmOptions::default() };
/// let pump = ShmDomain::join(7, [1; 12], "plant/pump1", &options)?;
/// let arm = ShmDomain::join(7, [2; 12], "plant/arm", &options)?;
/// assert!(pump.is_local(&[2; 12]));
/// assert_eq!(pump.name_of(&[2; 12]).as_deref(), Some("plant/arm"));
/// assert!(!pump.is_local(&[3; 12]));
/// # drop((pump, arm));
/// # assert!(!root.path().join("shm").exists());
/// # Ok::<(), tidewire_shm::ShmError>(())
/// ```
#[derive(Clone)]
pub struct ShmDomain {
    context: Arc<DomainContext>,
}

/// The state that a domain's endpoints and samples keep alive. Fields drop in this order: the ports
/// are already gone, then iceoryx2's node closes, the presence file disappears, and the domain is
/// left.
pub(crate) struct DomainContext {
    janitor: Janitor,
    /// The retired publishers whose samples are not all taken yet.
    pub(crate) lingering: LingeringPublishers,
    /// The readers' ports, which the janitor connects to new writers.
    pub(crate) subscribers: Subscribers,
    deaths: Deaths,
    pub(crate) node: IpcNode,
    pub(crate) presence: OwnPresence,
    /// The presence files of all local participants, including this one.
    pub(crate) peers: Arc<Peers>,
    pub(crate) control: Arc<Control>,
    pub(crate) options: ShmOptions,
    /// Whether this participant's readers drop the samples of its own writers.
    pub(crate) ignores_own_writers: AtomicBool,
    _leave: LeaveGuard,
}

/// A participant on this host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalParticipant {
    /// The GUID prefix that identifies the participant.
    pub prefix: Prefix,
    /// The id of the participant's process.
    pub pid: u32,
    /// The participant's name, for example `plant/pump1`.
    pub name: Arc<str>,
}

/// A reader or writer of a participant on this host.
#[derive(Clone, Debug, PartialEq)]
pub struct LocalEndpoint {
    /// The GUID that the endpoint also has in DDS.
    pub guid: Guid,
    /// Whether it is a writer.
    pub writer: bool,
    /// Topic name.
    pub topic: String,
    /// Type name.
    pub type_name: String,
    /// The policies that affect matching, its lifespan, and its user, topic and group data. All
    /// others have their defaults.
    pub qos: Qos,
}

impl ShmDomain {
    /// Joins `domain` as the participant `prefix`, named `name` (at most 256 bytes). Call this
    /// before the participant has a DDS endpoint, so that no reader treats it as remote.
    ///
    /// # Errors
    /// [`ShmError::Permission`] if the directory belongs to another user,
    /// [`ShmError::AlreadyJoined`] if the prefix is in use, [`ShmError::Version`] if another
    /// version of Tidewire is in the domain, [`ShmError::NoMemory`] if `/dev/shm` is full.
    pub fn join(
        domain: u16,
        prefix: Prefix,
        name: &str,
        options: &ShmOptions,
    ) -> Result<Self, ShmError> {
        check_space(name, 0)?;
        let control = Arc::new(Control::join(&options.root(), domain)?);
        let presence = OwnPresence::create(control.dir(), prefix, name)?;
        let config: Config = service::config(&control)?;
        let peers = Arc::new(Peers::new(control.dir(), control.clone(), &presence));

        // What killed participants have left is removed before our own node is created.
        let deaths = Deaths::default();
        deaths.report(control.take_dead());
        if let Some(dead) = peers.reap() {
            janitor::clean_nodes(&config);
            deaths.report(dead);
        }

        let node = service::node(&config, control.dir(), name)?;
        let generation = control.announce_change();

        let lingering = LingeringPublishers::default();
        let subscribers = Subscribers::default();
        let chores = JanitorChores {
            control: control.clone(),
            peers: peers.clone(),
            lingering: lingering.clone(),
            subscribers: subscribers.clone(),
            deaths: deaths.clone(),
            doorbell: Doorbell(presence.peer().clone()),
            config,
            announced_generation: generation,
            last_round_found_dead: false,
        };
        let janitor = Janitor::start(chores, options.janitor_period)?;

        let options = options.clone();
        let _leave = LeaveGuard(control.clone());
        let context = DomainContext {
            janitor,
            lingering,
            subscribers,
            deaths,
            node,
            presence,
            peers,
            control,
            options,
            ignores_own_writers: AtomicBool::new(false),
            _leave,
        };
        Ok(Self { context: Arc::new(context) })
    }

    /// Whether the participant is on this host, or was before it left, so that its samples use
    /// shared memory. True for this participant.
    pub fn is_local(&self, prefix: &Prefix) -> bool {
        self.context.peers.is_known(prefix)
    }

    /// Name of a participant that is, or was, on this host.
    pub fn name_of(&self, prefix: &Prefix) -> Option<Arc<str>> {
        self.context.peers.name_of(prefix)
    }

    /// The participants on this host, including this one, ordered by prefix.
    pub fn locals(&self) -> Vec<LocalParticipant> {
        let mut locals = Vec::new();
        for peer in self.context.peers.present() {
            locals.push(LocalParticipant {
                prefix: peer.prefix(),
                pid: peer.pid(),
                name: peer.name().clone(),
            });
        }
        locals.sort_by_key(|participant| participant.prefix);
        locals
    }

    /// The readers and writers of every participant on this host, including this one.
    pub fn endpoints(&self) -> Vec<LocalEndpoint> {
        let mut endpoints = Vec::new();
        for peer in self.context.peers.present() {
            for EndpointDescription { kind, names, endpoint_qos } in peer.endpoints() {
                endpoints.push(LocalEndpoint {
                    guid: endpoint_qos.guid(peer.prefix()),
                    writer: kind == EndpointKind::Writer,
                    topic: names.topic,
                    type_name: names.type_name,
                    qos: endpoint_qos.qos,
                });
            }
        }
        endpoints
    }

    /// Tells the participants of this host the type of this one's writers of `topic`. Call it
    /// before such a writer appears in any discovery, so that a reader that sees the writer finds
    /// its type.
    ///
    /// # Errors
    /// [`ShmError::NoMemory`] if `/dev/shm` is full.
    pub fn announce_type(&self, topic: &str, ty: &TypeHandle) -> Result<(), ShmError> {
        self.context.presence.announce_type(topic, ty)
    }

    /// The type of that name which a participant of this host has [announced](Self::announce_type)
    /// for `topic`.
    pub fn announced_type(
        &self,
        prefix: &Prefix,
        topic: &str,
        type_name: &str,
    ) -> Option<TypeDescriptor> {
        let present = self.context.peers.present();
        let peer = present.iter().find(|peer| peer.prefix() == *prefix)?;
        peer.announced_type(topic, type_name)
    }

    /// Asserts AUTOMATIC liveliness (DDS 1.4, 2.2.3.11). `now` is from
    /// [`monotonic_ns`](crate::monotonic_ns).
    pub fn beat(&self, now: u64) {
        self.context.presence.peer().assertions().automatic.store(now, Ordering::Relaxed);
    }

    /// Asserts MANUAL_BY_PARTICIPANT liveliness. `now` is from
    /// [`monotonic_ns`](crate::monotonic_ns).
    pub fn assert_alive(&self, now: u64) {
        self.context.presence.peer().assertions().manual.store(now, Ordering::Relaxed);
    }

    /// Calls `observer` on the janitor thread for each killed participant whose files this one
    /// removes. Other hosts do not know of that death.
    pub fn observe_deaths(&self, observer: impl Fn(&Prefix) + Send + 'static) {
        self.context.deaths.observe(Box::new(observer));
    }

    /// Creates the shared-memory side of a writer. `guid` is the writer's DDS GUID.
    ///
    /// # Errors
    /// [`ShmError::Limit`] if the participant has too many endpoints.
    pub fn writer(&self, spec: &EndpointSpec, guid: Guid) -> Result<ShmWriter, ShmError> {
        ShmWriter::new(self.context.clone(), spec, guid)
    }

    /// Creates the shared-memory side of a reader, which receives the samples sent from now on.
    ///
    /// # Errors
    /// [`ShmError::Incompatible`], [`ShmError::Limit`], [`ShmError::Permission`] or
    /// [`ShmError::Backend`] if the topic's service cannot be opened.
    pub fn reader(&self, spec: &EndpointSpec, guid: Guid) -> Result<ShmReader, ShmError> {
        ShmReader::new(self.context.clone(), spec, guid)
    }

    /// The ownership strengths of the local writers on the topic of the reader `spec`.
    pub fn strengths(&self, spec: &EndpointSpec) -> WriterStrengths {
        WriterStrengths::new(self.context.peers.clone(), service::topic_hash(spec))
    }

    /// Changes whenever a participant or endpoint of the domain comes or goes on this host.
    pub fn generation(&self) -> u64 {
        self.context.control.generation()
    }

    /// The local writers on the topic of the reader `spec`, each with its incompatible policies:
    /// none if it matches.
    pub fn writers_of(&self, spec: &EndpointSpec) -> Vec<(Guid, Vec<Mismatch>)> {
        let mut requested = spec.qos.clone();
        default_to_both_representations(&mut requested);
        writers_on(&self.context.peers, service::topic_hash(spec))
            .map(|writer| (writer.guid(), tidewire_qos::check(writer.qos(), &requested)))
            .collect()
    }

    /// Like [`writers_of`](Self::writers_of), for the local readers on the topic of the writer
    /// `spec`.
    pub fn readers_of(&self, spec: &EndpointSpec) -> Vec<(Guid, Vec<Mismatch>)> {
        readers_on(&self.context.peers, service::topic_hash(spec))
            .map(|reader| (reader.guid(), tidewire_qos::check(&spec.qos, reader.qos())))
            .collect()
    }

    pub(crate) fn node(&self) -> &IpcNode {
        &self.context.node
    }

    pub(crate) fn iceoryx_prefix(&self) -> &str {
        self.context.control.iceoryx_prefix()
    }

    /// Counts this participant's wake-ups, and wraps. To miss no sample: read it, take from all
    /// readers, then [`wait`](Self::wait) for it to change.
    pub fn epoch(&self) -> u32 {
        self.context.presence.wake_words().epoch()
    }

    /// Waits until the epoch differs from `seen_epoch`, because a sample arrived for any reader,
    /// the [generation](Self::generation) has changed, or [`wake_self`](Self::wake_self) was called.
    /// Returns false on timeout.
    pub fn wait(&self, seen_epoch: u32, timeout: Duration) -> bool {
        self.context.presence.wake_words().wait(seen_epoch, timeout)
    }

    #[doc(hidden)]
    pub fn doorbell(&self) -> Doorbell {
        Doorbell(self.context.presence.peer().clone())
    }

    /// Keeps the samples of this participant's writers from its own readers. Call it before there
    /// are any.
    pub fn ignore_own_writers(&self) {
        self.context.ignores_own_writers.store(true, Ordering::Relaxed);
    }

    /// Wakes the threads that wait on this participant. Other transports call it when they have
    /// samples.
    pub fn wake_self(&self) {
        self.context.presence.wake_words().wake_own();
    }
}

impl std::fmt::Debug for ShmDomain {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ShmDomain")
            .field("dir", &self.context.control.dir())
            .field("name", self.context.presence.peer().name())
            .finish_non_exhaustive()
    }
}

impl DomainContext {
    /// Whether `participant` is this one, and its readers ignore its writers.
    pub(crate) fn is_ignored(&self, participant: Prefix) -> bool {
        self.ignores_own_writers.load(Ordering::Relaxed)
            && participant == self.presence.peer().prefix()
    }

    pub(crate) fn janitor_waker(&self) -> JanitorWaker {
        self.janitor.janitor_waker()
    }
}

impl Drop for DomainContext {
    fn drop(&mut self) {
        self.lingering.finish(self.options.linger);
        // This precedes the drop of the fields, so that peers unregister us while our file is still
        // mapped.
        self.presence.unlink();
        self.control.announce_change();
    }
}
