//! The connection between a query and a replica group's worker: frames on a blocking socket.
//!
//! A frame is a length as a little-endian `u32`, then that many bytes. Messages are encoded with
//! postcard. A read timeout is not yet an error: the receiver decides whether to wait longer.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// A frame's buffer grows by at most this much before the bytes have arrived, so that a wrong
/// length cannot allocate gigabytes.
const MAX_READ_BYTES: usize = 16 << 20;

/// Called after each read timeout. Returns whether to wait longer.
pub(crate) type KeepWaiting<'a> = dyn FnMut() -> bool + 'a;

#[derive(Debug)]
pub(crate) struct WorkerConnection(TcpStream);

pub(crate) fn encode(message: &impl Serialize) -> io::Result<Vec<u8>> {
    postcard::to_vec(message).map_err(io::Error::other)
}

impl WorkerConnection {
    pub fn new(
        stream: TcpStream,
        read_timeout: Duration,
        write_timeout: Duration,
    ) -> io::Result<Self> {
        stream.set_nonblocking(false)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(read_timeout))?;
        stream.set_write_timeout(Some(write_timeout))?;
        Ok(Self(stream))
    }

    pub fn into_stream(self) -> TcpStream {
        self.0
    }

    pub fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        self.send_bytes(&encode(message)?)
    }

    pub fn send_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
        self.0.write_all(&[&length.to_le_bytes(), bytes].concat())
    }

    pub fn receive<T: DeserializeOwned>(
        &mut self,
        keep_waiting: &mut KeepWaiting<'_>,
    ) -> io::Result<T> {
        postcard::from_bytes(&self.receive_bytes(keep_waiting)?).map_err(io::Error::other)
    }

    pub fn receive_bytes(&mut self, keep_waiting: &mut KeepWaiting<'_>) -> io::Result<Vec<u8>> {
        let mut length = [0; 4];
        self.fill(&mut length, keep_waiting)?;
        let length = u32::from_le_bytes(length) as usize;

        let mut bytes = Vec::new();
        while bytes.len() < length {
            let start = bytes.len();
            bytes.resize(length.min(start + MAX_READ_BYTES), 0);
            self.fill(&mut bytes[start..], keep_waiting)?;
        }
        Ok(bytes)
    }

    /// Works like `read_exact`, but can go on after a timeout without losing bytes.
    fn fill(
        &mut self,
        mut buffer: &mut [u8],
        keep_waiting: &mut KeepWaiting<'_>,
    ) -> io::Result<()> {
        while !buffer.is_empty() {
            match self.0.read(buffer) {
                Ok(0) => return Err(io::Error::new(ErrorKind::UnexpectedEof, "connection closed")),
                Ok(read) => buffer = &mut buffer[read..],
                Err(error) => match error.kind() {
                    ErrorKind::Interrupted => {}
                    ErrorKind::WouldBlock | ErrorKind::TimedOut if keep_waiting() => {}
                    ErrorKind::WouldBlock | ErrorKind::TimedOut => {
                        return Err(io::Error::new(ErrorKind::TimedOut, "no response"));
                    }
                    _ => return Err(error),
                },
            }
        }
        Ok(())
    }
}
