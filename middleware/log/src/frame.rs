//! Frames, the checksummed records of a log's segment files, and the scan that recovers them.
//!
//! A frame is `length u32`, `CRC-32 of the body u32`, body. Integers are little-endian.
//!
//! The *tail* of a segment is whatever follows its last valid frame. It may be a *torn write*,
//! which a crash has interrupted and which can be cut off. Any other invalid bytes are *damage*.

use std::ops::RangeInclusive;

/// Bytes of the length and the checksum.
pub const PREFIX_BYTES: usize = 8;
const LENGTH_BYTES: usize = 4;

/// A power failure leaves whole sectors unwritten.
pub(crate) const SECTOR_BYTES: usize = 512;

/// How one log uses the length field.
#[derive(Clone, Debug)]
pub struct Layout {
    /// The valid values of the length field. Any other is damage.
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
        let length = (body_len - self.uncounted) as u32;
        // In little-endian order the low half, which is the length, comes first.
        ((u64::from(crc) << u32::BITS) | u64::from(length)).to_le_bytes()
    }

    /// Appends a frame whose body `write` appends.
    pub fn put(&self, out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
        let start = out.len();
        out.extend([0; PREFIX_BYTES]);
        write(out);
        let (prefix, body) = out[start..].split_at_mut(PREFIX_BYTES);
        prefix.copy_from_slice(&self.prefix(body.len(), crc32fast::hash(body)));
    }

    /// The size that the frame at the start of `bytes` declares, with its prefix. `None` if it has
    /// no valid length.
    #[inline]
    pub fn frame_len(&self, bytes: &[u8]) -> Option<usize> {
        let prefix = bytes.first_chunk::<PREFIX_BYTES>()?;
        let length = u32::from_le_bytes(*prefix.first_chunk::<LENGTH_BYTES>()?) as usize;
        if !self.lengths.contains(&length) {
            return None;
        }
        length.checked_add(PREFIX_BYTES + self.uncounted)
    }

    /// The body of the frame at the start of `bytes`, if that is complete and matches its checksum.
    #[inline]
    pub fn body<'a>(&self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let frame = bytes.get(..self.frame_len(bytes)?)?;
        matches_checksum(frame).then(|| &frame[PREFIX_BYTES..])
    }

    /// Whether the tail of a segment, which has no valid frame from `offset` on, is a torn write.
    pub fn is_torn(&self, segment: &[u8], offset: usize, rule: TornWrite) -> bool {
        let tail = &segment[offset..];
        let complete_frame = self.frame_len(tail).and_then(|len| tail.get(..len));
        match (rule, complete_frame) {
            (TornWrite::Lenient, None) => true,
            (TornWrite::Lenient, Some(frame)) => frame.ends_with(&[0]),
            // If the checksum fits the whole tail, the frame is all there and its length is
            // damaged.
            (TornWrite::Strict, None) => tail.len() <= PREFIX_BYTES || !matches_checksum(tail),
            (TornWrite::Strict, Some(_)) => has_unwritten_sector(segment, offset),
        }
    }
}

/// Whether the bytes from `offset` on are all zero within some sector of the disk.
fn has_unwritten_sector(segment: &[u8], offset: usize) -> bool {
    let boundary = offset.next_multiple_of(SECTOR_BYTES).min(segment.len());
    is_unwritten(&segment[offset..boundary])
        || segment[boundary..].chunks(SECTOR_BYTES).any(is_unwritten)
}

/// The first and the last sector may be partial. A few zeros there prove nothing.
fn is_unwritten(sector: &[u8]) -> bool {
    sector.len() >= PREFIX_BYTES && sector.iter().all(|byte| *byte == 0)
}

fn matches_checksum(frame: &[u8]) -> bool {
    crc32fast::hash(&frame[PREFIX_BYTES..]).to_le_bytes() == frame[LENGTH_BYTES..PREFIX_BYTES]
}

/// The bytes of a segment, as one log decodes them.
pub trait Framing {
    /// What a frame holds.
    type Record;

    /// The record at an offset and the offset after it, if a valid frame begins there.
    fn read(&self, offset: usize) -> Option<(Self::Record, usize)>;

    /// Offset of the first valid frame after the invalid one at `offset`. Its length may be what is
    /// damaged.
    fn resync(&self, offset: usize) -> Option<usize>;
}

/// A valid frame.
#[derive(Debug)]
pub struct Frame<R> {
    /// Where the frame begins in its segment.
    pub offset: usize,
    /// Invalid bytes directly before it. They are damage: a torn write has nothing valid after it.
    pub skipped: usize,
    /// What the frame holds.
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

    /// Offset after the last frame returned. What lies beyond it when the scan ends is the tail:
    /// see [`Layout::is_torn`].
    pub fn end(&self) -> usize {
        self.end
    }

    /// The next record, unless invalid bytes come first.
    pub fn next_adjacent(&mut self) -> Option<F::Record> {
        let (record, end) = self.framing.read(self.end)?;
        self.end = end;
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
