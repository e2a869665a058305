//! One participant: its sockets, its receive thread, its endpoints.

use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rustdds::{
    DomainParticipant, DomainParticipantBuilder, Publisher, QosPolicies, RTPSEntity, Subscriber,
    Timestamp, Topic, TopicKind,
};
use tidewire_qos::Durability;
use tidewire_transport::dds::{DdsError, DdsEvent, DdsOptions, Discovered, Sink, Waiters};
use tidewire_transport::{Counter, EndpointSpec, Prefix};

use crate::cache::CacheSize;
use crate::discovery::guid;
use crate::guard::{Guard, Sockets};
use crate::health::Threads;
use crate::inbox::{Entry, Inbox};
use crate::inner::Inner;
use crate::keyed::KeyedReader;
use crate::payload::Context;
use crate::poll::{Command, ReceiveThread};
use crate::qos::{reader_policies, topic_policies, writer_policies};
use crate::reader::{self, DdsReader};
use crate::writer::{self, DdsWriter, Handshake};

/// A DDS participant on RustDDS with its receive thread; cheap to clone, gone with the last clone.
#[derive(Clone)]
pub struct DdsParticipant {
    rust: DomainParticipant,
    publisher: Publisher,
    subscriber: Subscriber,
    inner: Arc<Inner>,
    tokens: Arc<AtomicUsize>,
    _thread: Arc<ReceiveThread>,
}

impl DdsParticipant {
    /// Joins the domain and starts receiving.
    pub fn start(options: DdsOptions) -> Result<Self, DdsError> {
        if options.domain > 232 {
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
        #[cfg(all(target_os = "linux", target_env = "gnu"))]
        crate::overrides::keep();
        let mut builder = DomainParticipantBuilder::new(options.domain);
        if !options.interfaces.is_empty() {
            builder = builder.with_only_networks(options.interfaces.iter().copied());
        }
        let fail = |reason: String| DdsError::Join {
            domain: options.domain,
            port: tidewire_transport::rtps::first_port(options.domain),
            reason,
        };
        // One at a time, so that each knows its own threads and sockets.
        static STARTING: Mutex<()> = Mutex::new(());
        let starting = STARTING.lock();
        let ((rust, threads), sockets) =
            Sockets::of(options.domain, || Threads::of(|| builder.build()));
        drop(starting);
        let rust = rust.map_err(|error| fail(error.to_string()))?;
        if !options.interfaces.is_empty() && options.interfaces.iter().all(|it| it.is_loopback()) {
            sockets.ignore_foreign_multicast();
        }
        sockets.widen();
        let guard = Guard::new(sockets, guid(rust.guid()).prefix());
        let none = QosPolicies::qos_none();
        let publisher = rust.create_publisher(&none).map_err(|error| fail(error.to_string()))?;
        let subscriber = rust.create_subscriber(&none).map_err(|error| fail(error.to_string()))?;

        let poll = mio::Poll::new()?;
        let (commands, receiver) = crossbeam_channel::unbounded();
        let inner = Arc::new(Inner::new(poll.registry(), commands)?);
        let thread = ReceiveThread::spawn(
            poll,
            receiver,
            rust.status_listener(),
            inner.clone(),
            threads,
            guard,
            &options.name,
        )?;
        Ok(Self {
            rust,
            publisher,
            subscriber,
            inner,
            tokens: Arc::new(AtomicUsize::default()),
            _thread: Arc::new(thread),
        })
    }

    /// The 12 bytes every GUID of this participant begins with.
    pub fn prefix(&self) -> Prefix {
        guid(self.rust.guid()).prefix()
    }

    /// Calls `observer` on every discovery event from now on, on the receive thread.
    pub fn observe(&self, observer: impl Fn(&DdsEvent) + Send + Sync + 'static) {
        self.inner.observers.write().push(Box::new(observer));
    }

    /// Lets waiting threads fetch samples themselves. Only the first call has an effect.
    pub fn set_waiters(&self, waiters: Weak<dyn Waiters>) {
        self.inner.set_waiters(waiters);
    }

    /// Moves received samples to their sinks before a thread waits. Later arrivals notify the waiters.
    pub fn poll_before_wait(&self) {
        self.inner.dequeue_each(|inbox| inbox.poll_before_wait(&self.inner, self.prefix()));
    }

    /// Moves received samples to their sinks after a thread was woken. Later arrivals may not
    /// notify: the next wait or poll finds them, or else the receive thread soon does.
    pub fn poll_after_wait(&self) {
        self.inner.queued().for_each(|inbox| inbox.poll_after_wait(&self.inner, self.prefix()));
    }

    /// A snapshot of the discovery state.
    pub fn discovered(&self) -> Discovered {
        self.inner.discovered.lock().clone()
    }

    /// Reads the discovery state without copying it. `f` must be brief.
    pub fn with_discovered<R>(&self, f: impl FnOnce(&Discovered) -> R) -> R {
        f(&self.inner.discovered.lock())
    }

    /// Fails if the backend has stopped receiving.
    pub fn check(&self) -> Result<(), DdsError> {
        match self.inner.failed.get() {
            Some(reason) => Err(DdsError::Stopped(reason.clone())),
            None => Ok(()),
        }
    }

    /// A writer for `spec`.
    pub fn writer(&self, spec: &EndpointSpec) -> Result<DdsWriter, DdsError> {
        self.check()?;
        let fail = |error: rustdds::dds::CreateError| DdsError::Endpoint {
            role: "writer",
            topic: spec.topic.clone(),
            reason: error.to_string(),
        };
        let payload = spec.plain_size.map(|size| size + 4).or(spec.max_payload);
        let policies = writer_policies(&spec.qos, spec.keyed, payload);
        let topic_handle = topic(&self.rust, spec, &topic_policies(&spec.qos)).map_err(fail)?;
        let create = || {
            Ok(if spec.keyed {
                let writer = self.publisher.create_datawriter(&topic_handle, Some(policies))?;
                let guid = guid(writer.guid());
                (writer::Port::Keyed(writer), guid)
            } else {
                let writer =
                    self.publisher.create_datawriter_no_key(&topic_handle, Some(policies))?;
                let guid = guid(writer.guid());
                (writer::Port::Unkeyed(writer), guid)
            })
        };
        let (port, guid) = self.inner.pacing.create(create).map_err(fail)?;
        Ok(DdsWriter {
            guid,
            port: Arc::new(port),
            topic: spec.topic.clone(),
            announced: spec.qos.representations()[0],
            participant: self.inner.clone(),
            written: Counter::default(),
            last: AtomicI64::new(0),
            handshake: Handshake::new(&spec.qos),
        })
    }

    /// A reader for `spec` that hands everything to `sink`.
    pub fn reader(&self, spec: &EndpointSpec, sink: Arc<dyn Sink>) -> Result<DdsReader, DdsError> {
        self.check()?;
        let fail = |error: rustdds::dds::CreateError| DdsError::Endpoint {
            role: "reader",
            topic: spec.topic.clone(),
            reason: error.to_string(),
        };
        let payload = spec.plain_size.map(|size| size + 4).or(spec.max_payload);
        let cache_size = CacheSize::new(payload);
        let policies = reader_policies(&spec.qos, cache_size.samples());
        let topic_handle = topic(&self.rust, spec, &policies).map_err(fail)?;
        let token = self.tokens.fetch_add(1, Ordering::Relaxed);
        let reliable = spec.qos.reliability.is_reliable();
        let fragments = self.inner.fragments.reader(token, &spec.topic, reliable);
        let context = Arc::new(Context { sink, fragments });
        let (made, first) = (Timestamp::now(), self.inner.is_first(&spec.topic));
        let create = || {
            Ok(if spec.keyed {
                let reader = self.subscriber.create_datareader(&topic_handle, Some(policies))?;
                let guid = guid(reader.guid());
                (reader::Port::Keyed(KeyedReader::new(reader)), guid)
            } else {
                let reader = self
                    .subscriber
                    .create_simple_datareader_no_key(&topic_handle, Some(policies))?;
                let guid = guid(reader.guid());
                (reader::Port::Unkeyed(Box::new(reader), 0), guid)
            })
        };
        let (mut port, guid) = self.inner.pacing.create(create).map_err(fail)?;
        let grow = {
            let (rust, spec) = (self.rust.clone(), spec.clone());
            Box::new(move |samples| {
                // A cache that stays small costs samples in a burst, no more.
                let _ = topic(&rust, &spec, &reader_policies(&spec.qos, samples));
            })
        };
        // The receive thread checks the samples that arrived since.
        let mut parked = Vec::new();
        if spec.qos.durability == Durability::Volatile && !first {
            context.enter(|| port.take_new(&mut parked, &spec.topic, made));
        }
        let siblings = self.inner.siblings(&spec.topic);
        let foreign = Arc::new(Counter::default());
        let inbox = Inbox::new(
            token,
            &self.inner,
            siblings,
            Entry {
                port,
                context,
                topic: spec.topic.clone(),
                type_name: spec.type_name.clone(),
                cache_size,
                grow,
                foreign: foreign.clone(),
                same_type: Default::default(),
                parked,
            },
        );
        let held = Arc::downgrade(&inbox);
        self.inner.command(Command::Add(token, inbox));
        Ok(DdsReader { guid, token, participant: self.inner.clone(), foreign, inbox: held })
    }
}

/// RustDDS keeps one receive cache per topic name, sized by the largest limits it was ever given.
fn topic(
    rust: &DomainParticipant,
    spec: &EndpointSpec,
    policies: &QosPolicies,
) -> rustdds::dds::CreateResult<Topic> {
    let kind = if spec.keyed { TopicKind::WithKey } else { TopicKind::NoKey };
    rust.create_topic(spec.topic.clone(), spec.type_name.clone(), policies, kind)
}
