//! Subscribers that count the bytes they receive, and discard them.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::net::{RecvFlags, recv};

use super::fail;
use crate::BenchError;

/// Fewer bytes hold no row.
const MIN_ROW_BYTES: u64 = 100;

/// Connections that subscribe to tables. One thread reads them all.
pub struct Subscribers {
    stop: Arc<AtomicBool>,
    reader: JoinHandle<Result<Vec<u64>, rustix::io::Errno>>,
}

impl Subscribers {
    /// Returns once all of them are subscribed.
    pub fn start(server: SocketAddr, count: usize, tables: &str) -> Result<Self, BenchError> {
        let connect = |_| connect(server, tables);
        let streams: Vec<TcpStream> = (0..count).map(connect).collect::<Result<_, _>>()?;
        let poll = epoll::create(CreateFlags::CLOEXEC).map_err(fail)?;
        for (index, stream) in streams.iter().enumerate() {
            epoll::add(&poll, stream, EventData::new_u64(index as u64), EventFlags::IN)
                .map_err(fail)?;
        }
        let stop = Arc::new(AtomicBool::new(false));
        let reader_stop = stop.clone();
        let reader = std::thread::spawn(move || read(&poll, &streams, &reader_stop));
        Ok(Self { stop, reader })
    }

    /// Disconnects them, and returns the bytes that one has received on average.
    ///
    /// # Errors
    /// One received nothing.
    pub fn end(self) -> Result<u64, BenchError> {
        self.stop.store(true, Ordering::Relaxed);
        let bytes = self.reader.join().map_err(|_| fail("a thread panicked"))?.map_err(fail)?;
        if bytes.iter().any(|bytes| *bytes < MIN_ROW_BYTES) {
            return Err(fail("a subscriber got no rows"));
        }
        Ok(bytes.iter().sum::<u64>() / bytes.len() as u64)
    }
}

fn connect(server: SocketAddr, tables: &str) -> Result<TcpStream, BenchError> {
    let mut stream = TcpStream::connect(server).map_err(fail)?;
    let request = format!(
        "GET /api/v1/subscribe?tables={tables} HTTP/1.1\r\nhost: {server}\r\nconnection: upgrade\r\n\
         upgrade: websocket\r\nsec-websocket-version: 13\r\nsec-websocket-key: dGlkZXdpcmUgYmVuY2hlcw==\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).map_err(fail)?;

    // Nothing follows the response head until rows are written.
    let mut head = BufReader::new(&stream).lines();
    let status = head.next().transpose().map_err(fail)?.unwrap_or_default();
    if !status.contains(" 101 ") {
        return Err(fail(format!("cannot subscribe: {status}")));
    }
    for line in head {
        if line.map_err(fail)?.is_empty() {
            break;
        }
    }
    stream.set_nonblocking(true).map_err(fail)?;
    Ok(stream)
}

/// Reads until `stop` is set, and returns how many bytes each stream has had.
fn read(
    poll: &OwnedFd,
    streams: &[TcpStream],
    stop: &AtomicBool,
) -> Result<Vec<u64>, rustix::io::Errno> {
    let mut bytes = vec![0; streams.len()];
    let mut buffer = vec![0; 1 << 20];
    let mut ready = Vec::with_capacity(streams.len());
    let timeout = Duration::from_millis(10).try_into().ok();
    while !stop.load(Ordering::Relaxed) {
        epoll::wait(poll, rustix::buffer::spare_capacity(&mut ready), timeout.as_ref())?;
        for event in ready.drain(..) {
            let index = event.data.u64() as usize;
            // The kernel discards the bytes without copying them: they would go over a network.
            let (_, count) = recv(&streams[index], &mut buffer[..], RecvFlags::TRUNC)?;
            bytes[index] += count as u64;
        }
    }
    Ok(bytes)
}
