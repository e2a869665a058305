//! A slow link on loopback, with a queue that never drops anything: the worst for live samples.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::{BENCH, free_port};
use crate::BenchError;

/// Bytes of a packet's payload, and of its headers.
const PACKET_BYTES: usize = 1448;
const HEADER_BYTES: usize = 66;

/// Forwards from one port to another, once it is open.
pub struct Link {
    pub from: u16,
    pub to: u16,
    shared: Arc<Shared>,
}

struct Shared {
    rate: f64,
    delay: Duration,
    is_open: AtomicBool,
    has_ended: AtomicBool,
    carried: AtomicU64,
}

impl Link {
    pub fn new(rate: f64, delay: Duration) -> Result<Self, BenchError> {
        let fail = BenchError::of(BENCH);
        let listener = TcpListener::bind("127.0.0.1:0").map_err(|error| fail(&error))?;
        let (from, to) =
            (listener.local_addr().map_err(|error| fail(&error))?.port(), free_port()?);
        let shared = Arc::new(Shared {
            rate,
            delay,
            is_open: false.into(),
            has_ended: false.into(),
            carried: 0.into(),
        });
        let own = shared.clone();
        std::thread::spawn(move || {
            for near in
                listener.incoming().flatten().take_while(|_| !own.has_ended.load(Ordering::Relaxed))
            {
                if own.is_open.load(Ordering::Relaxed) {
                    // The bridge tries again.
                    let _ = TcpStream::connect(("127.0.0.1", to)).and_then(|far| {
                        own.forward(near.try_clone()?, far.try_clone()?, true)?;
                        own.forward(far, near, false)
                    });
                }
            }
        });
        Ok(Self { from, to, shared })
    }

    pub fn open(&self) {
        self.shared.is_open.store(true, Ordering::Relaxed);
    }

    /// Bytes forwarded, including the headers that their packets would have.
    pub fn carried(&self) -> u64 {
        self.shared.carried.load(Ordering::Relaxed)
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.shared.has_ended.store(true, Ordering::Relaxed);
        let _ = TcpStream::connect(("127.0.0.1", self.from));
    }
}

impl Shared {
    fn forward(
        self: &Arc<Self>,
        mut from: TcpStream,
        mut to: TcpStream,
        is_counted: bool,
    ) -> std::io::Result<()> {
        to.set_nodelay(true)?;
        let ((packets, queue), own) =
            (std::sync::mpsc::channel::<(Instant, Vec<u8>)>(), self.clone());
        std::thread::spawn(move || {
            let (mut packet, mut free) = ([0; PACKET_BYTES], Instant::now());
            while let Ok(len @ 1..) = from.read(&mut packet) {
                free = free.max(Instant::now())
                    + Duration::from_secs_f64((len + HEADER_BYTES) as f64 / own.rate);
                own.carried.fetch_add(
                    if is_counted { (len + HEADER_BYTES) as u64 } else { 0 },
                    Ordering::Relaxed,
                );
                if packets.send((free + own.delay, packet[..len].to_vec())).is_err() {
                    break;
                }
            }
        });
        std::thread::spawn(move || {
            let _ = queue.iter().try_for_each(|(due, packet)| {
                std::thread::sleep(due.saturating_duration_since(Instant::now()));
                to.write_all(&packet)
            });
            let _ = to.shutdown(Shutdown::Both);
        });
        Ok(())
    }
}
