//! Integers of variable size (LEB128), and byte strings that have such a length before them.
//!
//! Entries, frames and messages are built from these. A `put_` function appends to a buffer. A
//! `take_` function consumes the front of one, and returns `None` if that is malformed or too
//! short.

use bytes::{Buf, Bytes};

/// Each byte holds seven bits of the number, the lowest first. This bit says that another follows.
const CONTINUES: u8 = 0x80;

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
    for shift in (0..64).step_by(7) {
        let byte = bytes.try_get_u8().ok()?;
        number |= u64::from(byte & !CONTINUES) << shift;
        if byte & CONTINUES == 0 {
            return Some(number);
        }
    }
    None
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
