//! An AF_XDP socket, which receives the packets of one queue of a network interface.
//!
//! Its memory (the UMEM) is divided into *chunks* for one packet each, which go round in a circle.
//! We put empty chunks on the *fill ring*. The kernel writes a packet into one, and puts it on the
//! *receive ring*. We read the packet in place, and put the chunk on the fill ring again.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

use super::packet;
use super::ring::{MappedMemory, Ring};
use crate::sockopt::{get, set};
use crate::udp::Datagram;

/// The number of chunks, and also the size of both rings, which must be a power of two.
const CHUNK_COUNT: u32 = 4096;

/// Nothing is sent, but the kernel insists on a ring for the chunks that have been.
const COMPLETION_RING_SIZE: u32 = 64;

/// The most packets that one call of [`XdpSocket::receive`] takes.
const BATCH_SIZE: u32 = 64;

pub struct XdpSocket {
    // The socket is declared first, so that it is closed before its memory is unmapped.
    fd: OwnedFd,
    receive_ring: Ring<libc::xdp_desc>,
    /// Each entry is the offset of a chunk in `memory`.
    fill_ring: Ring<u64>,
    memory: MappedMemory,
    /// The chunk size minus one: the bits of an address that are its offset within its chunk.
    chunk_offset_mask: u64,
    damaged: u64,
}

impl XdpSocket {
    /// Creates a socket with chunks of `chunk_size` bytes (2048 or 4096), and binds it to a queue.
    /// `flags` are those of `sockaddr_xdp`.
    pub fn bind(interface: u32, queue: u32, chunk_size: u32, flags: u16) -> io::Result<Self> {
        let fd = create_socket()?;
        let memory = MappedMemory::anonymous(CHUNK_COUNT as usize * chunk_size as usize)?;
        register_memory(&fd, &memory, chunk_size)?;

        set(&fd, libc::SOL_XDP, libc::XDP_UMEM_FILL_RING, &CHUNK_COUNT)?;
        set(&fd, libc::SOL_XDP, libc::XDP_UMEM_COMPLETION_RING, &COMPLETION_RING_SIZE)?;
        set(&fd, libc::SOL_XDP, libc::XDP_RX_RING, &CHUNK_COUNT)?;
        let offsets: libc::xdp_mmap_offsets = get(&fd, libc::SOL_XDP, libc::XDP_MMAP_OFFSETS)?;
        let receive_ring =
            Ring::map(&fd, CHUNK_COUNT, libc::XDP_PGOFF_RX_RING as u64, &offsets.rx)?;
        let mut fill_ring =
            Ring::map(&fd, CHUNK_COUNT, libc::XDP_UMEM_PGOFF_FILL_RING, &offsets.fr)?;

        // At first the kernel has all chunks.
        for chunk in 0..CHUNK_COUNT {
            fill_ring.set(chunk, u64::from(chunk) * u64::from(chunk_size));
        }
        fill_ring.submit(CHUNK_COUNT);

        bind_to_queue(&fd, interface, queue, flags)?;
        let chunk_offset_mask = u64::from(chunk_size) - 1;
        Ok(Self { fd, receive_ring, fill_ring, memory, chunk_offset_mask, damaged: 0 })
    }

    /// Whether the driver writes into our memory itself.
    pub fn is_zero_copy(&self) -> bool {
        let options = get::<libc::xdp_options>(&self.fd, libc::SOL_XDP, libc::XDP_OPTIONS);
        options.is_ok_and(|options| options.flags & libc::XDP_OPTIONS_ZEROCOPY != 0)
    }

    /// Calls `take` for each datagram of a batch, without waiting. Returns the number of packets,
    /// including damaged ones.
    pub fn receive(&mut self, take: &mut dyn FnMut(Datagram<'_>)) -> usize {
        let count = self.receive_ring.available(BATCH_SIZE);
        if count == 0 {
            return 0;
        }

        for ahead in 0..count {
            let descriptor = self.receive_ring.peek(ahead);
            // SAFETY: the kernel has handed this chunk to us and does not write to it before we put
            // it onto the fill ring, below.
            let bytes = unsafe { self.memory.bytes(descriptor.addr, descriptor.len) };
            match bytes.and_then(packet::datagram) {
                Some(datagram) => take(datagram),
                None => self.damaged += 1,
            }
        }

        // The ring has one entry per chunk, so every chunk fits.
        let free = self.fill_ring.free(count);
        for ahead in 0..free {
            let chunk_start = self.receive_ring.peek(ahead).addr & !self.chunk_offset_mask;
            self.fill_ring.set(ahead, chunk_start);
        }
        self.fill_ring.submit(free);
        self.receive_ring.release(count);
        count as usize
    }

    /// Counts the packets that the kernel has dropped because we were too slow.
    pub fn dropped(&self) -> u64 {
        let counts = get::<libc::xdp_statistics>(&self.fd, libc::SOL_XDP, libc::XDP_STATISTICS);
        counts.map_or(0, |counts| counts.rx_dropped + counts.rx_ring_full)
    }

    /// Counts the packets with wrong lengths or checksums.
    pub fn damaged(&self) -> u64 {
        self.damaged
    }
}

impl AsFd for XdpSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

fn create_socket() -> io::Result<OwnedFd> {
    // SAFETY: the call takes no pointers, and its result is checked below.
    let fd = unsafe { libc::socket(libc::AF_XDP, libc::SOCK_RAW | libc::SOCK_CLOEXEC, 0) };
    if fd < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the successful call created this descriptor, and we are its only owner.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

fn register_memory(fd: &OwnedFd, memory: &MappedMemory, chunk_size: u32) -> io::Result<()> {
    let region = libc::xdp_umem_reg {
        addr: memory.address(),
        len: memory.length() as u64,
        chunk_size,
        headroom: 0,
        flags: 0,
        tx_metadata_len: 0,
    };
    set(fd, libc::SOL_XDP, libc::XDP_UMEM_REG, &region)
}

fn bind_to_queue(fd: &OwnedFd, interface: u32, queue: u32, flags: u16) -> io::Result<()> {
    let address = libc::sockaddr_xdp {
        sxdp_family: libc::AF_XDP as u16,
        sxdp_flags: flags,
        sxdp_ifindex: interface,
        sxdp_queue_id: queue,
        sxdp_shared_umem_fd: 0,
    };
    let size = size_of::<libc::sockaddr_xdp>() as libc::socklen_t;
    // SAFETY: the kernel reads the address, whose size is given.
    let result = unsafe { libc::bind(fd.as_raw_fd(), (&raw const address).cast(), size) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
