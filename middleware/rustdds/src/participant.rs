//! Joins a DDS domain through RustDDS, and creates readers and writers in it.
//!
//! RustDDS runs the protocol on threads of its own. The participant adds a filter to their sockets,
//! and one *receive thread*. That thread handles discovery, and moves samples to each reader's
//! [`Sink`] whenever no application thread is waiting or polling to do so itself.

use std::fmt::Display;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rustdds::dds::{CreateError, CreateResult};
use rustdds::{
    DomainParticipant, DomainParticipantBuilder, Publisher, QosPolicies, RTPSEntity, Subscriber,
    Timestamp, Topic, TopicKind,
};
use tidewire_qos::Durability;
use tidewire_transport::dds::{DdsError, DdsEvent, DdsOptions, Discovered, HEADER, Sink, Waiters};
use tidewire_transport::{EndpointSpec, Prefix};

use crate::cache::CacheSize;
use crate::discovery::to_guid;
use crate::farewell::Farewell;
use crate::guard::{ListeningSockets, SocketGuard};
use crate::health::RustDdsThreads;
use crate::inbox::ReaderDelivery;
use crate::payload::DecodeContext;
use crate::poll::ReceiveThread;
use crate::qos::{reader_policies, topic_policies, writer_policies};
use crate::reader::{DdsReader, RustDdsReader};
use crate::state::ParticipantState;
use crate::writer::{DdsWriter, RustDdsWriter};

/// RTPS derives UDP ports from the domain, and those of a higher one would exceed 65535.
const MAX_DOMAIN: u16 = 232;

/// A DDS participant on RustDDS with its receive thread; cheap to clone, gone with the last clone.
#[derive(Clone)]
pub struct DdsParticipant {
    rustdds: DomainParticipant,
    publisher: Publisher,
    subscriber: Subscriber,
    state: Arc<ParticipantState>,
    /// A token identifies a reader within the participant, even before it has a GUID.
    next_reader_token: Arc<AtomicUsize>,
    _receive_thread: Arc<ReceiveThread>,
    /// IMPORTANT: this is dropped last, since the other fields keep RustDDS running.
    _farewell: Arc<Farewell>,
}

impl DdsParticipant {
    /// Joins the domain and starts receiving.
    pub fn start(options: DdsOptions) -> Result<Self, DdsError> {
        check_supported(&options)?;
        #[cfg(all(target_os = "linux", target_env = "gnu"))]
        crate::overrides::ensure_linked();

        let JoinedDomain { threads, sockets, rustdds } = join_domain(&options)?;
        let is_loopback_only = !options.interfaces.is_empty()
            && options.interfaces.iter().all(|address| address.is_loopback());
        if is_loopback_only {
            sockets.ignore_foreign_multicast();
        }
        sockets.enlarge_receive_buffers();
        let prefix = to_guid(rustdds.guid()).prefix();
        let guard = SocketGuard::new(sockets, prefix);

        // Each endpoint brings all its policies, so it inherits none.
        let no_policies = QosPolicies::qos_none();
        let publisher =
            rustdds.create_publisher(&no_policies).map_err(|error| join_error(&options, error))?;
        let subscriber =
            rustdds.create_subscriber(&no_policies).map_err(|error| join_error(&options, error))?;

        let poll = mio::Poll::new()?;
        let (command_sender, commands) = crossbeam_channel::unbounded();
        let state = Arc::new(ParticipantState::new(poll.registry(), command_sender)?);
        let receive_thread = ReceiveThread::spawn(
            poll,
            commands,
            rustdds.status_listener(),
            state.clone(),
            threads.clone(),
            guard,
            &options.name,
        )?;

        Ok(Self {
            rustdds,
            publisher,
            subscriber,
            state,
            next_reader_token: Arc::default(),
            _receive_thread: Arc::new(receive_thread),
            _farewell: Arc::new(Farewell::new(prefix, &options, threads)),
        })
    }

    /// The 12 bytes every GUID of this participant begins with.
    pub fn prefix(&self) -> Prefix {
        to_guid(self.rustdds.guid()).prefix()
    }

    /// Calls `observer` on every discovery event from now on, on the receive thread.
    pub fn observe(&self, observer: impl Fn(&DdsEvent) + Send + Sync + 'static) {
        self.state.observers.write().push(Box::new(observer));
    }

    /// Lets waiting threads fetch samples themselves. Only the first call has an effect.
    pub fn set_waiters(&self, waiters: Weak<dyn Waiters>) {
        self.state.set_waiters(waiters);
    }

    /// Moves received samples to their sinks before a thread waits. Later arrivals notify the
    /// waiters.
    pub fn poll_before_wait(&self) {
        self.state.dequeue_each(|inbox| inbox.poll_before_wait(&self.state));
    }

    /// Moves received samples to their sinks after a thread was woken. Later arrivals may not
    /// notify: the next wait or poll finds them, or else the receive thread soon does.
    pub fn poll_after_wait(&self) {
        for inbox in self.state.queued() {
            inbox.poll_after_wait(&self.state);
        }
    }

    /// A snapshot of the discovery state.
    pub fn discovered(&self) -> Discovered {
        self.state.discovered.lock().clone()
    }

    /// Reads the discovery state without copying it. `read` runs under its lock, and so must be
    /// brief.
    pub fn with_discovered<R>(&self, read: impl FnOnce(&Discovered) -> R) -> R {
        read(&self.state.discovered.lock())
    }

    /// Fails if the backend has stopped receiving.
    pub fn check(&self) -> Result<(), DdsError> {
        match self.state.failure.get() {
            Some(reason) => Err(DdsError::Stopped(reason.to_string())),
            None => Ok(()),
        }
    }

    /// Creates a writer for `spec`.
    pub fn writer(&self, spec: &EndpointSpec) -> Result<DdsWriter, DdsError> {
        self.check()?;
        self.create_writer(spec).map_err(|error| endpoint_error("writer", spec, &error))
    }

    /// Creates a reader for `spec` that hands everything to `sink`.
    pub fn reader(&self, spec: &EndpointSpec, sink: Arc<dyn Sink>) -> Result<DdsReader, DdsError> {
        self.check()?;
        self.create_reader(spec, sink).map_err(|error| endpoint_error("reader", spec, &error))
    }

    fn create_writer(&self, spec: &EndpointSpec) -> CreateResult<DdsWriter> {
        let policies = writer_policies(&spec.qos, spec.keyed, max_payload_bytes(spec));
        let topic = create_topic(&self.rustdds, spec, &topic_policies(&spec.qos))?;
        let create = || RustDdsWriter::create(&self.publisher, &topic, spec.keyed, policies);
        let (writer, guid) = self.state.pacing.create(create)?;
        Ok(DdsWriter::new(writer, guid, spec, self.state.clone()))
    }

    fn create_reader(&self, spec: &EndpointSpec, sink: Arc<dyn Sink>) -> CreateResult<DdsReader> {
        let cache_size = CacheSize::new(max_payload_bytes(spec));
        let policies = reader_policies(&spec.qos, cache_size.capacity());
        let topic = create_topic(&self.rustdds, spec, &policies)?;

        // The reassembler must know the reader before RustDDS does, or it may free the reader's
        // first fragmented samples.
        let token = self.next_reader_token.fetch_add(1, Ordering::Relaxed);
        let is_reliable = spec.qos.reliability.is_reliable();
        let reassembled = self.state.reassembler.register_reader(token, &spec.topic, is_reliable);
        let context = Arc::new(DecodeContext { sink, reassembled });

        let created_at = Timestamp::now();
        let is_first_reader = self.state.note_first_reader(&spec.topic);
        let create = || RustDdsReader::create(&self.subscriber, &topic, spec.keyed, policies);
        let (mut reader, guid) = self.state.pacing.create(create)?;

        // All readers of a topic share RustDDS's cache, whose old samples a VOLATILE reader must
        // not get. Those that have just arrived are parked until the receive thread has checked
        // them.
        let mut parked = Vec::new();
        if spec.qos.durability == Durability::Volatile && !is_first_reader {
            context.enter(|| reader.take_since(&mut parked, &spec.topic, created_at));
        }

        let delivery = ReaderDelivery {
            reader,
            context,
            own_prefix: guid.prefix(),
            topic: spec.topic.clone(),
            type_name: spec.type_name.clone(),
            cache_size,
            grow_cache: self.cache_grower(spec),
            foreign_samples: Arc::default(),
            type_checks: Default::default(),
            parked,
        };
        Ok(DdsReader::start(guid, token, delivery, &self.state))
    }

    /// Returns a function that enlarges the receive cache of a topic, by creating the topic again
    /// with a higher limit.
    fn cache_grower(&self, spec: &EndpointSpec) -> Box<dyn Fn(i32) + Send> {
        let rustdds = self.rustdds.clone();
        let spec = spec.clone();
        Box::new(move |capacity| {
            // A cache that stays small costs samples in a burst, no more.
            let _ = create_topic(&rustdds, &spec, &reader_policies(&spec.qos, capacity));
        })
    }
}

fn check_supported(options: &DdsOptions) -> Result<(), DdsError> {
    if options.domain > MAX_DOMAIN {
        return Err(DdsError::Domain(options.domain));
    }
    if !options.peers.is_empty() {
        return Err(DdsError::Unsupported {
            backend: "RustDDS",
            what: format!("unicast discovery peers ({})", options.peers[0]),
            remedy: "use multicast, the Cyclone backend (`--dds cyclone`), or carry the topics with the bridge",
        });
    }
    if options.security.is_some() {
        return Err(DdsError::Unsupported {
            backend: "RustDDS",
            what: "DDS Security".to_owned(),
            remedy: "use the Cyclone backend (`--dds cyclone`, in builds with `--features cyclone`)",
        });
    }
    Ok(())
}

/// A participant of RustDDS, with the threads and sockets that it does not expose.
struct JoinedDomain {
    threads: RustDdsThreads,
    sockets: ListeningSockets,
    rustdds: DomainParticipant,
}

fn join_domain(options: &DdsOptions) -> Result<JoinedDomain, DdsError> {
    let mut builder = DomainParticipantBuilder::new(options.domain);
    if !options.interfaces.is_empty() {
        builder = builder.with_only_networks(options.interfaces.iter().copied());
    }

    // Threads and sockets are found as those that are new, so participants start one at a time.
    static STARTING: Mutex<()> = Mutex::new(());
    let starting = STARTING.lock();
    let build = || RustDdsThreads::spawned_by(|| builder.build());
    let ((built, threads), sockets) = ListeningSockets::opened_by(options.domain, build);
    drop(starting);

    let rustdds = built.map_err(|error| join_error(options, error))?;

    // RustDDS starts even if it cannot bind the port of multicast discovery.
    let discovery_port = tidewire_transport::rtps::first_port(options.domain);
    if sockets.lack_port(discovery_port) {
        tracing::warn!(
            "cannot listen on UDP port {discovery_port}, so participants of domain {} may not be \
             found: stop the program that `ss -ulpn` shows there, or choose another domain",
            options.domain
        );
    }
    Ok(JoinedDomain { threads, sockets, rustdds })
}

/// RustDDS keeps one receive cache per topic name, sized by the largest limits it was ever given.
fn create_topic(
    rustdds: &DomainParticipant,
    spec: &EndpointSpec,
    policies: &QosPolicies,
) -> CreateResult<Topic> {
    let kind = if spec.keyed { TopicKind::WithKey } else { TopicKind::NoKey };
    rustdds.create_topic(spec.topic.clone(), spec.type_name.clone(), policies, kind)
}

/// The size of the largest payload with its encapsulation header, if that is known.
fn max_payload_bytes(spec: &EndpointSpec) -> Option<usize> {
    spec.plain_size.map(|size| size + HEADER).or(spec.max_payload)
}

fn join_error(options: &DdsOptions, reason: impl Display) -> DdsError {
    DdsError::Join {
        domain: options.domain,
        port: tidewire_transport::rtps::first_port(options.domain),
        reason: reason.to_string(),
    }
}

fn endpoint_error(role: &'static str, spec: &EndpointSpec, error: &CreateError) -> DdsError {
    DdsError::Endpoint { role, topic: spec.topic.clone(), reason: error.to_string() }
}
