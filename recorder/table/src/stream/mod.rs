//! *Streams*: the encoded form of columns, in the journal and in files.
//!
//! Every stream is `codec u8 | length u32 | body`, so a reader can step over columns it does not
//! want. A body may consist of further streams. The number of values is not stored: the reader has
//! to know it. `docs/development/file-formats.md` lists the codecs.
//!
//! The `put_` functions choose a codec and append to a buffer, and [`Streams`] reads what they
//! wrote. This file has the framing and the reader's memory limit, and the submodules have the
//! codecs.

mod bytes;
mod codec;
mod compact;
mod excerpt;
mod fast;
mod numbers;

pub use bytes::{put_octets, put_texts, put_texts_uncompressed};
pub use compact::{put_floats, put_integers};
pub use excerpt::{Frame, put_excerpts};
pub(crate) use fast::{TIME_UNITS, put_integer, put_table_name, signed_bits};
pub use fast::{put_flags, put_quick, put_quick_floats, put_quick_texts, put_steps};
pub use numbers::{Num, put_numbers, put_plain};

/// The codec and the length precede each body.
const STREAM_HEADER_BYTES: usize = 5;

/// No block decodes to more than this, whatever a damaged length says.
const MAX_DECODED_BYTES: usize = 1 << 31;

// The columns of a block of samples decode to at most 90 bytes for each row and 5 for each byte of
// payload. These limits leave a margin.
const BUDGET_PER_ROW: usize = 128;
const BUDGET_PER_PAYLOAD_BYTE: usize = 16;

/// Why a stream could not be decoded.
pub type DecodeError = &'static str;

const TOO_LONG: DecodeError = "a column is longer than the block's payloads allow";
const UNKNOWN_CODEC: DecodeError = "a column has an unknown codec";
const WRONG_COUNT: DecodeError = "a column has the wrong number of values";

/// Reads a little-endian number. Panics if `bytes` ends before it does.
pub(crate) fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    let mut array = [0; 4];
    array.copy_from_slice(&bytes[offset..offset + 4]);
    u32::from_le_bytes(array)
}

#[inline]
fn put_header(out: &mut Vec<u8>, codec: u8, body_len: usize) {
    out.push(codec);
    out.extend_from_slice(&(body_len as u32).to_le_bytes());
}

#[inline]
fn put_stream(out: &mut Vec<u8>, codec: u8, body: &[u8]) {
    put_header(out, codec, body.len());
    out.extend_from_slice(body);
}

/// Reads streams one after the other.
///
/// It has a budget for the bytes that they decode to. A stream that claims more is damaged, and
/// must not cause an allocation.
pub struct Streams<'a> {
    /// The streams that are not read yet.
    bytes: &'a [u8],
    /// How many bytes they may still decode to.
    budget: usize,
    /// The decompressed content of the excerpts' frames, if [`Self::knowing`] has supplied it.
    plain: Option<&'a [u8]>,
}

impl<'a> Streams<'a> {
    /// The streams of a block with `rows` samples, whose payloads have `payload_bytes` in all.
    pub fn new(bytes: &'a [u8], rows: usize, payload_bytes: u64) -> Self {
        let payload_bytes = usize::try_from(payload_bytes).unwrap_or(usize::MAX);
        let for_payloads = payload_bytes.saturating_mul(BUDGET_PER_PAYLOAD_BYTE);
        let for_rows = rows.saturating_mul(BUDGET_PER_ROW);
        Self::within(bytes, for_payloads.saturating_add(for_rows))
    }

    /// Streams that decode to at most `limit` bytes.
    pub fn within(bytes: &'a [u8], limit: usize) -> Self {
        Self { bytes, budget: limit.min(MAX_DECODED_BYTES), plain: None }
    }

    /// Whether all streams have been read.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// A reader for the streams within a body. It gets a copy of the remaining budget.
    fn nested(&self, bytes: &'a [u8]) -> Self {
        Self { bytes, ..*self }
    }

    /// Checks that `count` values of `size` bytes are within the budget.
    pub fn fits(&self, count: usize, size: usize) -> Result<(), DecodeError> {
        match count.checked_mul(size) {
            Some(bytes) if bytes <= self.budget => Ok(()),
            _ => Err(TOO_LONG),
        }
    }

    /// Takes `count` values of `size` bytes from the budget.
    fn claim(&mut self, count: usize, size: usize) -> Result<(), DecodeError> {
        self.fits(count, size)?;
        self.budget -= count * size;
        Ok(())
    }

    fn peek_codec(&self) -> Option<u8> {
        self.bytes.first().copied()
    }

    /// Advances past a stream, and returns its codec and its body.
    fn next_stream(&mut self) -> Result<(u8, &'a [u8]), DecodeError> {
        let (header, after_header) =
            self.bytes.split_first_chunk::<STREAM_HEADER_BYTES>().ok_or("a column is missing")?;
        let [codec, len @ ..] = *header;
        let len = u32::from_le_bytes(len) as usize;
        let (body, rest) = after_header.split_at_checked(len).ok_or("a column is truncated")?;
        self.bytes = rest;
        Ok((codec, body))
    }

    /// Advances past a stream whose codec the caller has peeked at.
    fn next_body(&mut self) -> Result<&'a [u8], DecodeError> {
        let (_, body) = self.next_stream()?;
        Ok(body)
    }
}

#[doc(hidden)]
#[deprecated(note = "use `DecodeError`")]
pub type Bad = DecodeError;

#[cfg(test)]
mod tests {
    use super::codec::CONST;
    use super::*;

    fn numbers<T: Num + PartialEq + std::fmt::Debug>(values: &[T]) -> usize {
        let mut out = Vec::new();
        put_numbers(&mut out, values);
        let streams = || Streams::new(&out, values.len() + 1, 0);
        let back = streams().numbers::<T>(values.len()).unwrap();
        assert!(values.iter().zip(&back).all(|(a, b)| a.same(b)));
        // A constant stores no count. Every other codec detects a wrong one.
        assert!(out[0] == CONST || streams().numbers::<T>(values.len() + 1).is_err());
        out.len()
    }

    #[test]
    fn numbers_come_back_bit_for_bit() {
        numbers::<u64>(&[]);
        numbers(&[1.5f64]);
        assert!(numbers(&[7i64; 1000]) < 20);
        assert!(numbers(&(0..1000).map(|i| i * 1_000_000 + i % 7).collect::<Vec<i64>>()) < 1200);
        assert!(numbers(&(0..1000).map(|i| 5 + i * 3).collect::<Vec<u64>>()) < 50);
        assert!(numbers(&(0..1000).map(|i| -1 - i).collect::<Vec<i16>>()) < 50);
        let odd = [0.0, -0.0, f64::NAN, f64::INFINITY, f64::MIN_POSITIVE / 2.0, 1e300];
        numbers(&odd);
        let signalling = f64::from_bits(0x7ff0_0000_0000_0001);
        numbers(&(0..100).map(|i| if i % 3 == 0 { signalling } else { 0.1 }).collect::<Vec<_>>());
        numbers(&[i64::MIN, i64::MAX, 0]);
        numbers(&[f32::NAN, -f32::NAN, 1.0]);
    }

    #[test]
    fn texts_come_back() {
        let few: Vec<String> = (0..100).map(|i| format!("symbol{}", i % 3)).collect();
        let many: Vec<String> = (0..100).map(|i| format!("line {}", i * i)).collect();
        let same = vec!["plant/pump1".to_owned(); 100];
        let empty = vec![String::new(); 3];
        for texts in [few, many, same, empty, Vec::new()] {
            let mut ends = Vec::new();
            let mut bytes = Vec::new();
            for text in &texts {
                bytes.extend_from_slice(text.as_bytes());
                ends.push(bytes.len() as u32);
            }
            let mut out = Vec::new();
            put_texts(&mut out, &ends, &bytes);
            let mut streams = Streams::new(&out, texts.len(), bytes.len() as u64);
            assert_eq!(streams.texts(texts.len()), Ok((ends, bytes)));
        }
    }

    #[test]
    fn damaged_streams_are_errors() {
        let mut out = Vec::new();
        put_numbers(&mut out, &(0..500).map(|i| i * i).collect::<Vec<i64>>());
        for len in 0..out.len() {
            assert!(Streams::new(&out[..len], 500, 4000).numbers::<i64>(500).is_err());
        }
    }
}
