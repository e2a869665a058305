//! Frames: `length u32`, `CRC-32 of the body u32`, body. Integers are little-endian.

use std::ops::RangeInclusive;

/// Bytes of the length and the checksum.
pub const PREFIX_BYTES: usize = 8;

/// A power failure leaves whole sectors unwritten.
const SECTOR_BYTES: usize = 512;

/// How one log uses the length field.
#[derive(Clone, Debug)]
pub struct Layout {
    /// Any other length is damage.
    pub lengths: RangeInclusive<usize>,
    /// Bytes at the start of each body that the length leaves out.
    pub uncounted: usize,
}

/// Which invalid tails count as an interrupted write rather than as damage.
#[derive(Clone, Copy, Debug)]
pub enum TornWrite {
    /// The frame has no valid length, is incomplete, or ends in a zero.
    Lenient,
    /// The tail has a sector of zeros, or the frame is incomplete and not only its length is wrong.
    Strict,
}

impl Layout {
    /// The prefix of a frame whose body has `body_len` bytes and this checksum.
    #[inline]
    pub fn prefix(&self, body_len: usize, crc: u32) -> [u8; PREFIX_BYTES] {
        (u64::from(crc) << 32 | u64::from((body_len - self.uncounted) as u32)).to_le_bytes()
    }

    /// Appends a frame whose body `write` appends.
    pub fn put(&self, out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
        let start = out.len();
        out.extend([0; PREFIX_BYTES]);
        write(out);
        let (prefix, body) = out[start..].split_at_mut(PREFIX_BYTES);
        prefix.copy_from_slice(&self.prefix(body.len(), crc32fast::hash(body)));
    }

    /// The size that the frame at the start of `bytes` declares, with its prefix. `None` if it has no valid length.
    #[inline]
    pub fn frame_len(&self, bytes: &[u8]) -> Option<usize> {
        let len = u64::from_le_bytes(*bytes.first_chunk()?) as u32 as usize;
        len.checked_add(PREFIX_BYTES + self.uncounted).filter(|_| self.lengths.contains(&len))
    }

    /// The body of the frame at the start of `bytes`, if that is complete and matches its checksum.
    #[inline]
    pub fn body<'a>(&self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let frame = bytes.get(..self.frame_len(bytes)?)?;
        has_checksum(frame).then(|| &frame[PREFIX_BYTES..])
    }

    /// Whether the tail of a segment, which has no valid frame from offset `at` on, is a torn write.
    pub fn is_torn(&self, segment: &[u8], at: usize, rule: TornWrite) -> bool {
        let tail = &segment[at..];
        match (rule, self.frame_len(tail).and_then(|len| tail.get(..len))) {
            (TornWrite::Lenient, frame) => frame.is_none_or(|frame| frame.ends_with(&[0])),
            (TornWrite::Strict, None) => tail.len() <= PREFIX_BYTES || !has_checksum(tail),
            (TornWrite::Strict, Some(_)) => {
                let boundary = at.next_multiple_of(SECTOR_BYTES).min(segment.len());
                let (first, rest) = tail.split_at(boundary - at);
                let is_unwritten =
                    |sector: &[u8]| sector.len() >= PREFIX_BYTES && sector.iter().all(|b| *b == 0);
                is_unwritten(first) || rest.chunks(SECTOR_BYTES).any(is_unwritten)
            }
        }
    }
}

fn has_checksum(frame: &[u8]) -> bool {
    crc32fast::hash(&frame[PREFIX_BYTES..]).to_le_bytes() == frame[4..PREFIX_BYTES]
}

/// The bytes of a segment, as one log decodes them.
pub trait Framing {
    /// What a frame holds.
    type Record;

    /// The record at an offset and the offset after it, if a valid frame begins there.
    fn read(&self, at: usize) -> Option<(Self::Record, usize)>;

    /// Offset of the first valid frame after the invalid one at `at`. Its length may be what is damaged.
    fn resync(&self, at: usize) -> Option<usize>;
}

/// A valid frame.
#[derive(Debug)]
pub struct Frame<R> {
    /// Where it begins.
    pub offset: usize,
    /// Invalid bytes directly before it. They are damage: a torn write has nothing valid after it.
    pub skipped: usize,
    /// What it holds.
    pub record: R,
}

/// Iterates over the valid frames of a segment, past any damage.
#[derive(Debug)]
pub struct Scanner<F> {
    framing: F,
    end: usize,
}

impl<F: Framing> Scanner<F> {
    /// Begins at offset `from`.
    pub fn new(framing: F, from: usize) -> Self {
        Self { framing, end: from }
    }

    /// Offset after the last frame returned. What lies beyond it when the scan ends is the tail: see [`Layout::is_torn`].
    pub fn end(&self) -> usize {
        self.end
    }

    /// The next record, unless invalid bytes come first.
    pub fn next_adjacent(&mut self) -> Option<F::Record> {
        let record;
        (record, self.end) = self.framing.read(self.end)?;
        Some(record)
    }
}

impl<F: Framing> Iterator for Scanner<F> {
    type Item = Frame<F::Record>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let start = self.end;
        if let Some(record) = self.next_adjacent() {
            return Some(Frame { offset: start, skipped: 0, record });
        }
        let offset = self.framing.resync(start)?;
        let (record, end) = self.framing.read(offset)?;
        self.end = end;
        Some(Frame { offset, skipped: offset - start, record })
    }
}
