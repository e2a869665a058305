//! Lets a participant that keeps to loopback find the programs of its own host that do not use it.
//!
//! By default Cyclone DDS 11 takes one network interface and random ports, and announces itself by
//! multicast alone. Nothing on loopback hears of it, and no list of ports can call it. Its sockets
//! listen on all addresses, but it takes announcements only at the address of its interface.
//!
//! So a thread overhears the announcements that this host sends, replaces their addresses by that of
//! loopback, and passes them to the participant. It answers each with the participant's own
//! announcement, which it has got as one of the participant's peers. All else goes directly.
//!
//! The socket joins no multicast group. Linux gives it what the announcing program has joined, on
//! whichever interface that is.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::net::{AddressFamily, RecvFlags, Shutdown, SocketFlags, SocketType, recvfrom, sockopt};
use tidewire_transport::rtps;

/// Where participants announce themselves (RTPS 2.5, 9.6.2.4).
const DISCOVERY_GROUP: Ipv4Addr = Ipv4Addr::new(239, 255, 0, 1);
const MAX_DATAGRAM_BYTES: usize = 65_536;

/// A participant announces itself to its peers as soon as it exists.
const OWN_ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_secs(1);

const RTPS_HEADER_BYTES: usize = 20;
const DATA: u8 = 0x15;
const IS_LITTLE_ENDIAN: u8 = 0x01;
const HAS_INLINE_QOS: u8 = 0x02;
const PARTICIPANT_WRITER: [u8; 4] = [0x00, 0x01, 0x00, 0xc2];

// The ids of parameters (RTPS 2.5, 9.6.3.2).
const SENTINEL: u16 = 0x01;
const DISCOVERY_LOCATOR: u16 = 0x32;
const UNICAST_LOCATORS: [u16; 2] = [0x31, DISCOVERY_LOCATOR];
const MULTICAST_LOCATORS: [u16; 2] = [0x33, 0x48];

/// A locator has its kind, its port, and 16 bytes that end with the IPv4 address.
const LOCATOR_BYTES: usize = 24;

/// Owns the thread, which runs until this is dropped.
pub(crate) struct NeighbourRelay {
    overheard: Arc<UdpSocket>,
    peer_address: SocketAddr,
    thread: Option<JoinHandle<()>>,
}

impl NeighbourRelay {
    /// Call it before the participant is created, which needs [`Self::peer_address`].
    pub fn start(domain: u16) -> io::Result<Self> {
        let group = SocketAddrV4::new(DISCOVERY_GROUP, rtps::first_port(domain) as u16);
        let overheard = Arc::new(bind_shared(group)?);
        let peer = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        peer.set_read_timeout(Some(OWN_ANNOUNCEMENT_TIMEOUT))?;
        let peer_address = peer.local_addr()?;

        let socket = overheard.clone();
        let thread = std::thread::Builder::new()
            .name("dds-neighbours".into())
            .spawn(move || relay(&socket, &peer))?;
        Ok(Self { overheard, peer_address, thread: Some(thread) })
    }

    /// Where the participant has to announce itself.
    pub fn peer_address(&self) -> SocketAddr {
        self.peer_address
    }
}

impl Drop for NeighbourRelay {
    fn drop(&mut self) {
        // This fails for a socket that is not connected, and wakes its reader all the same.
        let _ = rustix::net::shutdown(&*self.overheard, Shutdown::Read);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn bind_shared(address: SocketAddrV4) -> io::Result<UdpSocket> {
    let socket = rustix::net::socket_with(
        AddressFamily::INET,
        SocketType::DGRAM,
        SocketFlags::CLOEXEC,
        None,
    )?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    rustix::net::bind(&socket, &address)?;
    Ok(socket.into())
}

/// A participant's announcement, and where that takes discovery data.
struct Announcement {
    datagram: Vec<u8>,
    address: SocketAddrV4,
}

fn relay(overheard: &UdpSocket, peer: &UdpSocket) {
    let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
    let mut own = None;
    loop {
        let (length, sender) = match recvfrom(overheard, &mut buffer[..], RecvFlags::empty()) {
            Ok((length, _, Some(sender))) => (length, sender),
            Err(rustix::io::Errno::INTR) => continue,
            // A socket that was shut down returns no sender.
            _ => return,
        };
        let datagram = &mut buffer[..length];
        let Ok(sender) = SocketAddrV4::try_from(sender) else { continue };
        let Some(neighbour) = move_to_loopback(datagram) else { continue };
        if neighbour.ip().is_loopback() || !is_local(*sender.ip()) {
            continue;
        }
        // Only an address of this host can be bound, so nothing is sent to another host.
        let Ok(beside_neighbour) = UdpSocket::bind((*neighbour.ip(), 0)) else { continue };

        own = own.or_else(|| receive_announcement(peer));
        if let Some(Announcement { datagram: answer, address }) = &own {
            // An announcement that is lost is repeated by its participant.
            let _ = peer.send_to(datagram, address);
            let _ = beside_neighbour.send_to(answer, neighbour);
        }
    }
}

fn is_local(address: Ipv4Addr) -> bool {
    UdpSocket::bind((address, 0)).is_ok()
}

fn receive_announcement(peer: &UdpSocket) -> Option<Announcement> {
    let mut datagram = vec![0; MAX_DATAGRAM_BYTES];
    let length = peer.recv(&mut datagram).ok()?;
    datagram.truncate(length);
    let address = move_to_loopback(&mut datagram.clone())?;
    Some(Announcement { datagram, address })
}

/// Rewrites the announcement in a datagram, and returns where its participant takes discovery data:
/// on loopback, if it has announced that too. `None` if the datagram has no valid announcement.
fn move_to_loopback(datagram: &mut [u8]) -> Option<SocketAddrV4> {
    if !datagram.starts_with(b"RTPS") {
        return None;
    }
    let mut rest = datagram.get_mut(RTPS_HEADER_BYTES..)?;
    while let Some((&mut [kind, flags, low, high], after)) = rest.split_first_chunk_mut() {
        let is_little_endian = flags & IS_LITTLE_ENDIAN != 0;
        let length = match read_u16([low, high], is_little_endian) {
            0 if kind == DATA => after.len(),
            length => length.into(),
        };
        let (body, next) = after.split_at_mut_checked(length)?;
        // Only a participant's farewell has inline QoS, and that reaches us by itself.
        if kind == DATA && flags & HAS_INLINE_QOS == 0 && body.get(8..12)? == PARTICIPANT_WRITER {
            let payload_start = 4 + usize::from(read_u16([body[2], body[3]], is_little_endian));
            return rewrite_locators(body.get_mut(payload_start..)?);
        }
        rest = next;
    }
    None
}

fn rewrite_locators(payload: &mut [u8]) -> Option<SocketAddrV4> {
    let (&mut [_, encoding, _, _], mut rest) = payload.split_first_chunk_mut()?;
    let is_little_endian = encoding & IS_LITTLE_ENDIAN != 0;
    let mut discovery_address: Option<SocketAddrV4> = None;
    loop {
        let (head, after) = rest.split_first_chunk_mut::<4>()?;
        let id = read_u16([head[0], head[1]], is_little_endian);
        let length = read_u16([head[2], head[3]], is_little_endian);
        if id == SENTINEL {
            return discovery_address;
        }

        let (value, next) = after.split_at_mut_checked(length.into())?;
        if MULTICAST_LOCATORS.contains(&id) {
            // The id 0 turns a parameter into padding.
            head[..2].fill(0);
        } else if UNICAST_LOCATORS.contains(&id) {
            let locator = value.first_chunk_mut::<LOCATOR_BYTES>()?;
            let [_, _, _, _, p0, p1, p2, p3, .., a, b, c, d] = *locator;
            let port =
                read_u16(if is_little_endian { [p0, p1] } else { [p2, p3] }, is_little_endian);
            let has_loopback = discovery_address.is_some_and(|known| known.ip().is_loopback());
            if id == DISCOVERY_LOCATOR && !has_loopback {
                discovery_address = Some(SocketAddrV4::new([a, b, c, d].into(), port));
            }
            locator[LOCATOR_BYTES - 4..].copy_from_slice(&Ipv4Addr::LOCALHOST.octets());
        }
        rest = next;
    }
}

fn read_u16(bytes: [u8; 2], is_little_endian: bool) -> u16 {
    if is_little_endian { u16::from_le_bytes(bytes) } else { u16::from_be_bytes(bytes) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn announcement(unicast: [u8; 4], multicast_id: u8) -> Vec<u8> {
        let locator = |id: u8, address: [u8; 4]| {
            [&[id, 0, 24, 0, 1, 0, 0, 0, 0x10, 0x27, 0, 0][..], &[0; 12], &address].concat()
        };
        let timestamp = [0x09, 1, 8, 0, 0, 0, 0, 0, 0, 0, 0, 0];
        let data = [DATA, 5, 0, 0, 0, 0, 16, 0, 0, 0, 0, 0, 0, 1, 0, 0xc2, 0, 0, 0, 0, 1, 0, 0, 0];
        let (unicast, multicast) =
            (locator(0x32, unicast), locator(multicast_id, [239, 255, 0, 1]));
        [
            &b"RTPS"[..],
            &[0; 16],
            &timestamp,
            &data,
            &[0, 3, 0, 0],
            &unicast,
            &multicast,
            &[1, 0, 0, 0],
        ]
        .concat()
    }

    #[test]
    fn an_announcement_gets_the_address_of_loopback() {
        let mut datagram = announcement([10, 0, 0, 7], 0x33);
        for length in 0..datagram.len() {
            assert_eq!(move_to_loopback(&mut datagram[..length].to_vec()), None);
        }
        assert_eq!(move_to_loopback(&mut datagram), "10.0.0.7:10000".parse().ok());
        assert_eq!(datagram, announcement([127, 0, 0, 1], 0));
        assert_eq!(move_to_loopback(&mut datagram), "127.0.0.1:10000".parse().ok());
    }
}
