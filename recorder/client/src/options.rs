//! The client's settings.

use std::path::PathBuf;
use std::time::Duration;

/// Where points go, and how.
#[derive(Clone)]
pub struct ClientOptions {
    /// The server's address, such as `http://plant.example:8080`.
    pub server: String,
    /// The database. It is created if the server does not have it.
    pub database: String,
    /// The retention policy. If it is empty, the database's default applies.
    pub policy: String,
    /// The unit of timestamps.
    pub precision: Precision,
    /// Lines without a timestamp get the time at which the client receives them. Without this the
    /// server gives them that of the request, and of lines with the same tags and fields only the
    /// last counts.
    pub stamp: bool,
    /// The API token.
    pub token: Option<String>,
    /// A file that holds the token. It is read again when the server refuses the token.
    pub token_file: Option<PathBuf>,
    /// Certificates (PEM) that may sign the server's own, instead of the public authorities and the
    /// system's.
    pub ca_file: Option<PathBuf>,
    /// How bodies are compressed.
    #[doc(alias = "compression")]
    pub packing: Compression,
    /// How long the server may be silent before the connection counts as broken.
    pub timeout: Duration,
    /// How long [`Client::write`](crate::Client::write) retries while the server does not accept
    /// lines.
    #[doc(alias = "retry_timeout")]
    pub patience: Duration,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            server: "http://127.0.0.1:8080".into(),
            database: "tidewire".into(),
            policy: String::new(),
            precision: Precision::Ns,
            stamp: false,
            token: None,
            token_file: None,
            ca_file: None,
            packing: Compression::Gzip,
            timeout: Duration::from_secs(60),
            patience: Duration::from_secs(30),
        }
    }
}

/// The unit of timestamps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Precision {
    /// Nanoseconds.
    #[default]
    Ns,
    /// Microseconds.
    Us,
    /// Milliseconds.
    Ms,
    /// Seconds.
    S,
}

impl Precision {
    /// The value of the `precision` parameter.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ns => "ns",
            Self::Us => "us",
            Self::Ms => "ms",
            Self::S => "s",
        }
    }

    /// The length of the unit in nanoseconds.
    pub(crate) const fn nanos(self) -> i64 {
        match self {
            Self::Ns => 1,
            Self::Us => 1_000,
            Self::Ms => 1_000_000,
            Self::S => 1_000_000_000,
        }
    }
}

/// How bodies are compressed. A server that does not support it gets them uncompressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compression {
    /// No compression, which is the quickest on the same machine.
    Plain,
    /// Every server understands gzip.
    #[default]
    Gzip,
    /// Smaller and quicker than gzip. InfluxDB does not know it.
    Zstd,
}
