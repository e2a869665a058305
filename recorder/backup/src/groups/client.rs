//! The backup's connection to a recorder.

use std::io::{self, Read};
use std::net::TcpStream;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};

use tidewire_store::replication::shards::{Service, Shards};
use tidewire_store::volumes::ReadAt;

use super::protocol::{Request, Response, TIMEOUT, prepare, receive, send};

/// A connection that stays open while other groups are copied.
#[derive(Debug)]
pub struct Connection {
    stream: Arc<Mutex<TcpStream>>,
    /// Dropping it ends the thread that keeps the connection alive.
    _alive: Sender<()>,
}

/// A file of a recorder's checkpoint, by its position in the listing.
#[derive(Debug)]
pub struct CheckpointFile<'a> {
    pub connection: &'a Connection,
    pub file: usize,
    pub bytes: u64,
}

impl Connection {
    pub fn open(shards: &dyn Shards, address: &str) -> io::Result<Self> {
        let stream = shards.connect(address, Service::Checkpoints)?;
        prepare(&stream)?;
        let (stream, (alive, ended)) = (Arc::new(Mutex::new(stream)), channel());
        let shared = stream.clone();
        std::thread::Builder::new().name("keep-alive".into()).spawn(move || {
            while ended.recv_timeout(TIMEOUT / 6) == Err(RecvTimeoutError::Timeout)
                && exchange(&shared, &Request::KeepAlive, &mut []).is_ok()
            {}
        })?;
        Ok(Self { stream, _alive: alive })
    }

    pub fn call(&self, request: &Request) -> io::Result<Response> {
        exchange(&self.stream, request, &mut [])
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

pub fn unexpected() -> io::Error {
    io::Error::other("it sent an unexpected response")
}

impl CheckpointFile<'_> {
    pub fn damage(&self) -> io::Result<Option<String>> {
        match self.connection.call(&Request::Verify { file: self.file })? {
            Response::Damage(damage) => Ok(damage),
            _ => Err(unexpected()),
        }
    }
}

impl ReadAt for CheckpointFile<'_> {
    fn size(&self) -> io::Result<u64> {
        Ok(self.bytes)
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<()> {
        let request = Request::Read { file: self.file, offset, length: into.len() as u64 };
        match exchange(&self.connection.stream, &request, into)? {
            Response::Bytes => Ok(()),
            _ => Err(unexpected()),
        }
    }
}
