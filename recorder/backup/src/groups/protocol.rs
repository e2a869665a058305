//! The protocol on [`Service::Checkpoints`](tidewire_store::replication::shards::Service), with
//! which a backup reads a *checkpoint*: a consistent set of another recorder's files.
//!
//! The backup sends one request at a time, and gets one response to each. A message is its length
//! as a little-endian `u32`, and JSON. [`Response::Bytes`] is followed by the bytes.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tidewire_store::replication::shards::GroupId;
use tidewire_store::volumes::Item;

/// After this much silence either side gives up, and the recorder closes the checkpoint's files.
pub const TIMEOUT: Duration = Duration::from_secs(180);

#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Takes the checkpoint that the other requests refer to, if the shard map has this version.
    Open {
        group: GroupId,
        version: u64,
    },
    /// Looks for damage in a file, by its position in the listing.
    Verify {
        file: usize,
    },
    /// Reads from a file, and closes all earlier ones.
    Read {
        file: usize,
        offset: u64,
        length: u64,
    },
    KeepAlive,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Response {
    Opened(Listing),
    /// The recorder has another version of the shard map.
    OtherVersion,
    /// Answers `Verify` with the file's first problem, if it has one.
    Damage(Option<String>),
    /// Answers `Read`. As many bytes follow as were asked for.
    Bytes,
    Alive,
    Failed(String),
}

/// The files of a checkpoint.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Listing {
    /// The recorder's folder.
    pub source: String,
    /// Why the recorder may lack the newest rows of its group.
    pub lag: Option<String>,
    /// The damage outside of data files.
    pub damage: Vec<String>,
    /// The offloaded volumes that have data.
    pub volumes: Vec<u64>,
    pub files: Vec<Entry>,
}

/// A file of a checkpoint.
#[derive(Debug, Serialize, Deserialize)]
pub struct Entry {
    pub name: String,
    pub bytes: u64,
    /// Identifies the content of an immutable file, and is empty for any other.
    pub version: String,
    /// The offloaded volume that the file belongs to, with the store's description of the file.
    pub volume: Option<(u64, Item)>,
}

pub fn configure(stream: &TcpStream) -> io::Result<()> {
    stream.set_nonblocking(false)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))
}

pub fn send(mut stream: &TcpStream, message: &impl Serialize) -> io::Result<()> {
    let json = serde_json::to_vec(message)?;
    let length = u32::try_from(json.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_le_bytes()[..], &json].concat())
}

pub fn receive<T: DeserializeOwned>(mut stream: &TcpStream) -> io::Result<T> {
    let mut length = [0; size_of::<u32>()];
    stream.read_exact(&mut length).map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof => io::Error::other("the connection was closed"),
        // This is how a socket reports its read timeout.
        io::ErrorKind::WouldBlock => io::ErrorKind::TimedOut.into(),
        _ => error,
    })?;

    // The buffer grows with the bytes that arrive, so a wrong length allocates nothing.
    let mut json = Vec::new();
    stream.take(u32::from_le_bytes(length).into()).read_to_end(&mut json)?;
    Ok(serde_json::from_slice(&json)?)
}
