//! The well-known ports and the message header of RTPS.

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
