//! The encapsulation header, or *head*, with which a CDR payload begins (RTPS 2.5, 10.2; XTypes
//! 1.3, 7.6.3.1.2).
//!
//! Its first two bytes name the representation, and the other two are options. The functions here
//! take a head, or a payload that has one.

use crate::journal::record::array_at;
use crate::samples::block::layout::ENCAPSULATION_BYTES;

// The second byte of the representations that have no member headers.
const CDR_BE: u8 = 0;
const CDR_LE: u8 = 1;
const CDR2_BE: u8 = 6;
const CDR2_LE: u8 = 7;

pub fn head_of(payload: &[u8]) -> [u8; ENCAPSULATION_BYTES] {
    array_at(payload, 0)
}

#[inline]
pub fn is_plain_cdr(head: &[u8]) -> bool {
    matches!(head, [0, CDR_BE | CDR_LE | CDR2_BE | CDR2_LE, ..])
}

#[inline]
pub fn is_xcdr2(head: &[u8]) -> bool {
    head[1] >= CDR2_BE
}

#[inline]
pub fn is_little_endian(head: &[u8]) -> bool {
    head[1] & 1 == 1
}

/// A number is aligned to its size, but to no more than this.
#[inline]
pub fn max_alignment(head: &[u8]) -> usize {
    if is_xcdr2(head) { 4 } else { 8 }
}

/// A writer may pad the end of a payload to a multiple of 4, and declare the number of those bytes
/// in the head's last two bits (RTPS 2.5, 10.2.1.2).
#[inline]
pub fn declared_padding(head: &[u8]) -> usize {
    usize::from(head[3] & 0b11)
}

/// The number of bytes to expect after members of `body_len` bytes. Declared padding counts only if
/// it is the right amount.
#[inline]
pub fn end_padding(body_len: usize, head: &[u8]) -> usize {
    let needed = body_len.next_multiple_of(4) - body_len;
    if needed == declared_padding(head) { needed } else { 0 }
}
