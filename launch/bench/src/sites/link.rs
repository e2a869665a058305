//! Simulates a slow link as a TCP proxy on loopback. Its queue never drops anything, which is the
//! worst case for live samples.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};

use super::{fail, free_port};
use crate::BenchError;

// These are the payload and the headers of a full TCP packet on Ethernet.
const PACKET_BYTES: usize = 1448;
const HEADER_BYTES: usize = 66;

/// Forwards connections from one port to another, once it is open.
pub struct Link {
    pub from: u16,
    pub to: u16,
    state: Arc<LinkState>,
}

struct LinkState {
    bytes_per_second: f64,
    delay: Duration,
    is_open: AtomicBool,
    has_ended: AtomicBool,
    outbound_bytes: AtomicU64,
    all_bytes: AtomicU64,
}

#[derive(Clone, Copy, PartialEq)]
enum Direction {
    /// The bytes come from the side that has connected.
    Outbound,
    Inbound,
}

struct Packet {
    arrival: Instant,
    bytes: Vec<u8>,
}

impl Link {
    pub fn new(bytes_per_second: f64, delay: Duration) -> Result<Self, BenchError> {
        let listener = TcpListener::bind("127.0.0.1:0").map_err(fail)?;
        let from = listener.local_addr().map_err(fail)?.port();
        let to = free_port()?;
        let state = Arc::new(LinkState {
            bytes_per_second,
            delay,
            is_open: false.into(),
            has_ended: false.into(),
            outbound_bytes: 0.into(),
            all_bytes: 0.into(),
        });

        let acceptor = state.clone();
        std::thread::spawn(move || acceptor.accept(&listener, to));
        Ok(Self { from, to, state })
    }

    pub fn open(&self) {
        self.state.is_open.store(true, Ordering::Relaxed);
    }

    /// Returns the outbound bytes so far, including the headers that their packets would have.
    pub fn carried(&self) -> u64 {
        self.state.outbound_bytes.load(Ordering::Relaxed)
    }

    /// Returns the bytes of both directions so far. It adds an empty packet for each one that was
    /// sent, which is how TCP acknowledges on a quiet link.
    pub fn carried_both_ways(&self) -> u64 {
        self.state.all_bytes.load(Ordering::Relaxed)
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.state.has_ended.store(true, Ordering::Relaxed);
        // A connection wakes the accepting thread, which then sees the flag.
        let _ = TcpStream::connect(("127.0.0.1", self.from));
    }
}

impl LinkState {
    fn accept(self: &Arc<Self>, listener: &TcpListener, to: u16) {
        for near in listener.incoming().flatten() {
            if self.has_ended.load(Ordering::Relaxed) {
                return;
            }
            if self.is_open.load(Ordering::Relaxed) {
                // After a failure, the bridge connects again.
                let _ = self.connect(near, to);
            }
        }
    }

    fn connect(self: &Arc<Self>, near: TcpStream, to: u16) -> io::Result<()> {
        let far = TcpStream::connect(("127.0.0.1", to))?;
        self.forward(near.try_clone()?, far.try_clone()?, Direction::Outbound)?;
        self.forward(far, near, Direction::Inbound)
    }

    fn forward(
        self: &Arc<Self>,
        from: TcpStream,
        to: TcpStream,
        direction: Direction,
    ) -> io::Result<()> {
        to.set_nodelay(true)?;
        let (packets, queue) = mpsc::channel();
        let state = self.clone();
        std::thread::spawn(move || state.enqueue(from, &packets, direction));
        std::thread::spawn(move || deliver(&queue, to));
        Ok(())
    }

    /// Reads packets as fast as they come, and computes when each would leave the link.
    fn enqueue(&self, mut from: TcpStream, packets: &Sender<Packet>, direction: Direction) {
        let mut buffer = [0; PACKET_BYTES];
        let mut busy_until = Instant::now();
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            let wire_bytes = length + HEADER_BYTES;
            let transmission = Duration::from_secs_f64(wire_bytes as f64 / self.bytes_per_second);
            busy_until = busy_until.max(Instant::now()) + transmission;
            self.all_bytes.fetch_add((wire_bytes + HEADER_BYTES) as u64, Ordering::Relaxed);
            if direction == Direction::Outbound {
                self.outbound_bytes.fetch_add(wire_bytes as u64, Ordering::Relaxed);
            }

            let packet =
                Packet { arrival: busy_until + self.delay, bytes: buffer[..length].to_vec() };
            if packets.send(packet).is_err() {
                break;
            }
        }
    }
}

fn deliver(queue: &Receiver<Packet>, mut to: TcpStream) {
    for packet in queue {
        std::thread::sleep(packet.arrival.saturating_duration_since(Instant::now()));
        if to.write_all(&packet.bytes).is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Both);
}
