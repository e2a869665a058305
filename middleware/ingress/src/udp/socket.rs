//! Sets up the ordinary UDP socket of an endpoint. Every receive method has one, even AF_XDP.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket};
use std::os::fd::OwnedFd;

use rustix::net::{AddressFamily, SocketFlags, SocketType, ipproto, socket_with, sockopt};

use super::UdpOptions;
use super::interface::Interface;
use crate::IngressError;

/// The receive buffer requested for bursts. The kernel may grant less.
const RECEIVE_BUFFER_BYTES: usize = 8 << 20;

/// The index that lets the kernel choose the interface for a multicast group.
const ANY_INTERFACE: u32 = 0;

/// Creates and binds the socket. If the address is a multicast group, it is joined on `interface`.
pub(super) fn bind(
    options: &UdpOptions,
    interface: Option<&Interface>,
) -> Result<UdpSocket, IngressError> {
    let address = options.address;
    let is_group = address.ip().is_multicast();
    let failed = |what: &'static str| IngressError::system(options.url(), what);

    let flags = SocketFlags::CLOEXEC;
    let socket = socket_with(AddressFamily::INET, SocketType::DGRAM, flags, Some(ipproto::UDP))
        .map_err(failed("socket"))?;
    if is_group {
        // Several programs on a host may join the same group.
        sockopt::set_socket_reuseaddr(&socket, true).map_err(failed("SO_REUSEADDR"))?;
    }
    enlarge_receive_buffer(&socket);

    // A group's socket is bound to the group, so that other groups of this host stay out.
    rustix::net::bind(&socket, &address)
        .map_err(failed("bind; is the address ours and the port free?"))?;
    if is_group {
        let index = interface.map_or(ANY_INTERFACE, |interface| interface.index);
        sockopt::set_ip_add_membership_with_ifindex(
            &socket,
            address.ip(),
            &Ipv4Addr::UNSPECIFIED,
            index,
        )
        .map_err(failed("join the group; name the interface with udp_interface"))?;
    }
    Ok(UdpSocket::from(socket))
}

fn enlarge_receive_buffer(socket: &OwnedFd) {
    if sockopt::set_socket_recv_buffer_size_force(socket, RECEIVE_BUFFER_BYTES).is_err() {
        // Without privileges, the kernel silently limits the size to net.core.rmem_max.
        let _ = sockopt::set_socket_recv_buffer_size(socket, RECEIVE_BUFFER_BYTES);
    }
}

pub(super) fn local_address(socket: &UdpSocket) -> io::Result<SocketAddrV4> {
    match socket.local_addr()? {
        SocketAddr::V4(address) => Ok(address),
        SocketAddr::V6(_) => Err(io::Error::other("an IPv4 socket has an IPv6 address")),
    }
}

/// Returns how many datagrams the socket has dropped on overflow. It is the counter of SO_RXQ_OVFL,
/// but readable without receiving a datagram. It wraps at 2^32.
pub(super) fn dropped_datagrams(socket: &UdpSocket) -> u64 {
    let counters = crate::sockopt::get::<[u32; 16]>(socket, libc::SOL_SOCKET, libc::SO_MEMINFO);
    counters.map_or(0, |counters| u64::from(counters[libc::SK_MEMINFO_DROPS as usize]))
}
