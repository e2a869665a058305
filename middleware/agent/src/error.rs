//! Errors of keys and connections.

use std::io;
use std::path::PathBuf;

/// Why a key cannot be used, or a connection between a launcher and an agent cannot be made.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The file of a key cannot be read or written.
    #[error("cannot use the key {}: {why}", path.display())]
    KeyFile {
        /// The file.
        path: PathBuf,
        /// The cause.
        why: io::Error,
    },
    /// The file holds no key.
    #[error(
        "{} is not an agent key: `tidewire agent --key FILE` creates one if the file does not \
         exist",
        path.display()
    )]
    NoKey {
        /// The file.
        path: PathBuf,
    },
    /// Other users may read the file.
    #[error(
        "other users may read the key {0}, and so run any program as the agent: `chmod 600 {0}`",
        path.display()
    )]
    OpenKey {
        /// The file.
        path: PathBuf,
    },
    /// The agent cannot listen.
    #[error("cannot listen on {address}: {why}")]
    Listen {
        /// The given address, with the default port if it had none.
        address: String,
        /// The cause.
        why: io::Error,
    },
    /// No agent answers.
    #[error(
        "no agent responds at {address}: {why}; start one there with `tidewire agent --listen \
         ADDRESS --key FILE`"
    )]
    Unreachable {
        /// The given address, with the default port if it had none.
        address: String,
        /// The cause.
        why: io::Error,
    },
    /// The agent has another key.
    #[error("the agent at {address} has a different key: copy the file that its `--key` names")]
    OtherKey {
        /// The given address, with the default port if it had none.
        address: String,
    },
}
