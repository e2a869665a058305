//! The errors that stop a bridge. [`BridgeError`] has those of the bus, zenoh and the basic
//! options. [`Error`] adds those of the log and of forwarding.

use std::path::{Path, PathBuf};

/// An error of a collaborator in the [`Hooks`](crate::Hooks).
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// What can stop a bridge, and what to do about it.
#[derive(Debug, thiserror::Error)]
pub enum BridgeError {
    #[error("site name {0:?} is not usable; use letters, digits, '-' and '_'")]
    Site(String),
    #[error("topic pattern {pattern:?}: {detail}; patterns are globs such as pump*/anomaly")]
    Pattern { pattern: String, detail: String },
    #[error(
        "{option} {endpoint:?} is not a valid endpoint; write tcp/ADDRESS:PORT, such as tcp/192.168.1.7:7447"
    )]
    Endpoint { option: &'static str, endpoint: String },
    #[error("zenoh setting {key} = {value}: {detail}; endpoints look like tcp/192.168.1.7:7447")]
    Config { key: &'static str, value: String, detail: String },
    #[error("zenoh: {0}; if it listens, check that the port is free")]
    Zenoh(String),
    #[error("cannot start a thread of the bridge: {0}")]
    Thread(#[from] std::io::Error),
    #[error("cannot use QoS `{spec}`: {source}")]
    Qos { spec: String, source: tidewire_qos::QosError },
    #[error("joining domain {domain}: {source}")]
    Join { domain: u16, source: tidewire_bus::BusError },
}

impl From<zenoh::Error> for BridgeError {
    fn from(error: zenoh::Error) -> Self {
        Self::Zenoh(without_source_locations(&error.to_string()))
    }
}

/// What can stop a bridge or its log, and what to do about it.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// What can stop any bridge.
    #[error(transparent)]
    Bridge(#[from] BridgeError),
    /// An I/O error.
    #[error("cannot {doing} {}: {source}", path.display())]
    Io {
        /// The action that failed.
        doing: &'static str,
        /// The file or folder.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The folder is not this bridge's, or a file in it is invalid.
    #[error("{}: {what}", path.display())]
    Folder {
        /// The file or folder.
        path: PathBuf,
        /// What is wrong, and what helps.
        what: String,
    },
    /// An option is invalid.
    #[error("{0}")]
    Option(String),
    /// The log is at its limit of topics.
    #[error("the bridge has {0} topics of all sites, counting each QoS: deny some")]
    TooManyFeeds(usize),
}

impl Error {
    /// Makes the argument for `map_err`. `doing` is a verb that follows "cannot", such as "read".
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        move |source| Self::Io { doing, path: path.to_owned(), source }
    }

    pub(crate) fn folder(path: &Path, what: impl Into<String>) -> Self {
        Self::Folder { path: path.to_owned(), what: what.into() }
    }
}

impl From<zenoh::Error> for Error {
    fn from(error: zenoh::Error) -> Self {
        Self::Bridge(error.into())
    }
}

/// Removes zenoh's source locations (` at /…/tcp.rs:61.`), which help no user.
fn without_source_locations(text: &str) -> String {
    let location = regex::Regex::new(r" at [^ ]*\.rs:\d+\.?").expect("the pattern is a constant");
    location.replace_all(text, "").into_owned()
}

#[cfg(test)]
mod tests {
    #[test]
    fn places_in_sources_are_left_out() {
        let text = "no listener: [busy (os error 98) at /a/b/tcp.rs:61.] at /a/unicast.rs:338.";
        assert_eq!(super::without_source_locations(text), "no listener: [busy (os error 98)]");
        assert_eq!(super::without_source_locations("at first sight"), "at first sight");
    }
}
