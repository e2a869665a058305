//! Disposes a killed participant of this host in DDS discovery.
//!
//! Its RELIABLE readers no longer acknowledge, so writers on all hosts block on them until the
//! lease expires (RustDDS: 50 s), which starves the live readers too. Shared memory detects the
//! death when the kernel releases a file lock. The process that cleans up then sends the SPDP
//! dispose that the dead participant would have sent (RTPS 2.5, 8.5.3 and 9.6.3.9). All vendors
//! understand it.

use std::io;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};

use tidewire_transport::{Prefix, rtps};

use super::interfaces;

/// How many participants of a domain on one host have well-known ports.
const MAX_PARTICIPANTS: u32 = 120;
/// Each participant has one port for discovery, and the next for data.
const PORTS_PER_PARTICIPANT: u32 = 2;

/// Disposes the participant `dead` of `domain` by multicast on `chosen` interfaces, on all if
/// empty.
pub(crate) fn send(domain: u16, chosen: &[IpAddr], dead: &Prefix) {
    let message = rtps::participant_dispose(dead);
    let interfaces = if chosen.is_empty() { &interfaces::all() } else { chosen };
    for interface in interfaces {
        let IpAddr::V4(interface) = interface else { continue };
        if let Err(error) = rtps::multicast(*interface, domain, &message) {
            tracing::debug!(%interface, %error, "cannot announce a killed participant by multicast");
        }
    }
}

/// Sends to every well-known port of this host, because multicast does not reach participants that
/// use only loopback.
pub(crate) fn send_to_local_ports(domain: u16, dead: &Prefix) -> io::Result<()> {
    let message = rtps::participant_dispose(dead);
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
    let first = rtps::first_port(domain) + u32::from(rtps::UNICAST_OFFSET);
    let ports =
        (0..MAX_PARTICIPANTS).map(|participant| first + PORTS_PER_PARTICIPANT * participant);
    for port in ports.map_while(|port| u16::try_from(port).ok()) {
        // Most of these ports are closed, which may make a later send fail.
        let _ = socket.send_to(&message, (Ipv4Addr::LOCALHOST, port));
    }
    Ok(())
}
