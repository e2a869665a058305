//! Wraps a UDP datagram in an Ethernet frame (RFC 894, 791, 768), as the ingress gets it by AF_XDP,
//! and checks that the ingress notices damage.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::Range;

use tidewire_ingress::fuzzing::ethernet;

use crate::input::Input;
use crate::random::Dice;

// These are offsets in the frame.
const IP: usize = 14;
const UDP: usize = IP + 20;
const UDP_LENGTH: Range<usize> = UDP + 4..UDP + 6;
const UDP_CHECKSUM: usize = UDP + 6;
const PAYLOAD: usize = UDP + 8;

/// Shorter frames are padded.
const MIN_FRAME_BYTES: usize = 60;
const MAC_ADDRESSES: [u8; 12] = [2; 12];
const ETHERTYPE_IPV4: [u8; 2] = [8, 0];
const PROTOCOL_UDP: u8 = 17;
const DESTINATION_IP: [u8; 4] = [10, 9, 0, 1];
const DESTINATION_PORT: u16 = 7500;
const NO_CHECKSUM: u16 = 0;

pub struct EthernetFrame {
    pub bytes: Vec<u8>,
    pub source: SocketAddrV4,
    padding_start: usize,
    /// A sender leaves this sum in the checksum field if its network card is to complete it.
    pseudo_header_sum: u16,
}

impl EthernetFrame {
    /// Builds a valid frame. The input chooses the fields that must not matter.
    pub fn new(payload: &[u8], input: &mut Input<'_>) -> Self {
        let source = SocketAddrV4::new(Ipv4Addr::from(input.next() as u32), input.next() as u16);
        let [service, id_high, id_low, time_to_live, padding, ..] = input.next().to_le_bytes();
        let addresses = [source.ip().octets(), DESTINATION_IP].concat();

        let mut ip = vec![0x45, service]; // version 4, no options
        ip.extend(((PAYLOAD - IP + payload.len()) as u16).to_be_bytes());
        ip.extend([id_high, id_low, 0x40, 0]); // "don't fragment"
        ip.extend([time_to_live, PROTOCOL_UDP]);
        ip.extend((!sum(&[&ip, &addresses])).to_be_bytes());
        ip.extend(&addresses);

        let length = ((PAYLOAD - UDP + payload.len()) as u16).to_be_bytes();
        let pseudo_header_sum = sum(&[&addresses, &[0, PROTOCOL_UDP], &length]);
        let mut udp =
            [source.port().to_be_bytes(), DESTINATION_PORT.to_be_bytes(), length].concat();
        let checksum = match input.below(4) {
            0 => NO_CHECKSUM,
            1 => pseudo_header_sum,
            _ => match !sum(&[&pseudo_header_sum.to_be_bytes(), &udp, payload]) {
                NO_CHECKSUM => u16::MAX,
                checksum => checksum,
            },
        };
        udp.extend(checksum.to_be_bytes());

        let mut bytes = [&MAC_ADDRESSES[..], &ETHERTYPE_IPV4, &ip, &udp, payload].concat();
        let padding_start = bytes.len();
        bytes.resize(padding_start.max(MIN_FRAME_BYTES), padding);
        bytes.extend_from_slice(input.bytes(8));
        Self { bytes, source, padding_start, pseudo_header_sum }
    }

    /// A frame is rejected if it is cut, or has a wrong bit under a checksum. No damage panics.
    pub fn check_damaged_copies(&self, input: &mut Input<'_>) {
        let offset = IP + input.below(self.padding_start - IP);
        let mut damaged = self.bytes.clone();
        damaged[offset] ^= 1 << input.below(8);
        let is_under_udp_checksum = !UDP_LENGTH.contains(&offset)
            && self.has_udp_checksum(&self.bytes)
            && self.has_udp_checksum(&damaged);
        if offset < UDP || is_under_udp_checksum {
            assert_eq!(ethernet(&damaged), None, "byte {offset} is wrong: {damaged:02x?}");
        }

        assert_eq!(ethernet(&self.bytes[..input.below(self.padding_start)]), None, "it is cut");

        for _ in 0..input.below(4) {
            input.corrupt_byte(&mut damaged);
        }
        let cut_length = damaged.len() - input.below(damaged.len());
        let length = input.pick(&[damaged.len(), cut_length]);
        let _ = ethernet(&damaged[..length]);
    }

    fn has_udp_checksum(&self, frame: &[u8]) -> bool {
        let checksum = u16::from_be_bytes([frame[UDP_CHECKSUM], frame[UDP_CHECKSUM + 1]]);
        checksum != NO_CHECKSUM && checksum != self.pseudo_header_sum
    }
}

/// Returns the ones' complement sum of 16-bit words (RFC 1071).
fn sum(parts: &[&[u8]]) -> u16 {
    parts.concat().chunks(2).fold(0_u16, |sum, pair| {
        let word = u16::from_be_bytes([pair[0], pair.get(1).copied().unwrap_or(0)]);
        let (sum, carry) = sum.overflowing_add(word);
        sum + u16::from(carry)
    })
}
