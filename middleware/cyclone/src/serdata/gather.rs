//! Copies a received payload, which may be scattered over several packets, into one [`Bytes`].
//!
//! A small payload goes into an array of fixed size. `Bytes` allocates that together with its
//! reference count, whereas a `Vec` takes a second allocation as soon as it is shared.

use bytes::Bytes;
use tidewire_transport::buffer::{self, LEAD};

// The array sizes. A payload takes the smallest that fits, so that little memory is wasted.
const SMALL_BYTES: usize = 96;
const MEDIUM_BYTES: usize = 256;
const LARGE_BYTES: usize = 1152;

/// A payload of up to `N` bytes. The length and the payload's header take four bytes each, so the
/// CDR body is aligned for every plain type.
#[repr(C, align(8))]
struct InlinePayload<const N: usize> {
    length: u32,
    bytes: [u8; N],
}

impl<const N: usize> AsRef<[u8]> for InlinePayload<N> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes[..self.length as usize]
    }
}

/// A buffer in which a payload is assembled.
pub(crate) trait GatherBuffer {
    /// Appends a part. Returns false if it does not fit.
    fn append_part(&mut self, part: &[u8]) -> bool;
}

impl<const N: usize> GatherBuffer for InlinePayload<N> {
    fn append_part(&mut self, part: &[u8]) -> bool {
        let length = self.length as usize;
        let Some(target) = self.bytes.get_mut(length..length + part.len()) else {
            return false;
        };
        target.copy_from_slice(part);
        self.length += part.len() as u32;
        true
    }
}

impl GatherBuffer for Vec<u8> {
    fn append_part(&mut self, part: &[u8]) -> bool {
        self.extend_from_slice(part);
        true
    }
}

/// A payload that consists of several parts.
pub(crate) trait ScatteredPayload {
    /// Appends the parts in order. Returns false if they have a gap, or do not fit.
    fn copy_into(&self, target: &mut impl GatherBuffer) -> bool;
}

/// Joins the parts of a payload. `None` unless they add up to exactly `length` bytes.
pub(crate) fn gather(length: usize, parts: &impl ScatteredPayload) -> Option<Bytes> {
    if length <= SMALL_BYTES {
        gather_inline::<SMALL_BYTES>(length, parts)
    } else if length <= MEDIUM_BYTES {
        gather_inline::<MEDIUM_BYTES>(length, parts)
    } else if length <= LARGE_BYTES {
        gather_inline::<LARGE_BYTES>(length, parts)
    } else {
        gather_in_vec(length, parts)
    }
}

fn gather_inline<const N: usize>(length: usize, parts: &impl ScatteredPayload) -> Option<Bytes> {
    let mut inline = InlinePayload { length: 0, bytes: [0; N] };
    let is_copied = parts.copy_into(&mut inline);
    if !is_copied || inline.length as usize != length {
        return None;
    }
    Some(Bytes::from_owner(inline))
}

fn gather_in_vec(length: usize, parts: &impl ScatteredPayload) -> Option<Bytes> {
    // The buffer begins with `LEAD` bytes that align the body.
    let mut bytes = buffer::with_capacity(length);
    let is_copied = parts.copy_into(&mut bytes);
    if !is_copied || bytes.len() != LEAD + length {
        return None;
    }
    Some(buffer::freeze(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Halves(Vec<u8>);

    impl ScatteredPayload for Halves {
        fn copy_into(&self, target: &mut impl GatherBuffer) -> bool {
            let (first, second) = self.0.split_at(self.0.len() / 2);
            target.append_part(first) && target.append_part(second)
        }
    }

    #[test]
    fn every_length_comes_together() {
        for length in [0, 1, 95, 96, 97, 256, 257, 1152, 1153, 70_000] {
            let parts = Halves((0..length).map(|i| i as u8).collect());
            let bytes = gather(length, &parts).unwrap();
            assert_eq!((&bytes[..], bytes.clone()), (&parts.0[..], bytes.clone()));
            assert!(gather(length + 1, &parts).is_none());
            assert!(length == 0 || gather(length - 1, &parts).is_none());
        }
    }
}
