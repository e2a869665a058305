//! What `tidewire import` and the writer of a recording say to each other: lines of JSON, on one
//! connection for each file. The "writer" is the `serve` or `record` process that has the recording
//! open.
//!
//! ```text
//! writer → command   Ready
//! command → writer   Request
//! writer → command   SendContent    only if it cannot open the file; the file's bytes follow
//! writer → command   Progress       any number of times
//! writer → command   Done           or Failed, at any point
//! ```

use std::ffi::OsString;
use std::fs::Metadata;
use std::io::{self, BufRead, ErrorKind};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::{SocketAddr, UnixStream};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::job::{FileOutcome, ImportOptions};

pub const STOPPED: &str = "the recorder has stopped: the same command resumes the import";

/// A writer of an earlier release refuses a request with more fields, since it would ignore an
/// option.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    /// The absolute path of the file.
    pub path: OsString,
    /// The path as the user has typed it.
    pub name: OsString,
    pub identity: FileIdentity,
    /// The size of the file, or `None` for a bag's folder.
    pub bytes: Option<u64>,
    pub options: ImportOptions,
    /// The content of `--rules`, or null.
    pub rules: Value,
    pub wants_rejects: bool,
}

#[derive(Serialize, Deserialize)]
pub enum Reply {
    /// The writer accepts this user, and waits for the request.
    Ready,
    /// The writer cannot open the file, and waits for its bytes.
    SendContent,
    Progress {
        unit: String,
        count: u64,
    },
    /// The data is on disk. The rejected rows follow as CSV, if they were asked for.
    Done {
        outcome: FileOutcome,
        rule_failures: u64,
    },
    Failed {
        causes: Vec<String>,
    },
}

/// Tells whether two processes mean the same file. The same path does not: a service may have a
/// `/tmp` of its own.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub struct FileIdentity {
    device: u64,
    inode: u64,
}

impl FileIdentity {
    pub fn of(metadata: &Metadata) -> Self {
        Self { device: metadata.dev(), inode: metadata.ino() }
    }
}

/// Where the writer of a recording listens. The socket is abstract, so no file of it gets into a
/// copy of the folder or survives a crash.
pub fn address(folder: &Metadata) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(format!("tidewire-import-{}-{}", folder.dev(), folder.ino()))
}

/// The user of the process at the other end. Anyone may use an abstract socket, so both sides check
/// it.
pub fn peer_user(stream: &UnixStream) -> io::Result<u32> {
    Ok(rustix::net::sockopt::socket_peercred(stream)?.uid.as_raw())
}

pub fn is_root_or_own(user: u32) -> bool {
    user == 0 || user == rustix::process::geteuid().as_raw()
}

/// Reads one message, and leaves the bytes that follow it in the reader.
pub fn receive<M: DeserializeOwned>(reader: &mut impl BufRead) -> io::Result<M> {
    let mut line = String::new();
    if reader.read_line(&mut line)? == 0 {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    Ok(serde_json::from_str(&line)?)
}
