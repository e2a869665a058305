//! Captures the packets of all interfaces, so that a test can see what an eavesdropper would.

use std::num::NonZeroU32;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{AddressFamily, Protocol, RecvFlags, SocketFlags, SocketType, recv, socket_with};

/// The protocol number that selects every packet, in network byte order.
const ETH_P_ALL: u32 = (3u16.to_be()) as u32;

/// A capture ends by itself beyond this size.
const MAX_PACKETS: usize = 100_000;

/// A running capture.
pub struct PacketCapture {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<Vec<Vec<u8>>>,
}

impl PacketCapture {
    /// Starts to capture. Where that is not permitted, it reports the test as skipped and returns
    /// `None`.
    pub fn tap() -> Option<Self> {
        let protocol = NonZeroU32::new(ETH_P_ALL).map(Protocol::from_raw);
        let flags = SocketFlags::CLOEXEC;
        let socket = match socket_with(AddressFamily::PACKET, SocketType::RAW, flags, protocol) {
            Ok(socket) => socket,
            Err(error) => {
                tidewire_skip::skip!("the wire cannot be listened to ({error}; it takes root)");
                return None;
            }
        };

        let stop = Arc::new(AtomicBool::new(false));
        let thread = std::thread::spawn({
            let stop = stop.clone();
            move || collect(&socket, &stop)
        });
        Some(Self { stop, thread })
    }

    /// Ends the capture and returns its packets.
    pub fn packets(self) -> Vec<Vec<u8>> {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().unwrap()
    }
}

fn collect(socket: &OwnedFd, stop: &AtomicBool) -> Vec<Vec<u8>> {
    let mut packets = Vec::new();
    let mut buffer = vec![0; 1 << 17];
    let poll_timeout = Timespec { tv_sec: 0, tv_nsec: 20_000_000 };
    loop {
        let ready = poll(&mut [PollFd::new(socket, PollFlags::IN)], Some(&poll_timeout)).unwrap();
        if ready == 0 {
            // Stop only when the socket is idle, so that no queued packet is left out.
            if stop.load(Ordering::Relaxed) {
                return packets;
            }
            continue;
        }

        let (_, length) = recv(socket, &mut buffer[..], RecvFlags::empty()).unwrap();
        packets.push(buffer[..length].to_vec());
        if packets.len() > MAX_PACKETS {
            return packets;
        }
    }
}

/// How many of `packets` have `text` in them.
pub fn count_containing(packets: &[Vec<u8>], text: &str) -> usize {
    let contains_text =
        |packet: &&Vec<u8>| packet.windows(text.len()).any(|part| part == text.as_bytes());
    packets.iter().filter(contains_text).count()
}
