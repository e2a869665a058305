//! The bytes of a sample while Cyclone DDS holds it, and the padding that RTPS needs to send them.

use std::ops::Deref;

use bytes::Bytes;
use tidewire_transport::buffer::{self, LEAD};
use tidewire_transport::dds::HEADER;

/// Bodies up to this size are stored inline. Another thread frees a sample once it is acknowledged,
/// and allocators are slow at cross-thread frees.
const MAX_INLINE_BYTES: usize = 128;

/// The last byte of the encapsulation header counts the padding in its two lowest bits.
const PADDING_OFFSET: usize = 3;
const PADDING_MASK: u8 = 0b11;

/// A payload, including its encapsulation header.
pub(super) enum SampleBody {
    Inline { length: u8, bytes: [u8; MAX_INLINE_BYTES] },
    Shared(Bytes),
}

impl SampleBody {
    /// Bytes as RTPS can send them: submessages are multiples of four bytes (RTPS 2.5, 9.4.1), and
    /// how many bytes were added is noted in the header's options (DDS-XTypes 1.3, 7.6.3.1.2).
    pub fn padded(payload: Bytes) -> Self {
        let length = payload.len().next_multiple_of(4);
        if length > MAX_INLINE_BYTES {
            return Self::Shared(pad_shared(payload));
        }

        let mut bytes = [0; MAX_INLINE_BYTES];
        bytes[..payload.len()].copy_from_slice(&payload);
        note_padding(&mut bytes[..length], length - payload.len());
        Self::Inline { length: length as u8, bytes }
    }

    /// The payload in a form that can outlive the sample. An inline one is copied.
    pub fn to_bytes(&self) -> Bytes {
        match self {
            Self::Inline { .. } => buffer::copied(self),
            Self::Shared(bytes) => bytes.clone(),
        }
    }
}

impl Default for SampleBody {
    fn default() -> Self {
        Self::Shared(Bytes::new())
    }
}

impl Deref for SampleBody {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Inline { length, bytes } => &bytes[..usize::from(*length)],
            Self::Shared(bytes) => bytes,
        }
    }
}

/// Pads a large payload. That takes a copy, unless its length is a multiple of four already.
fn pad_shared(payload: Bytes) -> Bytes {
    let padding = payload.len().next_multiple_of(4) - payload.len();
    if padding == 0 {
        return payload;
    }

    let mut padded = buffer::with_capacity(payload.len() + padding);
    padded.extend_from_slice(&payload);
    padded.resize(LEAD + payload.len() + padding, 0);
    note_padding(&mut padded[LEAD..], padding);
    buffer::freeze(padded)
}

fn note_padding(payload: &mut [u8], padding: usize) {
    if padding > 0 && payload.len() >= HEADER {
        payload[PADDING_OFFSET] = (payload[PADDING_OFFSET] & !PADDING_MASK) | padding as u8;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_are_padded_and_say_so() {
        for length in [8, 5, 6, 7, 127, 128, 129, 131, 132, 1 << 20] {
            let payload: Vec<u8> =
                [0, 1, 0, 0].into_iter().chain(1..=255).cycle().take(length).collect();
            let padding = length.next_multiple_of(4) - length;
            let mut expected = payload.clone();
            expected[3] = padding as u8;
            expected.resize(length + padding, 0);
            let body = SampleBody::padded(payload.clone().into());
            assert!(body[..] == expected && body.to_bytes() == expected, "{length} bytes");
        }
        // A payload without a header does no harm, although writers reject it earlier.
        assert_eq!(&SampleBody::padded(Bytes::from_static(&[7]))[..], [7, 0, 0, 3]);
        assert!(SampleBody::padded(Bytes::new()).is_empty());
    }
}
