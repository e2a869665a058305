//! The domain participant: creates readers and writers, waits for samples, and reports discovery.
//!
//! ```
//! use tidewire_bus::{Participant, Transports};
//!
//! let bus = Participant::builder()
//!     .domain(tidewire_bus::testing::free_domain())
//!     .name("plant/pump1")
//!     .transports(Transports { dds: true, shm: false })
//!     .build()?;
//! assert_eq!(bus.name(), "plant/pump1");
//! assert!(bus.topics().is_empty());
//! # Ok::<(), tidewire_bus::BusError>(())
//! ```

mod builder;
mod core;
mod discovery;
mod discovery_timer;
mod dispose;
mod events;
mod heartbeat;
mod interfaces;
mod network_watch;
mod points;
mod refusals;
mod rejoin;
mod thread_refs;
mod threads;
mod types;
mod wake;

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use crossbeam_channel::Receiver;
use tidewire_filter::Filter;
use tidewire_idl::{Guid, TypeHandle, TypeSupport};
use tidewire_qos::Qos;
use tidewire_shm::Segment;
use tidewire_transport::{EndpointSpec, Prefix, Waiting};

pub use builder::{Builder, Transports};
pub(crate) use core::{OwnEndpoint, OwnWriter, ParticipantCore};
pub use discovery::{EndpointInfo, Event, ParticipantInfo, TopicInfo};
pub use discovery_timer::DiscoveryTimer;
pub(crate) use points::LastPoint;
pub(crate) use thread_refs::{ParticipantRef, ThreadRefs};
pub use wake::Waker;

use crate::error::BusError;
use crate::reader::{CachedReader, RawCachedReader, RawReader, Reader, ReaderKind};
use crate::waitset::{GuardCondition, WaitSet};
use crate::writer::{RawWriter, Writer};

/// A topic whose type need not be known: its samples are moved as bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawTopic {
    /// Topic name.
    pub name: String,
    /// DDS type name, for example `tidewire::sensor::Vibration`.
    pub type_name: String,
    /// Whether the type has key members. Keyed and unkeyed endpoints never match in RTPS, so a
    /// reader with the wrong value receives nothing. [`Participant::topics`] reports the right one.
    pub keyed: bool,
}

impl RawTopic {
    /// Describes a topic.
    pub fn new(name: impl Into<String>, type_name: impl Into<String>, keyed: bool) -> Self {
        Self { name: name.into(), type_name: type_name.into(), keyed }
    }
}

/// A DDS domain participant. It is cheap to clone, and leaves the domain when the last clone and
/// the last endpoint are dropped.
#[derive(Clone)]
pub struct Participant {
    // This field is dropped before `_shutdown`, which waits for the remaining references.
    pub(crate) core: Arc<ParticipantCore>,
    _shutdown: ShutdownGuard,
    /// The kind of the raw readers without a cache that this handle creates.
    raw_reader_kind: ReaderKind,
}

/// Dropping this waits until no background thread holds the participant.
#[derive(Clone)]
struct ShutdownGuard {
    core: Weak<ParticipantCore>,
    thread_refs: Arc<ThreadRefs>,
}

impl Drop for ShutdownGuard {
    fn drop(&mut self) {
        if !self.thread_refs.wait_for_release(&self.core) {
            tracing::warn!(
                "a thread still holds the participant: if the program exits now, its files are left behind"
            );
        }
    }
}

impl Participant {
    pub(crate) fn new(core: Arc<ParticipantCore>) -> Self {
        let shutdown =
            ShutdownGuard { core: Arc::downgrade(&core), thread_refs: core.thread_refs.clone() };
        Self { core, _shutdown: shutdown, raw_reader_kind: ReaderKind::Plain }
    }

    /// Starts to configure a participant. The defaults are the domain in `TIDEWIRE_DOMAIN` or else
    /// 0, both transports, and multicast discovery on all interfaces.
    pub fn builder() -> Builder {
        Builder::default()
    }

    /// A writer of `T`.
    pub fn writer<T: TypeSupport>(&self, topic: &str, qos: &Qos) -> Result<Writer<T>, BusError> {
        Writer::new(&self.core, topic, qos)
    }

    /// A reader of `T`.
    pub fn reader<T: TypeSupport>(&self, topic: &str, qos: &Qos) -> Result<Reader<T>, BusError> {
        Reader::new(&self.core, topic, qos, None, ReaderKind::Plain)
    }

    /// A reader of the samples of `T` that pass a filter: a content-filtered topic (DDS 1.4,
    /// 2.2.2.3.3). [`tidewire_filter`] documents the grammar. `parameters` are the values of `%0`,
    /// `%1`…, which [`Reader::set_expression_parameters`] changes.
    ///
    /// # Errors
    /// [`BusError::Filter`] for an invalid expression or parameter.
    pub fn reader_filtered<T: TypeSupport>(
        &self,
        topic: &str,
        qos: &Qos,
        expression: &str,
        parameters: &[&str],
    ) -> Result<Reader<T>, BusError> {
        let filter = Filter::new(&T::descriptor(), expression, parameters)?;
        Reader::new(&self.core, topic, qos, Some(filter), ReaderKind::Plain)
    }

    /// A writer of serialised payloads.
    pub fn raw_writer(&self, topic: &RawTopic, qos: &Qos) -> Result<RawWriter, BusError> {
        RawWriter::new(&self.core, topic, None, qos)
    }

    /// Like [`raw_writer`](Self::raw_writer), for a known type, which is announced so that readers
    /// need no IDL: see [`writer_type`](Self::writer_type).
    pub fn raw_writer_of(
        &self,
        topic: &RawTopic,
        ty: &TypeHandle,
        qos: &Qos,
    ) -> Result<RawWriter, BusError> {
        RawWriter::new(&self.core, topic, Some(ty), qos)
    }

    /// A reader of serialised payloads. It cannot distinguish instances: samples from DDS have a
    /// zero key hash. See [`raw_reader_of`](Self::raw_reader_of).
    pub fn raw_reader(&self, topic: &RawTopic, qos: &Qos) -> Result<RawReader, BusError> {
        RawReader::new(&self.core, topic, None, qos, None, self.raw_reader_kind)
    }

    /// A reader of serialised payloads that knows the type, so that every sample has its key hash.
    pub fn raw_reader_of(
        &self,
        topic: &RawTopic,
        ty: &TypeHandle,
        qos: &Qos,
    ) -> Result<RawReader, BusError> {
        RawReader::new(&self.core, topic, Some(ty), qos, None, self.raw_reader_kind)
    }

    /// Like [`raw_reader_of`](Self::raw_reader_of), with a content filter. See
    /// [`reader_filtered`](Self::reader_filtered).
    ///
    /// # Errors
    /// [`BusError::Filter`] for an invalid expression or parameter.
    pub fn raw_reader_filtered(
        &self,
        topic: &RawTopic,
        ty: &TypeHandle,
        qos: &Qos,
        expression: &str,
        parameters: &[&str],
    ) -> Result<RawReader, BusError> {
        let filter = Filter::new(ty, expression, parameters)?;
        RawReader::new(&self.core, topic, Some(ty), qos, Some(filter), self.raw_reader_kind)
    }

    /// A reader of `T` with a DDS reader cache: read or take by state and by instance. Only this
    /// kind of reader supports READER_DATA_LIFECYCLE.
    pub fn cached_reader<T: TypeSupport>(
        &self,
        topic: &str,
        qos: &Qos,
    ) -> Result<CachedReader<T>, BusError> {
        Reader::new(&self.core, topic, qos, None, ReaderKind::Cached)?.cached()
    }

    /// Like [`cached_reader`](Self::cached_reader), for serialised payloads. `ty` provides the key.
    ///
    /// # Errors
    /// [`BusError::UnknownKey`] if the topic has a key and `ty` does not provide it.
    pub fn raw_cached_reader(
        &self,
        topic: &RawTopic,
        ty: Option<&TypeHandle>,
        qos: &Qos,
    ) -> Result<RawCachedReader, BusError> {
        RawReader::new(&self.core, topic, ty, qos, None, ReaderKind::Cached)?.cached()
    }

    /// A wait set for conditions of this participant's entities.
    pub fn wait_set(&self) -> WaitSet {
        WaitSet::new(&self.core)
    }

    /// A condition that the application triggers.
    pub fn guard_condition(&self) -> GuardCondition {
        GuardCondition::new(&self.core)
    }

    /// Waits until `topic` is discovered and returns its description, for a reader that knows only
    /// the name.
    ///
    /// # Errors
    /// [`BusError::NobodyThere`] after `timeout`.
    pub fn find_topic(&self, topic: &str, timeout: Duration) -> Result<RawTopic, BusError> {
        let deadline = tidewire_transport::deadline_after(timeout);
        loop {
            let epoch = self.epoch();
            if let Some(found) = self.topics().into_iter().find(|info| info.name == topic) {
                return Ok(RawTopic::new(found.name, found.type_name, found.keyed));
            }
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                return Err(self.core.not_found_error("writer or reader", topic, timeout));
            }
            self.wait_since(epoch, remaining);
        }
    }

    /// The shared memory that writers of `topic` have on this host, by participant; none without
    /// shared memory.
    ///
    /// # Errors
    /// [`BusError::Shm`] if the topic's services cannot be opened.
    pub fn segments(&self, topic: &RawTopic) -> Result<Vec<Segment>, BusError> {
        let Some(shm) = &self.core.shm else { return Ok(Vec::new()) };
        let spec = EndpointSpec::new(&topic.name, &topic.type_name, topic.keyed);
        Ok(shm.segments(&spec)?)
    }

    /// Asserts all MANUAL_BY_PARTICIPANT writers of this participant (DDS 1.4, 2.2.3.11). A write
    /// by any of them does the same.
    pub fn assert_liveliness(&self) {
        let now = tidewire_shm::monotonic_ns();
        self.core.assert_liveliness(now);
        self.core.assert_over_dds(now);
    }

    /// Whether types are read from DDS discovery, which depends on the backend. Those of Tidewire's
    /// writers on this host are known either way.
    pub fn reads_types(&self) -> bool {
        self.core.dds.as_ref().is_some_and(crate::backend::DdsParticipant::reads_types)
    }

    /// Whether its endpoints can have USER_DATA, TOPIC_DATA and GROUP_DATA. On RustDDS they cannot.
    pub fn announces_data(&self) -> bool {
        self.core.dds.is_none() || self.reads_types()
    }

    /// Every topic that has a writer or reader in the domain, including this participant's, sorted
    /// by name.
    pub fn topics(&self) -> Vec<TopicInfo> {
        self.core.topics()
    }

    /// A counter that changes whenever a participant, reader or writer appears or disappears. While
    /// it stays the same, so does [`topics`](Self::topics).
    pub fn changes(&self) -> u64 {
        self.core.changes()
    }

    /// Whether the endpoint's participant is alive, as far as this host knows. The death of a local
    /// participant is detected before its lease expires.
    pub fn is_there(&self, endpoint: &Guid) -> bool {
        self.core.is_alive(&endpoint.prefix())
    }

    /// The GUID prefixes of the domain's [`DurabilityService`](crate::DurabilityService)s.
    pub fn durability_services(&self) -> Vec<Prefix> {
        self.core.services.alive(&self.core).into_iter().collect()
    }

    /// All participants in the domain, including this one.
    pub fn participants(&self) -> Vec<ParticipantInfo> {
        discovery::participants(&self.core)
    }

    /// Subscribes to discovery events from now on.
    pub fn events(&self) -> Receiver<Event> {
        self.core.subscribe()
    }

    /// Blocks until a reader of this participant may have samples. Returns false on timeout. Use
    /// one loop per thread: take from all readers until they are empty, then wait. A sample that
    /// arrives between the two steps ends the wait at once.
    pub fn wait(&self, timeout: Duration) -> bool {
        self.core.wakeups.wait_since_last_call(|seen| self.wait_since(seen, timeout))
    }

    /// A wrapping count of arrivals and discoveries. Read it before taking samples, and pass it to
    /// [`wait_since`](Self::wait_since), so that nothing in between is missed.
    pub fn epoch(&self) -> u32 {
        self.core.wakeups.epoch()
    }

    /// Blocks until [`epoch`](Self::epoch) differs from `epoch`, using the process's [wait
    /// strategy](Waiting::choose). Returns false on timeout.
    pub fn wait_since(&self, epoch: u32, timeout: Duration) -> bool {
        match Waiting::chosen() {
            Waiting::Look | Waiting::Sleep => self.core.wait_since(epoch, timeout),
            Waiting::Gather { ms } => {
                let pause = timeout.min(Duration::from_millis(ms.into()));
                std::thread::sleep(pause);
                self.core.wait_since(epoch, timeout - pause)
            }
            Waiting::Spin => {
                let begun = Instant::now();
                while self.epoch() == epoch && begun.elapsed() < timeout {
                    std::hint::spin_loop();
                }
                self.epoch() != epoch
            }
        }
    }

    /// Like [`wait_since`](Self::wait_since), for a thread that is in no hurry. It never spins, and
    /// on a busy bus it wakes only 50 times a second.
    #[doc(hidden)]
    pub fn doze(&self, epoch: u32, timeout: Duration) {
        const MIN_DOZE: Duration = Duration::from_millis(20);
        std::thread::sleep(MIN_DOZE.min(timeout));
        self.core.wakeups.sleep_since(epoch, timeout.saturating_sub(MIN_DOZE));
    }

    /// The participant's name. It is the collection point of its samples, unless their type names
    /// another.
    pub fn name(&self) -> &str {
        &self.core.name
    }

    /// The domain id.
    pub fn domain(&self) -> u16 {
        self.core.domain
    }

    /// The 12-byte prefix of this participant's GUIDs.
    pub fn guid_prefix(&self) -> Prefix {
        self.core.prefix
    }

    /// Saves the work of passing samples from this participant's writers to its own readers in
    /// shared memory. They may still get them if there is no shared memory. Call it before there
    /// are any endpoints.
    #[doc(hidden)]
    pub fn ignore_own_writers(&self) {
        if let Some(shm) = &self.core.shm {
            shm.ignore_own_writers();
        }
    }

    /// A handle for making the raw readers of a topic that has these writers.
    ///
    /// A reader's side in shared memory takes 0.6 MB, and time in each take. So if none of the
    /// writers uses shared memory, the readers leave it out until [`RawReader::prepare_for`] is told of
    /// one that does.
    #[doc(hidden)]
    pub fn for_readers_of(&self, writers: &[EndpointInfo]) -> Self {
        let has_local_writer = writers.iter().any(|writer| writer.local);
        let raw_reader_kind =
            if has_local_writer { ReaderKind::Plain } else { ReaderKind::PlainOnDds };
        Self { raw_reader_kind, ..self.clone() }
    }

    #[doc(hidden)]
    pub fn waker(&self) -> Waker {
        Waker(self.core.wakeups.clone())
    }

    /// Announces to the domain that another participant was killed. Otherwise its RELIABLE readers
    /// block writers on other hosts until its lease expires. A participant that is in fact alive is
    /// rediscovered.
    pub fn declare_dead(&self, other: &Prefix) {
        dispose::send(self.core.domain, &self.core.interfaces, other);
        if let Err(error) = dispose::send_to_local_ports(self.core.domain, other) {
            tracing::debug!(%error, "cannot announce a killed participant on this host");
        }
    }

    /// The active transports. If shared memory failed to start, DDS carries everything.
    pub fn transports(&self) -> Transports {
        Transports { dds: self.core.dds.is_some(), shm: self.core.shm.is_some() }
    }

    /// Checks that the transports are still running.
    ///
    /// # Errors
    /// [`BusError::Dds`] if the DDS backend has died.
    pub fn check(&self) -> Result<(), BusError> {
        self.core.check().map_err(BusError::from)
    }
}

impl std::fmt::Debug for Participant {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Participant")
            .field("name", &self.name())
            .field("domain", &self.domain())
            .field("transports", &self.transports())
            .finish_non_exhaustive()
    }
}
