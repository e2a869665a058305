//! Frames on a blocking socket: a length as `u32`, then that many bytes.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// A frame's buffer grows by at most this much before the bytes have arrived.
const MAX_READ_BYTES: usize = 16 << 20;

/// Called after each read timeout. Returns whether to wait longer.
pub(crate) type KeepWaiting<'a> = dyn FnMut() -> bool + 'a;

#[derive(Debug)]
pub(crate) struct Connection(TcpStream);

pub(crate) fn encode(message: &impl Serialize) -> io::Result<Vec<u8>> {
    postcard::to_extend(message, Vec::new()).map_err(io::Error::other)
}

impl Connection {
    pub fn new(stream: TcpStream, read: Duration, write: Duration) -> io::Result<Self> {
        stream.set_nonblocking(false)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(read))?;
        stream.set_write_timeout(Some(write))?;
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

    pub fn receive<T: DeserializeOwned>(&mut self, waits: &mut KeepWaiting<'_>) -> io::Result<T> {
        postcard::from_bytes(&self.receive_bytes(waits)?).map_err(io::Error::other)
    }

    pub fn receive_bytes(&mut self, waits: &mut KeepWaiting<'_>) -> io::Result<Vec<u8>> {
        let mut length = [0; 4];
        self.fill(&mut length, waits)?;
        let (length, mut bytes) = (u32::from_le_bytes(length) as usize, Vec::new());
        while bytes.len() < length {
            let start = bytes.len();
            bytes.resize(length.min(start + MAX_READ_BYTES), 0);
            self.fill(&mut bytes[start..], waits)?;
        }
        Ok(bytes)
    }

    fn fill(&mut self, mut buffer: &mut [u8], waits: &mut KeepWaiting<'_>) -> io::Result<()> {
        while !buffer.is_empty() {
            match self.0.read(buffer) {
                Ok(0) => return Err(io::Error::new(ErrorKind::UnexpectedEof, "connection closed")),
                Ok(read) => buffer = &mut buffer[read..],
                Err(error) => match error.kind() {
                    ErrorKind::Interrupted => {}
                    ErrorKind::WouldBlock | ErrorKind::TimedOut if waits() => {}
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
