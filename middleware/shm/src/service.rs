//! The iceoryx2 node, its configuration, and one publish-subscribe service per topic and channel.
//!
//! A topic has one service per [`Channel`], because overflow is a property of a service, while
//! reliability is one of each reader. RELIABLE readers attach to a service that blocks the writer
//! when full, and BEST_EFFORT readers to one that drops the oldest sample. All other limits are
//! constants, so processes with different QoS always agree on a service.

use std::path::Path;
use std::time::{Duration, Instant};

use iceoryx2::config::Config;
use iceoryx2::node::NodeCreationFailure;
use iceoryx2::prelude::*;
use iceoryx2::service::attribute::{AttributeKey, AttributeValue, AttributeVerifier};
use iceoryx2::service::builder::publish_subscribe::{
    Builder, PublishSubscribeCreateError as CreateError, PublishSubscribeOpenError as OpenError,
    PublishSubscribeOpenOrCreateError as OpenOrCreateError,
    PublishSubscribeOpenOrCreateError::{
        PublishSubscribeCreateError as Create, PublishSubscribeOpenError as Open,
    },
};
use iceoryx2::service::port_factory::publish_subscribe::PortFactory;
use tidewire_transport::EndpointSpec;

use crate::backing::check_space;
use crate::control::Control;
use crate::directory::DEV_SHM;
use crate::error::ShmError;
use crate::hash::fnv128;
use crate::name::to_ascii;
use crate::presence::Channel;
use crate::wire::{Cell, WireMeta};

/// Samples of one writer a reader may hold at once.
pub(crate) const MAX_BORROWED: usize = 64;
/// How many departed publishers a reader may still hold samples of. iceoryx2 aborts the process
/// beyond that, so readers hold copies instead. It must be at least [`MAX_BORROWED`]. A poll visits
/// this many slots, plus [`MAX_PUBLISHERS`].
pub(crate) const MAX_OUTLIVED: usize = 64;
/// The longest queue of one reader, per writer.
pub(crate) const MAX_QUEUE_LEN: usize = 1024;
/// How many publishers one service can have, including the retired ones that still linger.
pub(crate) const MAX_PUBLISHERS: usize = 64;
/// How long to retry while another process makes or removes the same service.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);
const OPEN_RETRY_DELAY: Duration = Duration::from_millis(2);

// Names are cut to these lengths, which fit into iceoryx2's strings of fixed size.
const MAX_NODE_NAME_BYTES: usize = 120;
const MAX_ATTRIBUTE_BYTES: usize = 240;

/// iceoryx2's kind of service without internal locks. Ports move between threads and samples are
/// dropped anywhere, but each call already has exclusive access: the writer by `&mut`, the reader
/// by its port's mutex. iceoryx2's thread-safe variant would take four more locks per sample.
pub(crate) type Ipc = ipc::Service;
pub(crate) type IpcNode = Node<Ipc>;
/// An open service, from which publishers and subscribers are created.
pub(crate) type ServiceFactory = PortFactory<Ipc, [Cell], WireMeta>;
pub(crate) type Publisher = iceoryx2::port::publisher::Publisher<Ipc, [Cell], WireMeta>;
pub(crate) type Subscriber = iceoryx2::port::subscriber::Subscriber<Ipc, [Cell], WireMeta>;

/// iceoryx2's configuration for a domain. Its own directory and file prefix isolate it from other
/// domains and from the user's iceoryx2 programs.
pub(crate) fn config(control: &Control) -> Result<Config, ShmError> {
    let root = control.dir().join("iceoryx2");
    let unsuitable = |error| ShmError::Place { path: root.clone(), detail: format!("{error:?}") };
    let mut config = Config::default();
    let path =
        iceoryx2::prelude::Path::new(root.as_os_str().as_encoded_bytes()).map_err(unsuitable)?;
    config.global.set_root_path(&path);
    config.global.prefix =
        FileName::new(control.iceoryx_prefix().as_bytes()).map_err(unsuitable)?;

    // The janitor thread cleans up after dead nodes, once per death instead of once per service.
    config.global.service.cleanup_dead_nodes_on_open = false;
    config.global.node.cleanup_dead_nodes_on_destruction = false;
    config.defaults.publish_subscribe.subscriber_expired_connection_buffer = MAX_OUTLIVED;
    Ok(config)
}

/// Makes this participant's node. Signals stay with the application.
pub(crate) fn node(config: &Config, dir: &Path, name: &str) -> Result<IpcNode, ShmError> {
    // iceoryx2 writes to the terminal otherwise; what matters comes back as an error.
    set_log_level(LogLevel::Fatal);

    let mut builder =
        NodeBuilder::new().config(config).signal_handling_mode(SignalHandlingMode::Disabled);
    if !name.is_empty()
        && let Ok(name) = NodeName::new(&to_ascii(name, MAX_NODE_NAME_BYTES))
    {
        builder = builder.name(&name);
    }
    builder.create::<Ipc>().map_err(|failure| match failure {
        NodeCreationFailure::InsufficientPermissions => {
            ShmError::Permission { path: dir.to_owned(), detail: format!("{failure:?}") }
        }
        _ => ShmError::Backend { action: "joining".into(), detail: format!("{failure:?}") },
    })
}

/// The hash that identifies a topic between processes.
pub(crate) fn topic_hash(spec: &EndpointSpec) -> u128 {
    fnv128(&[spec.topic.as_bytes(), spec.type_name.as_bytes(), &[u8::from(spec.keyed)]])
}

/// Opens the service of a topic's channel, and creates it if it is missing.
pub(crate) fn open(
    node: &IpcNode,
    spec: &EndpointSpec,
    channel: Channel,
) -> Result<ServiceFactory, ShmError> {
    check_space(&spec.topic, 0)?;
    let (name, attributes) = name_and_attributes(spec, channel)?;

    let deadline = Instant::now() + OPEN_TIMEOUT;
    loop {
        let opened = builder(node, &name, channel).open_or_create_with_attributes(&attributes);
        let error = match opened {
            Ok(factory) => return Ok(factory),
            Err(error) => error,
        };
        if !is_transient(&error) || Instant::now() > deadline {
            return Err(open_error(spec, error));
        }
        std::thread::sleep(OPEN_RETRY_DELAY);
    }
}

/// Opens the service of a topic's channel, unless it is missing or being created or removed.
pub(crate) fn open_existing(
    node: &IpcNode,
    spec: &EndpointSpec,
    channel: Channel,
) -> Result<Option<ServiceFactory>, ShmError> {
    let (name, attributes) = name_and_attributes(spec, channel)?;
    match builder(node, &name, channel).open_with_attributes(&attributes) {
        Ok(factory) => Ok(Some(factory)),
        Err(error) => match OpenOrCreateError::from(error) {
            error if is_transient(&error) => Ok(None),
            error => Err(open_error(spec, error)),
        },
    }
}

/// A channel's service name, and the attributes that describe its topic.
fn name_and_attributes(
    spec: &EndpointSpec,
    channel: Channel,
) -> Result<(ServiceName, AttributeVerifier), ShmError> {
    let name = format!("{:032x}/{}", topic_hash(spec), channel.index());
    let name = ServiceName::new(&name).map_err(|error| backend_error(spec, error))?;

    let mut attributes = AttributeVerifier::new();
    for (key, value) in [("topic", &spec.topic), ("type", &spec.type_name)] {
        let key = AttributeKey::try_from(key).map_err(|error| backend_error(spec, error))?;
        let value = AttributeValue::try_from(to_ascii(value, MAX_ATTRIBUTE_BYTES).as_str())
            .map_err(|error| backend_error(spec, error))?;
        attributes =
            attributes.require(&key, &value).map_err(|error| backend_error(spec, error))?;
    }
    Ok((name, attributes))
}

/// Describes a service. Every process must ask for the same types and limits to open it.
fn builder(node: &IpcNode, name: &ServiceName, channel: Channel) -> Builder<[Cell], WireMeta, Ipc> {
    node.service_builder(name)
        .publish_subscribe::<[Cell]>()
        .user_header::<WireMeta>()
        .enable_safe_overflow(!channel.is_reliable())
        .history_size(0)
        .subscriber_max_buffer_size(MAX_QUEUE_LEN)
        .subscriber_max_borrowed_samples(MAX_BORROWED)
        .max_publishers(MAX_PUBLISHERS)
        .max_subscribers(channel.width())
        .max_nodes(max_nodes())
}

/// Processes that can hold a service: each writer and each reader may be in one of its own.
fn max_nodes() -> usize {
    // Readers open the narrow channels before they try the wide ones.
    MAX_PUBLISHERS + Channel::max_readers()
}

/// Whether trying again soon may help: another process is just making or removing the service.
fn is_transient(error: &OpenOrCreateError) -> bool {
    match error {
        Open(error) => matches!(
            error,
            OpenError::Interrupt
                | OpenError::DoesNotExist
                | OpenError::InternalFailure
                | OpenError::ServiceInCorruptedState
                | OpenError::HangsInCreation
                | OpenError::IsMarkedForDestruction
                | OpenError::UnableToCreateServiceTag
        ),
        Create(error) => matches!(
            error,
            CreateError::Interrupt
                | CreateError::AlreadyExists
                | CreateError::InternalFailure
                | CreateError::ServiceInCorruptedState
                | CreateError::IsBeingCreatedByAnotherInstance
                | CreateError::HangsInCreation
        ),
        _ => true,
    }
}

/// Turns iceoryx2's failure to open a service into an error that the user can act on.
fn open_error(spec: &EndpointSpec, error: OpenOrCreateError) -> ShmError {
    let detail = format!("{error:?}");
    match error {
        Open(OpenError::ExceedsMaxNumberOfNodes) => ShmError::Limit {
            what: "the participants",
            of: spec.topic.clone(),
            limit: max_nodes(),
            instead: "topics",
        },
        Open(
            OpenError::IncompatibleTypes
            | OpenError::IncompatibleMessagingPattern
            | OpenError::IncompatibleAttributes
            | OpenError::IncompatibleOverflowBehavior
            | OpenError::DoesNotSupportRequestedMinBufferSize
            | OpenError::DoesNotSupportRequestedMinHistorySize
            | OpenError::DoesNotSupportRequestedMinSubscriberBorrowedSamples
            | OpenError::DoesNotSupportRequestedAmountOfPublishers
            | OpenError::DoesNotSupportRequestedAmountOfSubscribers
            | OpenError::DoesNotSupportRequestedAmountOfNodes
            | OpenError::VersionMismatch,
        ) => ShmError::Incompatible {
            topic: spec.topic.clone(),
            type_name: spec.type_name.clone(),
            detail,
        },
        Open(OpenError::InsufficientPermissions) | Create(CreateError::InsufficientPermissions) => {
            ShmError::Permission { path: DEV_SHM.into(), detail }
        }
        _ => backend_error(spec, error),
    }
}

fn backend_error(spec: &EndpointSpec, error: impl std::fmt::Debug) -> ShmError {
    ShmError::Backend {
        action: format!("opening topic `{}`", spec.topic),
        detail: format!("{error:?}"),
    }
}
