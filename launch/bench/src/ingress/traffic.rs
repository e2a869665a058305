//! A cheap sender: prebuilt Ethernet frames, many per system call.

use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};

use tidewire_ingress::testing::Pair;

/// Datagrams in one call.
pub const BURST: usize = 32;

const ETHERNET_HEADER_BYTES: u16 = 14;
const IP_HEADER_BYTES: u16 = 20;
const UDP_HEADER_BYTES: u16 = 8;
const PAYLOAD_OFFSET: usize = (ETHERNET_HEADER_BYTES + IP_HEADER_BYTES + UDP_HEADER_BYTES) as usize;

const ETHERTYPE_IPV4: [u8; 2] = [0x08, 0x00];
const SOURCE_PORT: u16 = 5000;
const DESTINATION_PORT: u16 = 7500;

/// Sends UDP datagrams from 10.9.0.2 to 10.9.0.1:7500 past the IP stack (AF_PACKET).
pub struct Sender {
    fd: OwnedFd,
    frames: Vec<Vec<u8>>,
}

impl Sender {
    /// Opens a socket for datagrams of `size` bytes on `link`, in the namespace of the calling
    /// thread.
    pub fn new(link: &str, size: usize) -> io::Result<Self> {
        // SAFETY: the call takes only integers.
        let fd = unsafe { libc::socket(libc::AF_PACKET, libc::SOCK_RAW | libc::SOCK_CLOEXEC, 0) };
        if fd < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the successful call created this descriptor, and nothing else owns it.
        let fd = unsafe { OwnedFd::from_raw_fd(fd) };

        let name = std::ffi::CString::new(link)?;
        // SAFETY: the name ends with a NUL and outlives the call.
        let index = unsafe { libc::if_nametoindex(name.as_ptr()) };
        // SAFETY: the struct has only integers and bytes, for which zero is valid.
        let mut address: libc::sockaddr_ll = unsafe { std::mem::zeroed() };
        address.sll_family = libc::AF_PACKET as u16;
        address.sll_ifindex = index.cast_signed();
        // SAFETY: the address has the length given and outlives the call.
        let bound = unsafe {
            libc::bind(
                fd.as_raw_fd(),
                (&raw const address).cast(),
                size_of::<libc::sockaddr_ll>() as libc::socklen_t,
            )
        };

        let enabled: libc::c_int = 1;
        // SAFETY: the option's value is the `c_int` pointed to, whose size is given.
        let bypassed = unsafe {
            libc::setsockopt(
                fd.as_raw_fd(),
                libc::SOL_PACKET,
                libc::PACKET_QDISC_BYPASS,
                (&raw const enabled).cast(),
                size_of::<libc::c_int>() as libc::socklen_t,
            )
        };
        if bound != 0 || bypassed != 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(Self { fd, frames: vec![frame(size); BURST] })
    }

    /// Sends to an unused MAC address from now on.
    pub fn use_unknown_mac(&mut self) {
        for frame in &mut self.frames {
            // This is the last byte of the destination.
            frame[5] = 0xee;
        }
    }

    /// Sends [`BURST`] datagrams.
    pub fn burst(&mut self) -> io::Result<()> {
        let mut parts: Vec<libc::iovec> = self
            .frames
            .iter_mut()
            .map(|frame| libc::iovec { iov_base: frame.as_mut_ptr().cast(), iov_len: frame.len() })
            .collect();
        let mut messages: Vec<libc::mmsghdr> = parts
            .iter_mut()
            .map(|part| {
                // SAFETY: the struct has only integers and pointers, for which zero is valid.
                let mut message: libc::mmsghdr = unsafe { std::mem::zeroed() };
                message.msg_hdr.msg_iov = &raw mut *part;
                message.msg_hdr.msg_iovlen = 1;
                message
            })
            .collect();

        let mut sent = 0;
        while sent < messages.len() {
            let rest = &mut messages[sent..];
            // SAFETY: each message points to one part, which points to a whole frame; all of them
            // outlive the call.
            let count = unsafe {
                libc::sendmmsg(
                    self.fd.as_raw_fd(),
                    rest.as_mut_ptr(),
                    rest.len() as libc::c_uint,
                    0,
                )
            };
            match usize::try_from(count) {
                Ok(count) => sent += count,
                Err(_) => {
                    let error = io::Error::last_os_error();
                    // ENOBUFS: the far end's queue is full; nothing was sent.
                    if error.raw_os_error() != Some(libc::ENOBUFS) {
                        return Err(error);
                    }
                }
            }
        }
        Ok(())
    }

    /// Sends one datagram that begins with `start`.
    pub fn send_one(&mut self, start: &[u8; 8]) -> io::Result<()> {
        let frame = &mut self.frames[0];
        frame[PAYLOAD_OFFSET..PAYLOAD_OFFSET + 8].copy_from_slice(start);
        // SAFETY: the frame has the length given and outlives the call.
        let sent =
            unsafe { libc::send(self.fd.as_raw_fd(), frame.as_ptr().cast(), frame.len(), 0) };
        if sent < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
    }
}

/// A datagram of `size` bytes with all headers; the UDP checksum is left out, as IPv4 allows.
fn frame(size: usize) -> Vec<u8> {
    let udp_length = size as u16 + UDP_HEADER_BYTES;
    let udp_header = [SOURCE_PORT, DESTINATION_PORT, udp_length, 0];

    let mut frame = [&Pair::MAC_HERE[..], &Pair::MAC_THERE, &ETHERTYPE_IPV4].concat();
    frame.extend(ip_header(udp_length));
    frame.extend(udp_header.into_iter().flat_map(u16::to_be_bytes));
    frame.resize(PAYLOAD_OFFSET + size, 7);
    frame
}

fn ip_header(udp_length: u16) -> Vec<u8> {
    let mut header = vec![0x45, 0]; // version 4, no options
    header.extend((udp_length + IP_HEADER_BYTES).to_be_bytes());
    header.extend([0, 1, 0x40, 0]); // identification, "don't fragment"
    header.extend([64, 17, 0, 0]); // time to live, UDP, room for the checksum
    header.extend([10, 9, 0, 2]); // source
    header.extend([10, 9, 0, 1]); // destination

    let words = header.chunks(2).map(|pair| u16::from_be_bytes([pair[0], pair[1]]));
    let sum: u32 = words.map(u32::from).sum();
    let checksum = !((sum & 0xffff) + (sum >> 16)) as u16;
    header[10..12].copy_from_slice(&checksum.to_be_bytes());
    header
}
