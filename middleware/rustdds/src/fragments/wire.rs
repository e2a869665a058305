//! Reads and patches the RTPS submessages that reassembly needs (RTPS 2.5, 9.4.5).
//!
//! A submessage begins with its kind (1 byte), its flags (1) and the length of the rest (2). A flag
//! gives the byte order of its numbers. All offsets here count from the start of that header.
//!
//! The bytes come from the network, so every read is checked, and gives `None` if they are
//! truncated or invalid.

use tidewire_idl::Guid;
use tidewire_transport::Prefix;

use super::PLACEHOLDER_FRAGMENT_BYTES;
use crate::submessage::{INFO_TS, PAD};

/// The socket filter has the same limit, but cannot check every submessage.
const MAX_SAMPLE_BYTES: usize = (256 << 20) - 1;

const FLAG_LITTLE_ENDIAN: u8 = 1;
const FLAG_INLINE_QOS: u8 = 2;

/// Inline QoS is a list of parameters, each with an id (2 bytes) and a length (2) before its value.
const PARAMETER_HEADER_BYTES: usize = 4;
const PARAMETER_LENGTH: usize = 2;
/// The id that ends the list.
const PID_SENTINEL: usize = 1;

/// The offsets in every submessage.
pub(super) mod header {
    pub const KIND: usize = 0;
    pub const FLAGS: usize = 1;
    pub const LENGTH: usize = 2;
    pub const END: usize = 4;
}

/// The offsets in an INFO_SRC, which names the sender of the following submessages.
pub(super) mod info_src {
    pub const PREFIX: usize = 12;
}

/// The offsets in a HEARTBEAT, which says which samples a writer still has.
pub(super) mod heartbeat {
    pub const WRITER: usize = 8;
    pub const FIRST_SEQUENCE: usize = 12;
}

/// The offsets in a GAP, which names samples that will not come: a range, and a bitmap after it.
pub(super) mod gap {
    pub const WRITER: usize = 8;
    pub const START: usize = 12;
    pub const BITMAP_BASE: usize = 20;
    pub const BIT_COUNT: usize = 28;
    pub const BITMAP: usize = 32;
}

/// The offsets in a DATA_FRAG. Inline QoS, if any, and the payload follow these fields.
pub(super) mod data_frag {
    /// This field has the distance from its own end to the inline QoS, or else to the payload.
    pub const OCTETS_TO_INLINE_QOS: usize = 6;
    pub const READER: usize = 8;
    pub const WRITER: usize = 12;
    pub const SEQUENCE: usize = 16;
    /// On the wire, fragments are counted from 1.
    pub const FIRST_FRAGMENT: usize = 24;
    pub const FRAGMENT_COUNT: usize = 28;
    pub const FRAGMENT_SIZE: usize = 30;
    pub const SAMPLE_SIZE: usize = 32;
    pub const END: usize = 36;
}

/// The part of a GUID that tells apart the endpoints of one participant.
pub(super) type EntityId = [u8; 4];

/// The content of one DATA_FRAG: consecutive fragments of a sample, all within its bounds.
pub(super) struct Fragment<'a> {
    pub writer: Guid,
    /// The reader that the fragments are for, or zeros for all readers.
    pub reader: EntityId,
    pub sequence: u64,
    /// The number of the first fragment, counted from 0.
    pub first: usize,
    pub count: usize,
    /// The size of each fragment but the sample's last.
    pub size: usize,
    pub sample_size: usize,
    /// The bytes of the fragments, without padding.
    pub payload: &'a [u8],
    pub payload_offset: usize,
}

impl Fragment<'_> {
    /// The number of fragments of the whole sample.
    pub fn total_count(&self) -> usize {
        self.sample_size.div_ceil(self.size)
    }

    /// Whether the submessage can be rewritten to stand for all fragments of a placeholder. It
    /// needs room for the first one, and their count must fit its field.
    pub fn can_carry_whole(&self) -> bool {
        self.payload.len() >= PLACEHOLDER_FRAGMENT_BYTES && self.total_count() <= u16::MAX.into()
    }
}

/// The bytes from a submessage's header on.
#[derive(Clone, Copy)]
pub(super) struct Submessage<'a>(pub &'a [u8]);

impl<'a> Submessage<'a> {
    /// Panics without a header, so call [`Self::length`] first.
    pub fn kind(self) -> u8 {
        self.0[header::KIND]
    }

    fn has_flag(self, flag: u8) -> bool {
        self.0[header::FLAGS] & flag != 0
    }

    /// The length of the submessage with its header.
    pub fn length(self) -> Option<usize> {
        let body_length = self.number::<2>(header::LENGTH)?;
        // Length 0 means "up to the end of the message", except for submessages that may be empty.
        if body_length == 0 && !matches!(self.kind(), PAD | INFO_TS) {
            return Some(self.0.len());
        }
        let length = header::END + body_length;
        (length <= self.0.len()).then_some(length)
    }

    /// Parses a DATA_FRAG of the participant `sender`.
    pub fn fragment(self, sender: Prefix) -> Option<Fragment<'a>> {
        let first = self.number::<4>(data_frag::FIRST_FRAGMENT)?.checked_sub(1)?;
        let count = self.number::<2>(data_frag::FRAGMENT_COUNT)?;
        let size = self.number::<2>(data_frag::FRAGMENT_SIZE)?;
        let sample_size = self.number::<4>(data_frag::SAMPLE_SIZE)?;

        // The fragments of the placeholder overwrite these, so these must be no smaller.
        let is_valid = (PLACEHOLDER_FRAGMENT_BYTES..=MAX_SAMPLE_BYTES).contains(&sample_size)
            && size >= PLACEHOLDER_FRAGMENT_BYTES
            && count > 0
            && first.checked_add(count)? <= sample_size.div_ceil(size);
        if !is_valid {
            return None;
        }

        let payload_offset = self.payload_offset()?;
        let rest_of_sample = sample_size - first * size;
        let payload_length = (count * size).min(rest_of_sample);
        Some(Fragment {
            writer: self.guid(sender, data_frag::WRITER)?,
            reader: array_at(self.0, data_frag::READER)?,
            sequence: self.sequence(data_frag::SEQUENCE)?,
            first,
            count,
            size,
            sample_size,
            payload: self.0.get(payload_offset..)?.get(..payload_length)?,
            payload_offset,
        })
    }

    /// Where the payload of a DATA_FRAG begins.
    fn payload_offset(self) -> Option<usize> {
        let mut offset = data_frag::READER + self.number::<2>(data_frag::OCTETS_TO_INLINE_QOS)?;
        if offset < data_frag::END {
            return None;
        }
        if !self.has_flag(FLAG_INLINE_QOS) {
            return Some(offset);
        }

        while self.number::<2>(offset)? != PID_SENTINEL {
            offset += PARAMETER_HEADER_BYTES + self.number::<2>(offset + PARAMETER_LENGTH)?;
        }
        Some(offset + PARAMETER_HEADER_BYTES)
    }

    /// Joins a participant's prefix with the entity id at `offset`.
    pub fn guid(self, prefix: Prefix, offset: usize) -> Option<Guid> {
        let entity: EntityId = array_at(self.0, offset)?;
        let mut guid = [0; 16];
        guid[..prefix.len()].copy_from_slice(&prefix);
        guid[prefix.len()..].copy_from_slice(&entity);
        Some(Guid(guid))
    }

    /// Reads a sequence number, which is signed and must be positive. Its high half comes first in
    /// either byte order.
    pub fn sequence(self, offset: usize) -> Option<u64> {
        let high = self.number::<4>(offset)? as u64;
        let low = self.number::<4>(offset + 4)? as u64;
        let sequence = (high << 32) | low;
        (sequence as i64 > 0).then_some(sequence)
    }

    /// Reads a bit of the bitmap at `offset`, which has words of 32 bits with the highest bit
    /// first.
    pub fn bit(self, offset: usize, index: usize) -> Option<bool> {
        let word = self.number::<4>(offset + index / 32 * 4)?;
        let mask = 1 << (31 - index % 32);
        Some(word & mask != 0)
    }

    /// Reads a number of `N` bytes in the byte order of the submessage.
    pub fn number<const N: usize>(self, offset: usize) -> Option<usize> {
        let mut bytes: [u8; N] = array_at(self.0, offset)?;
        if self.has_flag(FLAG_LITTLE_ENDIAN) {
            bytes.reverse();
        }
        Some(bytes.into_iter().fold(0, |number, byte| (number << 8) | usize::from(byte)))
    }
}

/// Overwrites a number of `N` bytes, in the byte order of the submessage.
pub(super) fn put_number<const N: usize>(submessage: &mut [u8], offset: usize, value: usize) {
    let is_little_endian = Submessage(submessage).has_flag(FLAG_LITTLE_ENDIAN);
    let field = &mut submessage[offset..offset + N];
    field.copy_from_slice(&value.to_le_bytes()[..N]);
    if !is_little_endian {
        field.reverse();
    }
}

pub(super) fn array_at<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..)?.first_chunk().copied()
}
