//! The errors of the bus. Each message names a remedy.

use std::time::Duration;

use tidewire_filter::FilterError;
use tidewire_qos::policy::Policy;
use tidewire_shm::ShmError;
use tidewire_transport::dds::{DdsError, DdsWriteError};

use crate::backend::{BACKEND_VARIABLE, Backend};

/// A participant, reader or writer could not be created.
#[derive(Debug, thiserror::Error)]
pub enum BusError {
    /// Neither DDS nor shared memory is enabled.
    #[error("participant `{0}` has no transport: enable DDS, shared memory or both")]
    NoTransport(String),
    /// Shared memory was requested together with DDS Security.
    #[error(
        "participant `{0}` is under DDS Security, which shared memory does not support: any process of this \
         user could read and write there without a certificate; leave the transports at their default, \
         or ask for DDS alone"
    )]
    SecureShm(String),
    /// A profile's properties are incomplete.
    #[error(transparent)]
    Profile(#[from] tidewire_qos::QosError),
    /// The DDS backend failed.
    #[error(transparent)]
    Dds(#[from] DdsError),
    /// An unknown DDS backend.
    #[error(
        "`{0}` is not a DDS backend (chosen by --dds or the variable {BACKEND_VARIABLE}): use rustdds or \
         cyclone"
    )]
    Backend(String),
    /// A DDS backend that this build lacks.
    #[error("this build has no {name} backend: {remedy}", name = .0.name(), remedy = .0.remedy_if_missing())]
    NotBuiltIn(Backend),
    /// The shared-memory transport failed.
    #[error(transparent)]
    Shm(#[from] ShmError),
    /// An interface name or address that this host does not have.
    #[error("no network interface `{0}` on this host has an address; the interfaces are: {1}")]
    Interface(String, String),
    /// A peer that is not a valid address.
    #[error("`{0}` is not a peer address: write an IPv4 address such as 192.168.1.7")]
    Peer(String),
    /// A policy that neither the DDS backend nor the bus supports. Policies are never silently
    /// ignored.
    #[error("{policy} = {value} on {role} of `{topic}` is not supported: {remedy}")]
    Policy {
        /// The policy.
        policy: Policy,
        /// The value that is not supported.
        value: String,
        /// `a reader`, `a writer` or `the participant`.
        role: &'static str,
        /// The topic, or the participant's name.
        topic: String,
        /// What to do instead.
        remedy: &'static str,
    },
    /// An invalid filter expression or parameter.
    #[error(transparent)]
    Filter(#[from] FilterError),
    /// Filter parameters were given to a reader without a filter.
    #[error("the reader of `{0}` has no filter: make it with `reader_filtered`")]
    NoFilter(String),
    /// A cached reader needs the topic's key to distinguish instances.
    #[error(
        "a cached reader of `{0}` must know the topic's key, which distinguishes instances: give the \
         type (`raw_cached_reader`), or use a plain reader"
    )]
    UnknownKey(String),
    /// The condition belongs to another participant.
    #[error(
        "the condition belongs to participant `{theirs}`, the wait set to `{ours}`: use one wait set per \
         participant"
    )]
    OtherParticipant {
        /// The participant of the condition.
        theirs: String,
        /// The participant of the wait set.
        ours: String,
    },
    /// The condition's reader, writer or participant has been dropped.
    #[error("the entity of the condition is gone: attach conditions while their entity lives")]
    Gone,
    /// A topic name DDS does not allow.
    #[error("`{0}` is not a valid topic name: it must be 1 to 255 bytes and hold no NUL")]
    TopicName(String),
    /// The expected endpoints were not discovered before the timeout.
    #[error("no {what} on `{topic}` within {waited:?}; is the other side up, in domain {domain}?")]
    #[doc(alias = "timeout")]
    NobodyThere {
        /// The kind of endpoint that was expected.
        what: &'static str,
        /// The topic.
        topic: String,
        /// The timeout.
        waited: Duration,
        /// The domain id.
        domain: u16,
    },
    /// A thread could not be started.
    #[error("cannot start a thread of the bus: {0}")]
    Thread(#[from] std::io::Error),
}

/// A sample could not be written. Readers on the other transport may still have received it.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// A RELIABLE reader's queue stayed full for `max_blocking_time`.
    #[error(
        "write on `{topic}` timed out: a reliable reader does not keep up within max_blocking_time; \
         write slower, or raise max_blocking_time or the reader's history"
    )]
    Timeout {
        /// The topic.
        topic: String,
    },
    /// The shared-memory transport failed.
    #[error(transparent)]
    Shm(ShmError),
    /// The DDS backend failed.
    #[error("write on `{topic}` failed: {source}")]
    Dds {
        /// The topic.
        topic: String,
        /// The backend's error.
        source: DdsWriteError,
    },
    /// A string or sequence exceeds the bound of its type.
    #[error("sample on `{topic}` breaks its type's bounds: {reason}; shorten it")]
    Invalid {
        /// The topic.
        topic: String,
        /// The member and its bound.
        reason: String,
    },
    /// A new instance beyond RESOURCE_LIMITS `max_instances` (OUT_OF_RESOURCES in DDS 1.4,
    /// 2.2.2.4.2.11).
    #[error(
        "writer of `{topic}` has {limit} instances, as many as max_instances allows: unregister one, or \
         raise it"
    )]
    Instances {
        /// The topic.
        topic: String,
        /// `max_instances`.
        limit: usize,
    },
    /// The payload has no encapsulation header.
    #[error("payload of {len} bytes on `{topic}` has no encapsulation header (RTPS 2.5, 10.2)")]
    Header {
        /// The topic.
        topic: String,
        /// The payload's length in bytes.
        len: usize,
    },
    /// Dispose or unregister on a topic without instances.
    #[error("topic `{0}` has no key: it has no instances to dispose or unregister")]
    NoKey(String),
    /// The DDS backend cannot unregister an instance without disposing it.
    #[error(
        "unregister on `{0}` with autodispose_unregistered_instances=false is not supported by the \
         RustDDS backend: dispose instead"
    )]
    Unregister(String),
}

impl WriteError {
    /// Wraps an error of shared memory. A timeout gets the variant that both transports share.
    pub(crate) fn shm(topic: &str, error: ShmError) -> Self {
        match error {
            ShmError::WriteTimeout { .. } => Self::Timeout { topic: topic.to_owned() },
            other => Self::Shm(other),
        }
    }

    /// Wraps an error of the DDS backend, unless it has a variant of its own.
    pub(crate) fn dds(topic: &str, source: DdsWriteError) -> Self {
        let topic = topic.to_owned();
        match source {
            DdsWriteError::Timeout => Self::Timeout { topic },
            DdsWriteError::Unregister => Self::Unregister(topic),
            source => Self::Dds { topic, source },
        }
    }
}

/// A sample could not be read. The next `take` continues with the next sample.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The payload does not match the type.
    #[error("a sample on `{topic}` from writer {writer} cannot be decoded: {reason}")]
    Decode {
        /// The topic.
        topic: String,
        /// The sample's writer.
        writer: tidewire_idl::Guid,
        /// Where decoding stopped and why.
        reason: String,
    },
    /// The condition belongs to another reader.
    #[error("the condition belongs to another reader of `{0}`: create it with this reader")]
    Condition(String),
    /// An unknown handle: the instance never arrived, or it ended and all its samples were taken.
    #[error(
        "`{topic}` has no instance {handle:?}: it never arrived, or it ended and all its samples were taken"
    )]
    Instance {
        /// The topic.
        topic: String,
        /// The handle that was given.
        handle: tidewire_idl::KeyHash,
    },
    /// The shared-memory transport failed.
    #[error(transparent)]
    Shm(#[from] ShmError),
    /// The DDS backend has stopped.
    #[error(transparent)]
    Dds(#[from] DdsError),
}
