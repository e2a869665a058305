//! The checks of `tidewire doctor` for the network: multicast discovery and socket buffers.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::time::Duration;

use super::Check;
use crate::base::output::bytes;

/// The multicast group of DDS discovery (RTPS 2.5, 9.6.1.4). The check uses an ephemeral port.
const DISCOVERY_GROUP: Ipv4Addr = Ipv4Addr::new(239, 255, 0, 1);

/// The datagram that the check sends to itself, and how long it waits for it.
const PROBE: &[u8] = b"tidewire doctor";
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// Bursts between hosts need a receive buffer of this size.
const WANTED_BUFFER_BYTES: usize = 4 << 20;

pub fn multicast() -> Check {
    let remedy = "discovery between hosts needs multicast: `ip link set <interface> multicast \
         on`, a route (`ip route add 239.255.0.0/16 dev <interface>`) and a firewall that lets \
         UDP 7400-7500 pass; nodes on this host still discover each other";
    match receives_own_multicast() {
        Ok(true) => Check::ok("multicast", "a datagram to 239.255.0.1 was received"),
        Ok(false) => Check::warn("multicast", "a datagram to 239.255.0.1 was not received", remedy),
        Err(error) => Check::warn("multicast", error.to_string(), remedy),
    }
}

fn receives_own_multicast() -> io::Result<bool> {
    let receiver = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    receiver.join_multicast_v4(&DISCOVERY_GROUP, &Ipv4Addr::UNSPECIFIED)?;
    receiver.set_read_timeout(Some(PROBE_TIMEOUT))?;

    let sender = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    sender.set_multicast_loop_v4(true)?;
    sender.send_to(PROBE, SocketAddrV4::new(DISCOVERY_GROUP, receiver.local_addr()?.port()))?;

    let mut datagram = [0; 64];
    match receiver.recv_from(&mut datagram) {
        Ok((length, _)) => Ok(&datagram[..length] == PROBE),
        Err(error)
            if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) =>
        {
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

/// What the kernel grants of a receive buffer of `wanted` bytes.
fn receive_buffer(wanted: usize) -> io::Result<usize> {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
    rustix::net::sockopt::set_socket_recv_buffer_size(&socket, wanted)?;
    // The kernel doubles what was asked for, to count its own overhead.
    Ok(rustix::net::sockopt::socket_recv_buffer_size(&socket)? / 2)
}

pub fn buffers() -> Check {
    let remedy = "bursts between hosts need larger buffers: `sysctl -w \
         net.core.rmem_max=8388608` (and into /etc/sysctl.d)";
    match receive_buffer(WANTED_BUFFER_BYTES) {
        Ok(granted) if granted >= WANTED_BUFFER_BYTES => {
            Check::ok("socket buffers", format!("{} granted", bytes(granted as u64)))
        }
        Ok(granted) => {
            let found = format!(
                "{} granted of {} requested",
                bytes(granted as u64),
                bytes(WANTED_BUFFER_BYTES as u64)
            );
            Check::warn("socket buffers", found, remedy)
        }
        Err(error) => Check::warn("socket buffers", error.to_string(), remedy),
    }
}
