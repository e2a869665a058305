//! How a middleware tells which request a reply answers.
//!
//! ```text
//! Dialect::Inline   | encapsulation | members |                                 and the request's identity as inline QoS
//! Dialect::Header   | encapsulation | client: u64 | sequence: u64 | members |
//! ```
//!
//! The header has 16 bytes, so the members are aligned alike in both.

use tidewire_bus::Guid;

/// The vendor id with which the GUIDs of Cyclone DDS begin (RTPS 2.5, 9.3.1.5).
const CYCLONE_DDS: [u8; 2] = [0x01, 0x10];

const ENCAPSULATION_BYTES: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    /// DDS-RPC and `rmw_fastrtps` send the request's identity beside the payload.
    Inline,
    /// `rmw_cyclonedds` puts a [`Header`] into the request, which the server repeats in its reply.
    Header,
}

impl Dialect {
    /// The dialect of the node that has this endpoint.
    pub fn of(endpoint: &Guid) -> Self {
        if endpoint.0.starts_with(&CYCLONE_DDS) { Self::Header } else { Self::Inline }
    }

    /// Splits a payload into its header, if the dialect has one, and a payload of the members
    /// alone. `None` if it is too short.
    pub fn split(self, payload: &[u8]) -> Option<(Option<Header>, Vec<u8>)> {
        if self == Self::Inline {
            return Some((None, payload.to_vec()));
        }

        let (encapsulation, rest) = payload.split_first_chunk::<ENCAPSULATION_BYTES>()?;
        let (client, rest) = rest.split_first_chunk()?;
        let (sequence, members) = rest.split_first_chunk()?;

        // The lowest bit of the encapsulation's identifier tells the byte order.
        let is_little_endian = encapsulation[1] & 1 == 1;
        let read_u64 = if is_little_endian { u64::from_le_bytes } else { u64::from_be_bytes };
        let header = Header { client: read_u64(*client), sequence: read_u64(*sequence) };
        Some((Some(header), [&encapsulation[..], members].concat()))
    }
}

/// What identifies a request in [`Dialect::Header`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// Any number that no other client of the service has.
    pub client: u64,
    pub sequence: u64,
}

impl Header {
    /// Inserts the header into a little-endian payload.
    pub fn insert_into(self, payload: &[u8]) -> Vec<u8> {
        let (encapsulation, members) = payload.split_at(ENCAPSULATION_BYTES);
        [encapsulation, &self.client.to_le_bytes(), &self.sequence.to_le_bytes(), members].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: Header = Header { client: 0x0102, sequence: 7 };

    #[test]
    fn a_header_stands_between_encapsulation_and_members() {
        let framed = HEADER.insert_into(b"\0\x01\0\0body");
        assert_eq!(framed, b"\0\x01\0\0\x02\x01\0\0\0\0\0\0\x07\0\0\0\0\0\0\0body");
        assert_eq!(
            Dialect::Header.split(&framed),
            Some((Some(HEADER), b"\0\x01\0\0body".to_vec()))
        );
        assert_eq!(Dialect::Header.split(&framed[..19]), None);
    }

    #[test]
    fn a_header_has_the_byte_order_of_its_payload() {
        let framed = b"\0\0\0\0\0\0\0\0\0\0\x01\x02\0\0\0\0\0\0\0\x07body";
        assert_eq!(Dialect::Header.split(framed), Some((Some(HEADER), b"\0\0\0\0body".to_vec())));
    }
}
