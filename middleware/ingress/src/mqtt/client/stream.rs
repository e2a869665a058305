//! The TCP connection to a broker, with or without TLS.
//!
//! Once connected, the socket does not block. So a read can take all that has arrived, and waits
//! only if there is nothing.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustls::ClientConfig;

use super::POLL_INTERVAL;
use super::tls::handshake;
use crate::mqtt::url::BrokerUrl;

/// The time limit for connecting, for each step of the TLS handshake, and for a write.
const IO_TIMEOUT: Duration = Duration::from_secs(4);

/// How long the broker may take to close its side of the connection.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// The most that one read from the socket returns.
const CHUNK_BYTES: usize = 64 << 10;

/// [`BrokerStream::read`] returns once it has this much, even if more has arrived.
const MAX_READ_BYTES: usize = 1 << 20;

trait Duplex: Read + Write + Send {}

impl<T: Read + Write + Send> Duplex for T {}

pub(super) struct BrokerStream {
    /// The socket, or the TLS session on top of it.
    io: Box<dyn Duplex>,
    /// A second handle of the same socket, to wait on.
    socket: TcpStream,
    chunk: Box<[u8]>,
}

impl BrokerStream {
    pub fn connect(url: &BrokerUrl, tls: Option<&Arc<ClientConfig>>) -> io::Result<Self> {
        let socket = connect_tcp(url)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(IO_TIMEOUT))?;
        socket.set_write_timeout(Some(IO_TIMEOUT))?;

        let tcp = socket.try_clone()?;
        let io: Box<dyn Duplex> = match tls {
            None => Box::new(tcp),
            Some(config) => Box::new(handshake(tcp, &url.host, config)?),
        };

        // This applies to both handles, so it must follow the blocking handshake.
        socket.set_nonblocking(true)?;
        Ok(Self { io, socket, chunk: vec![0; CHUNK_BYTES].into() })
    }

    /// Appends what has arrived to `input`, or waits up to `timeout` for something. Returns the
    /// number of bytes, which is 0 after a timeout. The end of the stream is an error.
    pub fn read(&mut self, input: &mut Vec<u8>, timeout: Duration) -> io::Result<usize> {
        let count = self.read_available(input)?;
        if count > 0 {
            return Ok(count);
        }
        self.wait(PollFlags::IN, timeout);
        self.read_available(input)
    }

    fn read_available(&mut self, input: &mut Vec<u8>) -> io::Result<usize> {
        let mut total = 0;
        while total < MAX_READ_BYTES {
            match self.io.read(&mut self.chunk) {
                // What has been read is returned first. The next call meets a failure again.
                Ok(0) | Err(_) if total > 0 => break,
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(length) => {
                    input.extend_from_slice(&self.chunk[..length]);
                    total += length;
                }
                Err(error) => match error.kind() {
                    ErrorKind::WouldBlock | ErrorKind::Interrupted => break,
                    _ => return Err(error),
                },
            }
        }
        Ok(total)
    }

    /// Writes and flushes all of `bytes`.
    pub fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        let deadline = Instant::now() + IO_TIMEOUT;
        while !bytes.is_empty() {
            match self.io.write(bytes) {
                Ok(0) => self.wait_writable(deadline)?,
                Ok(length) => bytes = &bytes[length..],
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.wait_writable(deadline)?
                }
                Err(error) => return Err(error),
            }
        }

        // TLS may still hold some of them.
        while let Err(error) = self.io.flush() {
            if error.kind() != ErrorKind::WouldBlock {
                return Err(error);
            }
            self.wait_writable(deadline)?;
        }
        Ok(())
    }

    /// Reads until the peer closes. Closing with unread input would reset the connection, and
    /// discard the last acknowledgements.
    pub fn close(mut self) {
        let deadline = Instant::now() + CLOSE_TIMEOUT;
        let mut unread = Vec::new();
        while Instant::now() < deadline && self.read(&mut unread, POLL_INTERVAL).is_ok() {
            unread.clear();
        }
    }

    fn wait_writable(&self, deadline: Instant) -> io::Result<()> {
        if Instant::now() >= deadline {
            return Err(ErrorKind::TimedOut.into());
        }
        self.wait(PollFlags::OUT, POLL_INTERVAL);
        Ok(())
    }

    fn wait(&self, flags: PollFlags, timeout: Duration) {
        let timeout = Timespec::try_from(timeout).ok();
        // The next read or write reports a failure.
        let _ = poll(&mut [PollFd::new(&self.socket, flags)], timeout.as_ref());
    }
}

/// Tries the addresses of the host in turn.
fn connect_tcp(url: &BrokerUrl) -> io::Result<TcpStream> {
    let mut last_error = io::Error::other("the host has no address");
    for address in (url.host.as_str(), url.port).to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, IO_TIMEOUT) {
            Ok(socket) => return Ok(socket),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}
