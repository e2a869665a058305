//! An AF_XDP socket for receiving, with its memory.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

use super::packet;
use super::ring::{Mapping, Ring};
use crate::sockopt::{get, set};
use crate::udp::Datagram;

/// Frames the kernel has to fill, and as many that may wait for us, rounded.
const FRAMES: u32 = 4096;
const BATCH: u32 = 64;

/// One receive queue.
pub struct Socket {
    // Drop order: the socket, then its memory.
    fd: OwnedFd,
    received: Ring<libc::xdp_desc>,
    to_fill: Ring<u64>,
    memory: Mapping,
    /// The frame size minus one: the mask of an address's offset within its frame.
    within_frame: u64,
    damaged: u64,
}

impl Socket {
    /// Makes a socket with frames of `frame_size` bytes (2048 or 4096) and binds it to a queue.
    /// `flags` are those of `sockaddr_xdp`.
    pub fn bind(interface: u32, queue: u32, frame_size: u32, flags: u16) -> io::Result<Self> {
        // SAFETY: no pointers; the descriptor is checked below.
        let fd = unsafe { libc::socket(libc::AF_XDP, libc::SOCK_RAW | libc::SOCK_CLOEXEC, 0) };
        if fd < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the successful call created this descriptor, and we are its only owner.
        let fd = unsafe { OwnedFd::from_raw_fd(fd) };
        let memory = Mapping::anonymous(FRAMES as usize * frame_size as usize)?;
        let region = libc::xdp_umem_reg {
            addr: memory.address(),
            len: memory.length() as u64,
            chunk_size: frame_size,
            headroom: 0,
            flags: 0,
            tx_metadata_len: 0,
        };
        set(&fd, libc::SOL_XDP, libc::XDP_UMEM_REG, &region)?;
        set(&fd, libc::SOL_XDP, libc::XDP_UMEM_FILL_RING, &FRAMES)?;
        // Nothing is sent, but the kernel wants the ring of what was.
        set(&fd, libc::SOL_XDP, libc::XDP_UMEM_COMPLETION_RING, &64_u32)?;
        set(&fd, libc::SOL_XDP, libc::XDP_RX_RING, &FRAMES)?;
        let offsets: libc::xdp_mmap_offsets = get(&fd, libc::SOL_XDP, libc::XDP_MMAP_OFFSETS)?;
        let received = Ring::map(&fd, FRAMES, libc::XDP_PGOFF_RX_RING as u64, &offsets.rx)?;
        let mut to_fill = Ring::map(&fd, FRAMES, libc::XDP_UMEM_PGOFF_FILL_RING, &offsets.fr)?;
        for i in 0..FRAMES {
            to_fill.set(i, u64::from(i) * u64::from(frame_size));
        }
        to_fill.submit(FRAMES);
        let address = libc::sockaddr_xdp {
            sxdp_family: libc::AF_XDP as u16,
            sxdp_flags: flags,
            sxdp_ifindex: interface,
            sxdp_queue_id: queue,
            sxdp_shared_umem_fd: 0,
        };
        // SAFETY: the kernel reads the address, whose size is given.
        let result = unsafe {
            libc::bind(
                fd.as_raw_fd(),
                (&raw const address).cast(),
                size_of::<libc::sockaddr_xdp>() as libc::socklen_t,
            )
        };
        if result != 0 {
            return Err(io::Error::last_os_error());
        }
        let within_frame = u64::from(frame_size) - 1;
        Ok(Self { fd, received, to_fill, memory, within_frame, damaged: 0 })
    }

    /// Whether the driver writes into our memory itself.
    pub fn is_zero_copy(&self) -> bool {
        let options = get::<libc::xdp_options>(&self.fd, libc::SOL_XDP, libc::XDP_OPTIONS);
        options.is_ok_and(|options| options.flags & libc::XDP_OPTIONS_ZEROCOPY != 0)
    }

    /// Calls `take` for each received datagram. Returns the number of frames.
    pub fn receive(&mut self, take: &mut dyn FnMut(Datagram<'_>)) -> usize {
        let count = self.received.available(BATCH);
        if count == 0 {
            return 0;
        }
        for ahead in 0..count {
            let frame = self.received.peek(ahead);
            // SAFETY: the kernel has handed this frame to us and does not write to it before we put
            // it onto the fill ring, below.
            let bytes = unsafe { self.memory.bytes(frame.addr, frame.len) };
            match bytes.and_then(packet::datagram) {
                Some(datagram) => take(datagram),
                None => self.damaged += 1,
            }
        }
        // The ring has one entry per frame, so every frame fits.
        let free = self.to_fill.free(count);
        for ahead in 0..free {
            let start = self.received.peek(ahead).addr & !self.within_frame;
            self.to_fill.set(ahead, start);
        }
        self.to_fill.submit(free);
        self.received.release(count);
        count as usize
    }

    /// Frames dropped because we were too slow.
    pub fn dropped(&self) -> u64 {
        let counts = get::<libc::xdp_statistics>(&self.fd, libc::SOL_XDP, libc::XDP_STATISTICS);
        counts.map_or(0, |counts| counts.rx_dropped + counts.rx_ring_full)
    }

    /// Frames with wrong lengths or checksums.
    pub fn damaged(&self) -> u64 {
        self.damaged
    }
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}
