//! The errors of starting an ingress, and of accepting one frame or line.

use std::path::PathBuf;

/// An ingress could not start, or cannot continue.
#[derive(Debug, thiserror::Error)]
pub enum IngressError {
    /// No endpoint was given.
    #[error(
        "an ingress needs somewhere to listen: give `listen`, such as unix:///run/tidewire.sock"
    )]
    NoEndpoint,
    /// An endpoint that cannot be parsed.
    #[error(
        "`{text}` is not an endpoint: {what}; write unix:///PATH, unixpacket:///PATH or udp://ADDRESS:PORT, with line+ in front for line protocol, or mqtt://HOST/FILTER"
    )]
    Endpoint {
        /// The endpoint as the user gave it, without any credentials.
        text: String,
        /// What is wrong with it.
        what: String,
    },
    /// An option has an invalid value.
    #[error("option `{option}` is {value}: {remedy}")]
    Option {
        /// The name of the option, as launch files write it.
        option: &'static str,
        /// The value as the user gave it.
        value: String,
        /// The valid values.
        remedy: String,
    },
    /// The socket's path is occupied.
    #[error("cannot listen on {}: {what}", path.display())]
    Path {
        /// The socket's path.
        path: PathBuf,
        /// What is there and what to do.
        what: String,
    },
    /// A system call failed.
    #[error("{endpoint}: {what}: {source}")]
    System {
        /// The endpoint as given.
        endpoint: String,
        /// What was tried, with what to do where that is known.
        what: String,
        /// The operating system's error.
        #[source]
        source: std::io::Error,
    },
    /// The type that a measurement is mapped to is unusable.
    #[error("measurement `{measurement}` cannot become `{type_name}`: {what}")]
    Type {
        /// The measurement.
        measurement: String,
        /// The name of the IDL type.
        type_name: String,
        /// What is wrong and what to do.
        what: String,
    },
}

impl IngressError {
    /// Returns a function for `map_err` that adds the endpoint and what was tried to an I/O error.
    pub(crate) fn system<E: Into<std::io::Error>>(
        endpoint: impl ToString,
        what: impl Into<String>,
    ) -> impl FnOnce(E) -> Self {
        let endpoint = endpoint.to_string();
        let what = what.into();
        move |source| Self::System { endpoint, what, source: source.into() }
    }

    pub(crate) fn invalid_option(
        option: &'static str,
        value: impl ToString,
        remedy: impl ToString,
    ) -> Self {
        Self::Option { option, value: value.to_string(), remedy: remedy.to_string() }
    }
}

/// Why a frame or a line was refused. The numbers are those of reply frames
/// (docs/reference/ingress.md).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(u16)]
pub enum Reason {
    /// The input is not a frame or a line: its lengths, flags or syntax are wrong.
    Malformed = 1,
    /// A frame of another version of the format.
    Version = 2,
    /// Longer than the limit.
    TooLarge = 3,
    /// A topic that may not be written here, or one too many.
    Topic = 4,
    /// A type that differs from what the topic has, or line protocol that does not fit its type.
    Type = 5,
    /// A payload that is not a valid sample of its type.
    Payload = 6,
    /// A key that is missing or not possible.
    Key = 7,
    /// The bus did not take the sample within `max_blocking_time`.
    Backpressure = 8,
    /// The bus refused the sample for another reason.
    Bus = 9,
    /// The peer may not connect: user, group or number of connections.
    Peer = 10,
}

impl Reason {
    /// Every reason, in the order of their numbers.
    pub const ALL: [Self; 10] = [
        Self::Malformed,
        Self::Version,
        Self::TooLarge,
        Self::Topic,
        Self::Type,
        Self::Payload,
        Self::Key,
        Self::Backpressure,
        Self::Bus,
        Self::Peer,
    ];

    /// Returns the name that replies and counters use.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::Version => "version",
            Self::TooLarge => "too_large",
            Self::Topic => "topic",
            Self::Type => "type",
            Self::Payload => "payload",
            Self::Key => "key",
            Self::Backpressure => "backpressure",
            Self::Bus => "bus",
            Self::Peer => "peer",
        }
    }
}

/// A rejected frame or line: the reason, and a message with a remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text} ({})", reason.name())]
pub struct Reject {
    /// The category.
    pub reason: Reason,
    /// The message for the client's author.
    pub text: String,
}

impl Reject {
    /// Truncates `text` to 1,000 bytes and escapes its control characters, so that it is safe to
    /// print.
    pub fn new(reason: Reason, text: impl Into<String>) -> Self {
        Self { reason, text: tidewire_line::shown(text) }
    }

    pub(crate) fn malformed(text: impl Into<String>) -> Self {
        Self::new(Reason::Malformed, text)
    }
}
