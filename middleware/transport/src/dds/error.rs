//! The errors of DDS backends.

/// A participant or an endpoint could not be made, or has failed since.
#[derive(Debug, thiserror::Error)]
pub enum DdsError {
    /// The participant's sockets, discovery or threads could not be started.
    #[error(
        "cannot join DDS domain {domain}: {reason}; check that UDP ports from {port} on are free \
         and that a network interface (at least loopback) is up"
    )]
    Join {
        /// The domain asked for.
        domain: u16,
        /// First port of the domain (RTPS 2.5, 9.6.2).
        port: u32,
        /// The backend's error.
        reason: String,
    },
    /// The domain's ports would not fit below 65536.
    #[error("DDS domain {0} does not exist: use 0 to 232")]
    Domain(u16),
    /// The backend does not support an option or policy.
    #[error("{what} is not supported by the {backend} backend: {remedy}")]
    Unsupported {
        /// The backend's name: `RustDDS` or `Cyclone`.
        backend: &'static str,
        /// The option or policy.
        what: String,
        /// What to do instead.
        remedy: &'static str,
    },
    /// DDS Security rejects this participant's credentials.
    #[error("DDS Security keeps this participant out of domain {domain}: {reason}; {remedy}")]
    Security {
        /// The domain asked for.
        domain: u16,
        /// Which property, and what is wrong with its value.
        reason: String,
        /// What to do.
        remedy: &'static str,
    },
    /// The permissions of a participant do not allow an endpoint.
    #[error(
        "the permissions of this participant allow no {role} on topic `{topic}` ({reason}); have the \
         topic added to <{rule}> in the document that dds.sec.access.permissions names, and the document signed again"
    )]
    Denied {
        /// `reader` or `writer`.
        role: &'static str,
        /// The topic.
        topic: String,
        /// The backend's error.
        reason: String,
        /// The element of the permissions document: `subscribe` or `publish`.
        rule: &'static str,
    },
    /// A reader or writer could not be created.
    #[error("cannot create a DDS {role} on topic `{topic}`: {reason}")]
    Endpoint {
        /// `reader` or `writer`.
        role: &'static str,
        /// The topic.
        topic: String,
        /// The backend's error.
        reason: String,
    },
    /// The type that an endpoint announced cannot be read.
    #[error("the type of endpoint {endpoint} cannot be read from discovery: {reason}")]
    Type {
        /// The endpoint.
        endpoint: tidewire_idl::Guid,
        /// Why, and what to do.
        reason: String,
    },
    /// A thread of the backend died; nothing is received any more.
    #[error(
        "the DDS backend of this participant has stopped ({0}); drop the participant and make a new one"
    )]
    Stopped(String),
    /// The operating system refused a poll or a thread.
    #[error("cannot start the DDS receive thread: {0}")]
    Io(#[from] std::io::Error),
}

/// A sample could not be written.
#[derive(Debug, thiserror::Error)]
pub enum DdsWriteError {
    /// The send window of a RELIABLE writer stayed full for `max_blocking_time`.
    #[error(
        "the send window stayed full for max_blocking_time: a matched reliable reader does not keep up; \
         write slower or raise max_blocking_time"
    )]
    Timeout,
    /// The payload, of this length, is shorter than the 4-byte encapsulation header.
    #[error("payload of {0} bytes has no encapsulation header (RTPS 2.5, 10.2)")]
    Header(usize),
    /// The payload's encoding differs from the announced one.
    #[error(
        "payload is encoded as {found}, but the writer announced {announced}: readers would refuse \
         it; set data_representation in the writer's QoS"
    )]
    Representation {
        /// The representation in the payload's encapsulation header.
        found: &'static str,
        /// The representation announced in discovery.
        announced: String,
    },
    /// An instance was to be disposed on this topic, which has none.
    #[error("topic `{0}` has no key: nothing to dispose")]
    NoKey(String),
    /// An instance was to be unregistered without a dispose, which RustDDS cannot send.
    #[error("this DDS backend cannot unregister an instance without disposing it: dispose instead")]
    Unregister,
    /// The backend failed.
    #[error("the DDS backend refused the sample: {0}")]
    Backend(String),
}
