//! Asks the kernel what AF_XDP must know of a network interface: its receive queues and its MTU.
//!
//! Both are ioctls, for which any socket serves as the handle.

use std::io;
use std::net::UdpSocket;
use std::os::fd::AsRawFd;

use crate::udp::interface::Interface;

/// struct ethtool_channels (linux/ethtool.h).
#[repr(C)]
#[derive(Default)]
struct EthtoolChannels {
    command: u32,
    max_rx: u32,
    max_tx: u32,
    max_other: u32,
    max_combined: u32,
    rx: u32,
    tx: u32,
    other: u32,
    combined: u32,
}

/// The command that fills in an [`EthtoolChannels`].
const ETHTOOL_GCHANNELS: u32 = 0x3c;

/// Returns the argument of an ioctl that names the interface, and is otherwise zero.
fn request_for(interface: &Interface) -> io::Result<libc::ifreq> {
    // SAFETY: the struct has only numbers, bytes and pointers, and zero is a value of each.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    let name = interface.name.as_bytes();
    // The last byte stays the NUL.
    if name.len() >= request.ifr_name.len() {
        return Err(io::Error::other("an interface name that is too long"));
    }
    for (target, byte) in request.ifr_name.iter_mut().zip(name) {
        // `c_char` is signed on x86-64 and unsigned on aarch64.
        *target = libc::c_char::from_ne_bytes([*byte]);
    }
    Ok(request)
}

/// Returns the number of receive queues, or 1 if the driver does not report it.
pub fn receive_queue_count(socket: &UdpSocket, interface: &Interface) -> io::Result<u32> {
    let mut channels = EthtoolChannels { command: ETHTOOL_GCHANNELS, ..EthtoolChannels::default() };
    let mut request = request_for(interface)?;
    request.ifr_ifru.ifru_data = (&raw mut channels).cast();
    // SAFETY: the request names an interface and points to a struct of the command's layout; both
    // outlive the call.
    let result =
        unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCETHTOOL as _, &raw mut request) };
    if result != 0 {
        return Ok(1);
    }
    // A combined channel both receives and sends.
    Ok((channels.rx + channels.combined).max(1))
}

/// Returns the size of the longest packet in bytes, without its Ethernet header.
pub fn mtu(socket: &UdpSocket, interface: &Interface) -> io::Result<u32> {
    let mut request = request_for(interface)?;
    // SAFETY: the request names an interface and outlives the call.
    let result =
        unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCGIFMTU as _, &raw mut request) };
    if result != 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the call that succeeded has set this field.
    let mtu = unsafe { request.ifr_ifru.ifru_mtu };
    u32::try_from(mtu).map_err(|_| io::Error::other("a negative MTU"))
}
