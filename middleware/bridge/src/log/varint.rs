//! Integers of variable size (LEB128), and byte strings that have such a length before them.
//!
//! Entries, frames and messages are built from these. A `put_` function appends to a buffer. A
//! `take_` function consumes the front of one, and returns `None` if that is malformed or too
//! short.

use bytes::{Buf, Bytes};

/// Each byte holds seven bits of the number, the lowest first. This bit says that another follows.
const CONTINUES: u8 = 0x80;

/// Nine bytes hold this many bits, which leaves a single bit of a `u64` for the tenth.
const TENTH_BYTE_SHIFT: u32 = 63;

#[inline]
pub fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= u64::from(CONTINUES) {
        out.push(number as u8 | CONTINUES);
        number >>= 7;
    }
    out.push(number as u8);
}

#[inline]
pub fn take_varint(bytes: &mut Bytes) -> Option<u64> {
    let mut number = 0;
    for shift in (0..TENTH_BYTE_SHIFT).step_by(7) {
        let byte = bytes.try_get_u8().ok()?;
        number |= u64::from(byte & !CONTINUES) << shift;
        if byte & CONTINUES == 0 {
            return Some(number);
        }
    }

    match bytes.try_get_u8().ok()? {
        highest_bit @ (0 | 1) => Some(number | (u64::from(highest_bit) << TENTH_BYTE_SHIFT)),
        _ => None,
    }
}

#[inline]
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

#[inline]
pub fn take_bytes(bytes: &mut Bytes) -> Option<Bytes> {
    let len = usize::try_from(take_varint(bytes)?).ok()?;
    if len > bytes.len() {
        return None;
    }
    Some(bytes.split_to(len))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_read_as_they_were_written() {
        for number in [0, 127, 128, (1 << 63) - 1, 1 << 63, u64::MAX] {
            let mut encoded = Vec::new();
            put_varint(&mut encoded, number);
            let mut bytes = Bytes::from(encoded);

            assert_eq!(take_varint(&mut bytes), Some(number));
            assert!(bytes.is_empty());
        }
    }

    #[test]
    fn a_tenth_byte_that_overflows_is_refused() {
        for tenth in 2..=u8::MAX {
            let mut encoded = vec![CONTINUES; 9];
            encoded.extend([tenth, 0]);

            assert_eq!(take_varint(&mut Bytes::from(encoded)), None, "{tenth}");
        }
    }
}
