//! The backup's connection to a recorder of a sharded cluster.
//!
//! The recorder holds a *checkpoint*, a consistent set of open files, for as long as the connection
//! lasts. Groups are copied one after the other, so a thread keeps each waiting connection alive.

use std::io::{self, Read};
use std::net::TcpStream;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tidewire_store::replication::shards::{Service, Shards};
use tidewire_store::volumes::ReadAt;

use super::protocol::{Request, Response, TIMEOUT, configure, receive, send};

/// This is well within the silence after which the recorder gives up.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(TIMEOUT.as_secs() / 6);

/// A connection that stays open while other groups are copied.
#[derive(Debug)]
pub struct RecorderConnection {
    /// The lock keeps each request together with its response.
    stream: Arc<Mutex<TcpStream>>,
    /// Dropping it ends the thread that keeps the connection alive.
    _alive: Sender<()>,
}

/// A file of a recorder's checkpoint, by its position in the listing.
#[derive(Debug)]
pub struct CheckpointFile<'a> {
    pub connection: &'a RecorderConnection,
    pub index: usize,
    pub bytes: u64,
}

impl RecorderConnection {
    pub fn open(shards: &dyn Shards, address: &str) -> io::Result<Self> {
        let stream = shards.connect(address, Service::Checkpoints)?;
        configure(&stream)?;
        let stream = Arc::new(Mutex::new(stream));

        let (alive, closed) = channel();
        let shared = stream.clone();
        std::thread::Builder::new()
            .name("keep-alive".into())
            .spawn(move || keep_alive(&shared, &closed))?;
        Ok(Self { stream, _alive: alive })
    }

    pub fn call(&self, request: &Request) -> io::Result<Response> {
        exchange(&self.stream, request, &mut [])
    }
}

fn keep_alive(stream: &Mutex<TcpStream>, closed: &Receiver<()>) {
    while closed.recv_timeout(KEEP_ALIVE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        if exchange(stream, &Request::KeepAlive, &mut []).is_err() {
            break;
        }
    }
}

/// Sends a request. The bytes that follow the response go into `payload`.
fn exchange(
    stream: &Mutex<TcpStream>,
    request: &Request,
    payload: &mut [u8],
) -> io::Result<Response> {
    let mut stream = stream.lock().unwrap_or_else(PoisonError::into_inner);
    send(&stream, request)?;
    match receive(&stream)? {
        Response::Failed(what) => Err(io::Error::other(what)),
        Response::Bytes => stream.read_exact(payload).map(|()| Response::Bytes),
        response => Ok(response),
    }
}

pub fn unexpected_response() -> io::Error {
    io::Error::other("it sent an unexpected response")
}

impl CheckpointFile<'_> {
    /// Has the recorder verify the file, and returns the first problem.
    pub fn damage(&self) -> io::Result<Option<String>> {
        match self.connection.call(&Request::Verify { file: self.index })? {
            Response::Damage(damage) => Ok(damage),
            _ => Err(unexpected_response()),
        }
    }
}

impl ReadAt for CheckpointFile<'_> {
    fn size(&self) -> io::Result<u64> {
        Ok(self.bytes)
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<()> {
        let request = Request::Read { file: self.index, offset, length: into.len() as u64 };
        match exchange(&self.connection.stream, &request, into)? {
            Response::Bytes => Ok(()),
            _ => Err(unexpected_response()),
        }
    }
}
