//! AF_XDP: datagrams go from the driver into our memory, past the kernel's IP and socket layers.
//!
//! A small `program` on the interface picks out our datagrams, and redirects them to the AF_XDP
//! `socket` of their receive queue. All other traffic goes its usual way. So do our datagrams with
//! fragments, IP options or VLAN tags, which the *fallback* receives: an ordinary socket on the
//! same port.

mod bpf;
mod device;
pub(super) mod packet;
mod program;
mod ring;
mod socket;

use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags};
use rustix::net::sockopt::socket_error;

use super::interface::Interface;
use super::kernel::{self, BatchReceiver, SPIN_TIME};
use super::socket::local_address;
use super::{Datagram, DatagramSource};
use crate::ReceiveMethod;
use socket::XdpSocket;

// These flags of linux/if_link.h tell where the program runs.
const XDP_FLAGS_SKB_MODE: u32 = 1 << 1;
const XDP_FLAGS_DRV_MODE: u32 = 1 << 2;

/// How often the fallback is polled while the AF_XDP sockets are busy.
const FALLBACK_POLL_PERIOD: Duration = Duration::from_millis(5);

/// How long to wait for a queue that another socket has just released.
const QUEUE_RELEASE_TIMEOUT: Duration = Duration::from_millis(500);
const QUEUE_RETRY_DELAY: Duration = Duration::from_millis(5);

/// Each packet is received into one *chunk* of memory, which has one of these sizes.
const CHUNK_SIZES: [u32; 2] = [2048, 4096];

/// Beside an IP packet, a chunk holds the kernel's headroom, and the Ethernet and VLAN headers.
const CHUNK_OVERHEAD_BYTES: u32 = 256 + 22;

/// Queues beyond this number get no socket, and their datagrams go to the fallback.
const MAX_QUEUES: u32 = 64;

/// Where the program runs.
#[derive(Clone, Copy)]
pub(super) enum XdpMode {
    /// The driver runs it, and must support XDP.
    Native,
    /// The kernel runs it behind the driver, which works with any network card.
    Generic,
}

impl XdpMode {
    pub fn receive_method(self) -> ReceiveMethod {
        match self {
            Self::Native => ReceiveMethod::XdpNative,
            Self::Generic => ReceiveMethod::XdpGeneric,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Native => "AF_XDP native",
            Self::Generic => "AF_XDP generic",
        }
    }

    fn attach_flags(self) -> u32 {
        match self {
            Self::Native => XDP_FLAGS_DRV_MODE,
            Self::Generic => XDP_FLAGS_SKB_MODE,
        }
    }

    fn bind_flags(self) -> u16 {
        match self {
            // Without flags the kernel uses zero-copy where the driver has it.
            Self::Native => 0,
            Self::Generic => libc::XDP_COPY,
        }
    }
}

/// The program on an interface, and the sockets that it feeds.
pub(super) struct XdpAttachment {
    // The link is dropped first, which detaches the program before its sockets close.
    _link: OwnedFd,
    sockets: Vec<XdpSocket>,
    mode: XdpMode,
    interface_name: String,
}

impl XdpAttachment {
    /// Takes over the datagrams that are sent to one of `addresses` at the port of `fallback`.
    pub fn attach(
        fallback: &UdpSocket,
        interface: &Interface,
        addresses: &[Ipv4Addr],
        mode: XdpMode,
    ) -> io::Result<Self> {
        if addresses.is_empty() || addresses.len() > program::MAX_ADDRESSES {
            let text =
                format!("the interface has no address, or more than {}", program::MAX_ADDRESSES);
            return Err(io::Error::other(text));
        }
        let chunk_size = chunk_size_for(device::mtu(fallback, interface)?)?;
        let queue_count = device::receive_queue_count(fallback, interface)?.min(MAX_QUEUES);

        let map = bpf::create_socket_map(queue_count)?;
        let port = local_address(fallback)?.port();
        let program = bpf::load(&program::filter(addresses, port, map.as_raw_fd()))?;

        // The program is attached before the sockets are bound, since drivers make their queues
        // ready in this order. Until a queue has its socket, its datagrams go to the fallback.
        let mut attachment = Self {
            _link: bpf::attach(program.as_fd(), interface.index, mode.attach_flags())?,
            sockets: Vec::new(),
            mode,
            interface_name: interface.name.clone(),
        };
        for queue in 0..queue_count {
            let socket = bind_when_free(interface.index, queue, chunk_size, mode.bind_flags())?;
            bpf::set_socket(map.as_fd(), queue, socket.as_fd())?;
            attachment.sockets.push(socket);
        }
        Ok(attachment)
    }

    /// Describes the receive method for the log and the counters.
    pub fn description(&self) -> String {
        let is_zero_copy = self.sockets.iter().all(XdpSocket::is_zero_copy);
        let copying = if is_zero_copy { "zero-copy" } else { "copy mode" };
        format!("{} ({copying}) on {}", self.mode.name(), self.interface_name)
    }

    /// Takes a batch from each queue, without waiting. Returns the number of packets.
    fn receive_batches(&mut self, take: &mut dyn FnMut(Datagram<'_>)) -> usize {
        let mut count = 0;
        for socket in &mut self.sockets {
            count += socket.receive(take);
        }
        count
    }
}

fn chunk_size_for(mtu: u32) -> io::Result<u32> {
    let needed = mtu + CHUNK_OVERHEAD_BYTES;
    let size = CHUNK_SIZES.into_iter().find(|size| needed <= *size);
    size.ok_or_else(|| io::Error::other("its packets are longer than 3,800 bytes (MTU)"))
}

/// Binds a socket to a queue. The queue stays busy for a moment after an earlier socket is closed,
/// since the kernel takes it back in the background.
fn bind_when_free(
    interface: u32,
    queue: u32,
    chunk_size: u32,
    flags: u16,
) -> io::Result<XdpSocket> {
    let start = Instant::now();
    loop {
        let result = XdpSocket::bind(interface, queue, chunk_size, flags);
        let is_busy = matches!(&result, Err(error) if error.kind() == io::ErrorKind::ResourceBusy);
        if !is_busy || start.elapsed() >= QUEUE_RELEASE_TIMEOUT {
            return result;
        }
        std::thread::sleep(QUEUE_RETRY_DELAY);
    }
}

/// Receives from the AF_XDP sockets and the fallback together.
pub(super) struct XdpReceiver {
    xdp: XdpAttachment,
    fallback: BatchReceiver,
    last_fallback_poll: Instant,
}

impl XdpReceiver {
    pub fn new(xdp: XdpAttachment, fallback: UdpSocket) -> Self {
        Self { xdp, fallback: BatchReceiver::new(fallback), last_fallback_poll: Instant::now() }
    }

    /// Sleeps until any socket has input. Returns false if none has after `timeout`.
    fn wait_readable(&self, timeout: Duration) -> io::Result<bool> {
        let mut fds: Vec<_> =
            self.xdp.sockets.iter().map(|socket| PollFd::new(socket, PollFlags::IN)).collect();
        fds.push(PollFd::new(self.fallback.socket(), PollFlags::IN));
        kernel::wait_readable(&mut fds, timeout)
    }
}

impl DatagramSource for XdpReceiver {
    fn receive(
        &mut self,
        timeout: Duration,
        take: &mut dyn FnMut(Datagram<'_>),
    ) -> io::Result<usize> {
        // Unlike the AF_XDP sockets, the fallback costs a system call, so it is polled less often.
        let now = Instant::now();
        let is_fallback_due = now.duration_since(self.last_fallback_poll) >= FALLBACK_POLL_PERIOD;
        if is_fallback_due || timeout.is_zero() {
            self.last_fallback_poll = now;
            let count = self.fallback.receive_batch(take)?;
            if count > 0 {
                return Ok(count + self.xdp.receive_batches(take));
            }
        }

        let count = kernel::spin(timeout, || Ok(self.xdp.receive_batches(take)))?;
        if count > 0 {
            return Ok(count);
        }

        if !self.wait_readable(timeout.saturating_sub(SPIN_TIME))? {
            // An interface that is gone sends no wake-up, and only leaves an error on its sockets.
            for socket in &self.xdp.sockets {
                socket_error(socket)??;
            }
            return Ok(0);
        }
        self.last_fallback_poll = Instant::now();
        Ok(self.xdp.receive_batches(take) + self.fallback.receive_batch(take)?)
    }

    fn dropped(&self) -> u64 {
        let dropped_by_xdp: u64 = self.xdp.sockets.iter().map(XdpSocket::dropped).sum();
        dropped_by_xdp + self.fallback.dropped()
    }

    fn damaged(&self) -> u64 {
        self.xdp.sockets.iter().map(XdpSocket::damaged).sum()
    }
}
