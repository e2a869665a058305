//! Extracts the UDP datagram from an Ethernet frame. AF_XDP bypasses the kernel's network stack, so
//! the checks of lengths and checksums that it would have made are made here.

use std::net::{Ipv4Addr, SocketAddrV4};

use crate::udp::Datagram;

const ETHERNET_HEADER_BYTES: usize = 14;
const IP_HEADER_BYTES: usize = 20;
const UDP_HEADER_BYTES: usize = 8;

/// The first byte of an IP header with version 4 and a length of five words.
pub(super) const IPV4_WITHOUT_OPTIONS: u8 = 0x45;
pub(super) const PROTOCOL_UDP: u8 = 17;

// These are offsets in the IP header (RFC 791).
const IP_TOTAL_LENGTH: usize = 2;
const IP_PROTOCOL: usize = 9;
/// The addresses of source and destination fill the header from here on.
const IP_ADDRESSES: usize = 12;

// These are offsets in the UDP header (RFC 768).
const UDP_SOURCE_PORT: usize = 0;
const UDP_LENGTH: usize = 4;
const UDP_CHECKSUM: usize = 6;

/// The folded sum of any bytes that include their correct checksum.
const VALID_SUM: u16 = u16::MAX;

/// Returns the datagram in a frame that the filter has redirected, or `None` if its lengths or
/// checksums are wrong.
pub fn datagram(frame: &[u8]) -> Option<Datagram<'_>> {
    let ip_packet = frame.get(ETHERNET_HEADER_BYTES..)?;
    let ip_header = ip_packet.first_chunk::<IP_HEADER_BYTES>()?;
    if ip_header[0] != IPV4_WITHOUT_OPTIONS
        || ip_header[IP_PROTOCOL] != PROTOCOL_UDP
        || fold(sum(ip_header)) != VALID_SUM
    {
        return None;
    }

    // Ethernet pads short frames, so only the lengths in the headers tell where the data ends.
    let ip_length = usize::from(read_u16(ip_header, IP_TOTAL_LENGTH));
    let ip_payload = ip_packet.get(IP_HEADER_BYTES..ip_length)?;
    let udp_header = ip_payload.first_chunk::<UDP_HEADER_BYTES>()?;
    let udp_length = usize::from(read_u16(udp_header, UDP_LENGTH));
    let udp_packet = ip_payload.get(..udp_length)?;
    let payload = udp_packet.get(UDP_HEADER_BYTES..)?;

    let addresses = &ip_header[IP_ADDRESSES..];
    if !has_valid_checksum(udp_packet, addresses) {
        return None;
    }

    let source_ip = Ipv4Addr::from(*addresses.first_chunk::<4>()?);
    let source = SocketAddrV4::new(source_ip, read_u16(udp_header, UDP_SOURCE_PORT));
    Some(Datagram { source, bytes: payload })
}

fn has_valid_checksum(udp_packet: &[u8], ip_addresses: &[u8]) -> bool {
    let checksum = read_u16(udp_packet, UDP_CHECKSUM);
    // The checksum of UDP is optional, and zero stands for none.
    if checksum == 0 {
        return true;
    }

    // A checksum of the pseudo header alone is right, too. A sender leaves that for its network
    // card to complete, and on virtual links (veth) no card ever does.
    let pseudo_header = sum(ip_addresses) + u64::from(PROTOCOL_UDP) + udp_packet.len() as u64;
    fold(pseudo_header + sum(udp_packet)) == VALID_SUM || fold(pseudo_header) == checksum
}

fn read_u16(header: &[u8], offset: usize) -> u16 {
    u16::from_be_bytes([header[offset], header[offset + 1]])
}

/// The sum of RFC 1071, not folded yet: a datagram is too short for it to overflow.
fn sum(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks::<4>();
    // Any grouping of the 16-bit words gives the same folded sum.
    let words: u64 = words.iter().map(|word| u64::from(u32::from_be_bytes(*word))).sum();
    let mut tail = [0; 4];
    tail[..rest.len()].copy_from_slice(rest);
    words + u64::from(u32::from_be_bytes(tail))
}

/// Adds the carries back in, which gives the ones' complement sum in 16 bits.
fn fold(mut sum: u64) -> u16 {
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    sum as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(payload: &[u8]) -> Vec<u8> {
        let length = (UDP_HEADER_BYTES + payload.len()) as u16;
        let mut ip = vec![0x45, 0, 0, 0, 1, 2, 0x40, 0, 64, 17, 0, 0, 10, 1, 2, 3, 10, 1, 2, 4];
        ip[2..4].copy_from_slice(&(length + IP_HEADER_BYTES as u16).to_be_bytes());
        let check = !fold(sum(&ip));
        ip[10..12].copy_from_slice(&check.to_be_bytes());
        let mut udp = [1000_u16, 7500, length, 0].map(u16::to_be_bytes).concat();
        udp.extend_from_slice(payload);
        let pseudo = sum(&ip[12..20]) + 17 + u64::from(length);
        let check = !fold(pseudo + sum(&udp));
        udp[6..8].copy_from_slice(&check.to_be_bytes());
        [vec![0; ETHERNET_HEADER_BYTES], ip, udp].concat()
    }

    #[test]
    fn a_datagram_is_found_between_headers_and_padding() {
        for payload in [&b""[..], b"a", b"ab", b"abc", b"a longer one, of 33 bytes in all.."] {
            let mut bytes = frame(payload);
            bytes.resize(bytes.len().max(60), 0xee);
            let found = datagram(&bytes).expect("it is right");
            assert_eq!((found.bytes, found.source), (payload, "10.1.2.3:1000".parse().unwrap()));
        }
    }

    #[test]
    fn every_flipped_bit_is_noticed() {
        let good = frame(b"payload");
        for bit in ETHERNET_HEADER_BYTES * 8..good.len() * 8 {
            let mut bytes = good.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(datagram(&bytes), None, "bit {} of byte {}", bit % 8, bit / 8);
        }
        for end in 0..good.len() {
            assert_eq!(datagram(&good[..end]), None);
        }
    }

    #[test]
    fn a_checksum_left_to_the_card_and_none_at_all_are_fine() {
        let mut bytes = frame(b"payload");
        let udp = ETHERNET_HEADER_BYTES + IP_HEADER_BYTES;
        let length = 15;
        let pseudo =
            fold(sum(&bytes[ETHERNET_HEADER_BYTES + 12..ETHERNET_HEADER_BYTES + 20]) + 17 + length);
        bytes[udp + 6..udp + 8].copy_from_slice(&pseudo.to_be_bytes());
        assert!(datagram(&bytes).is_some());
        bytes[udp + 6..udp + 8].copy_from_slice(&[0, 0]);
        assert!(datagram(&bytes).is_some());
    }
}
