//! The errors of the client and of its buffer. Their messages name a remedy where there is one.

use std::io;
use std::path::{Path, PathBuf};

/// A client could not be made, or its lines did not reach the server.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// Text that is no address of a server.
    #[error("`{server}` is not a server address: {what}; write http://HOST:8080")]
    Server {
        /// The text that was given as the address.
        server: String,
        /// What is wrong with it.
        what: String,
    },
    /// A file with a token or with certificates cannot be used.
    #[error("{}: {what}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// What is wrong and what to do.
        what: String,
    },
    /// The token has characters that an HTTP header cannot hold.
    #[error("the token holds characters that cannot be sent: a token is one line of plain text")]
    Token,
    /// The server rejects the query with this message.
    #[error("{0}")]
    Refused(String),
    /// The server has not taken the lines in time. Some of them may be stored.
    #[error("{server}: {why}")]
    Away {
        /// The server's address.
        server: String,
        /// The server's last response, or why there is none.
        why: String,
    },
}

/// A buffer cannot be opened, or cannot take lines.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BufferError {
    /// Another process sends from this folder.
    #[error(
        "{}: process {pid} keeps its lines there; stop that one first or choose another folder",
        dir.display()
    )]
    Locked {
        /// The folder.
        dir: PathBuf,
        /// The holder's pid, from the lock file.
        pid: String,
    },
    /// The buffer is full. Try again when the server has accepted some lines.
    #[error(
        "{}: {waiting} lines wait for the server, and the buffer is full ({limit} bytes){}",
        dir.display(), .why.as_deref().map(|why| format!(": {why}")).unwrap_or_default()
    )]
    Full {
        /// The folder.
        dir: PathBuf,
        /// How many lines it holds.
        waiting: u64,
        /// How many bytes it may hold.
        limit: u64,
        /// Why the server does not take them.
        why: Option<String>,
    },
    /// A line that is longer than any server takes.
    #[error("a line of {length} bytes; the limit is {most}")]
    TooLong {
        /// The line's length in bytes.
        length: usize,
        /// The greatest allowed length in bytes.
        most: usize,
    },
    /// An I/O error.
    #[error("{}: cannot {doing}: {source}{}", path.display(), remedy(source))]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// What was tried.
        doing: &'static str,
        /// The cause.
        source: io::Error,
    },
}

impl BufferError {
    /// Returns a function for `map_err`. `doing` completes the words "cannot …" in the message.
    pub(crate) fn io(path: &Path, doing: &'static str) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Io { path, doing, source }
    }

    /// Whether the same lines may be taken later: the folder or its disk is full.
    pub fn is_full(&self) -> bool {
        match self {
            Self::Full { .. } => true,
            Self::Io { source, .. } => {
                matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            }
            _ => false,
        }
    }
}

fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::StorageFull => "; free some disk space",
        io::ErrorKind::PermissionDenied => "; choose a folder that this user may write to",
        io::ErrorKind::ReadOnlyFilesystem => "; choose a folder on a disk that can be written",
        _ => "",
    }
}
