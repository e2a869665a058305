//! The well-known ports and the few messages of RTPS that Tidewire writes itself.

use crate::Prefix;

/// The discovery multicast port of domain 0 (RTPS 2.5, 9.6.2.3).
pub const PORT_BASE: u16 = 7400;
/// How many ports a domain has.
pub const DOMAIN_GAIN: u16 = 250;
/// From a domain's first port to the discovery unicast port of its first participant. Each participant has two ports.
pub const UNICAST_OFFSET: u16 = 10;

/// The first port of a domain: that of discovery by multicast.
pub fn first_port(domain: u16) -> u32 {
    u32::from(PORT_BASE) + u32::from(DOMAIN_GAIN) * u32::from(domain)
}

/// The header of a message of RTPS 2.`minor` from the participant `prefix`, which begins with its vendor's id (9.3.1.5).
pub fn header(minor: u8, prefix: &[u8]) -> Vec<u8> {
    [b"RTPS", &[2, minor][..], &prefix[..2], prefix].concat()
}

/// The message by which a participant leaves: one DATA of SPDP with a key, disposed and unregistered (8.5.3 and 9.6.3.9).
#[doc(hidden)]
pub fn participant_dispose(dead: &Prefix) -> Vec<u8> {
    const PARTICIPANT: [u8; 4] = [0, 0, 1, 0xc1];
    const READER: [u8; 4] = [0, 1, 0, 0xc7];
    const WRITER: [u8; 4] = [0, 1, 0, 0xc2];
    const DATA: u8 = 0x15;
    // Little endian, with inline QoS, the payload is a key.
    const FLAGS: u8 = 0x01 | 0x02 | 0x08;
    const SENTINEL: [u8; 4] = [1, 0, 0, 0];
    let guid = [&dead[..], &PARTICIPANT].concat();
    let parameter = |id: u16, value: &[u8]| {
        [&id.to_le_bytes(), &(value.len() as u16).to_le_bytes(), value].concat()
    };
    let body = [
        // No extra flags; inline QoS begins 16 bytes on.
        &[0, 0, 16, 0][..],
        &READER,
        &WRITER,
        // A sequence number above all its announcements, of which it sends one every ten seconds.
        &0_i32.to_le_bytes(),
        &(1_u32 << 30).to_le_bytes(),
        // PID_KEY_HASH, PID_STATUS_INFO
        &parameter(0x0070, &guid),
        &parameter(0x0071, &[0, 0, 0, 3]),
        &SENTINEL,
        // Parameter list, little endian: PID_PARTICIPANT_GUID
        &[0, 3, 0, 0],
        &parameter(0x0050, &guid),
        &SENTINEL,
    ]
    .concat();
    let length = (body.len() as u16).to_le_bytes();
    [&header(3, dead)[..], &[DATA, FLAGS, length[0], length[1]], &body].concat()
}
