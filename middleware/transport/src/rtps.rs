//! The well-known ports of RTPS, the wire protocol of DDS, and the few messages that Tidewire
//! writes without a backend. Section numbers refer to RTPS 2.5.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};

use crate::Prefix;

/// The discovery multicast port of domain 0 (RTPS 2.5, 9.6.2.3).
pub const PORT_BASE: u16 = 7400;
/// How many ports a domain has.
pub const DOMAIN_GAIN: u16 = 250;
/// The distance from a domain's first port to the discovery unicast port of its first participant.
/// Each participant has two ports.
pub const UNICAST_OFFSET: u16 = 10;
/// The default multicast group of discovery (9.6.1.4).
#[doc(hidden)]
pub const MULTICAST_GROUP: Ipv4Addr = Ipv4Addr::new(239, 255, 0, 1);

/// A datagram may be lost, and a duplicate is harmless.
const SEND_COUNT: usize = 2;

// The entity ids of a participant and of its endpoints for participant discovery (SPDP).
const ENTITYID_PARTICIPANT: [u8; 4] = [0, 0, 1, 0xc1];
const ENTITYID_SPDP_READER: [u8; 4] = [0, 1, 0, 0xc7];
const ENTITYID_SPDP_WRITER: [u8; 4] = [0, 1, 0, 0xc2];

// The id and the flags of a DATA submessage.
const DATA: u8 = 0x15;
const LITTLE_ENDIAN: u8 = 0x01;
const HAS_INLINE_QOS: u8 = 0x02;
const PAYLOAD_IS_KEY: u8 = 0x08;

/// The encapsulation header of a little-endian parameter list.
const PL_CDR_LE: [u8; 4] = [0, 3, 0, 0];
const PID_PARTICIPANT_GUID: u16 = 0x0050;
const PID_KEY_HASH: u16 = 0x0070;
const PID_STATUS_INFO: u16 = 0x0071;
const DISPOSED_AND_UNREGISTERED: [u8; 4] = [0, 0, 0, 3];
/// Ends a parameter list.
const SENTINEL: [u8; 4] = [1, 0, 0, 0];

/// A dispose must be numbered above all announcements of its participant, which sends one every ten
/// seconds.
const DISPOSE_SEQUENCE: u32 = 1 << 30;

/// The first port of a domain: that of discovery by multicast.
pub fn first_port(domain: u16) -> u32 {
    u32::from(PORT_BASE) + u32::from(DOMAIN_GAIN) * u32::from(domain)
}

/// The header of a message of RTPS 2.`minor` from the participant `prefix`, which begins with its
/// vendor's id (9.3.1.5).
pub fn header(minor: u8, prefix: &[u8]) -> Vec<u8> {
    let version = [2, minor];
    let vendor = &prefix[..2];
    [b"RTPS", &version[..], vendor, prefix].concat()
}

/// The message by which a participant leaves: one DATA of SPDP with a key, disposed and
/// unregistered (8.5.3 and 9.6.3.9).
#[doc(hidden)]
pub fn participant_dispose(departed: &Prefix) -> Vec<u8> {
    let guid = [&departed[..], &ENTITYID_PARTICIPANT].concat();
    let body = [
        // There are no extra flags, and the inline QoS begins 16 bytes further on.
        &[0, 0, 16, 0][..],
        &ENTITYID_SPDP_READER,
        &ENTITYID_SPDP_WRITER,
        // The high and the low half of the sequence number.
        &0_i32.to_le_bytes(),
        &DISPOSE_SEQUENCE.to_le_bytes(),
        // The inline QoS.
        &parameter(PID_KEY_HASH, &guid),
        &parameter(PID_STATUS_INFO, &DISPOSED_AND_UNREGISTERED),
        &SENTINEL,
        // The serialised key.
        &PL_CDR_LE,
        &parameter(PID_PARTICIPANT_GUID, &guid),
        &SENTINEL,
    ]
    .concat();

    let flags = LITTLE_ENDIAN | HAS_INLINE_QOS | PAYLOAD_IS_KEY;
    let length = (body.len() as u16).to_le_bytes();
    [&header(3, departed)[..], &[DATA, flags], &length, &body].concat()
}

/// Sends a message of discovery to all participants of a domain that one interface reaches.
#[doc(hidden)]
pub fn multicast(interface: Ipv4Addr, domain: u16, message: &[u8]) -> io::Result<()> {
    let socket = UdpSocket::bind((interface, 0))?;
    rustix::net::sockopt::set_ip_multicast_if(&socket, &interface)?;
    socket.set_multicast_loop_v4(true)?;

    let port = u16::try_from(first_port(domain)).map_err(io::Error::other)?;
    let group = SocketAddrV4::new(MULTICAST_GROUP, port);
    for _ in 0..SEND_COUNT {
        socket.send_to(message, group)?;
    }
    Ok(())
}

/// One entry of a little-endian parameter list.
fn parameter(id: u16, value: &[u8]) -> Vec<u8> {
    let length = value.len() as u16;
    [&id.to_le_bytes(), &length.to_le_bytes(), value].concat()
}
