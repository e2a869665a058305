//! Corrects single flipped bits in log files: the journal's segments and the catalog.
//!
//! Such a file has a header that ends in its CRC-32, and then records: the body's length u32, the
//! body's CRC-32 u32, and the body. If exactly one bit is wrong, the CRC-32 tells which.

use tidewire_table::part::flipped;

use crate::journal::record::{MARK_BODY, MAX_BODY, PREFIX, Step, resync, step, u32_at};
use crate::journal::segment::HEADER;

const HEADER_CRC_OFFSET: usize = HEADER - 4;
const RECORD_CRC_OFFSET: usize = 4;

/// One bit of the file.
struct BitFlip {
    offset: usize,
    mask: u8,
}

impl BitFlip {
    /// Locates the bit in the little-endian u32 at `offset`, given the XOR of its value and the
    /// right one. Returns `None` unless exactly one bit differs.
    fn in_u32(offset: usize, difference: u32) -> Option<Self> {
        if difference.count_ones() != 1 {
            return None;
        }
        let byte = difference.trailing_zeros() / 8;
        Some(Self { offset: offset + byte as usize, mask: (difference >> (8 * byte)) as u8 })
    }

    fn toggle(&self, bytes: &mut [u8]) {
        bytes[self.offset] ^= self.mask;
    }
}

/// Corrects each header and record that has one flipped bit. Returns the offsets of those bits.
pub fn correct_bit_flips(bytes: &mut [u8]) -> Vec<u64> {
    let mut corrected = Vec::new();
    if bytes.len() < HEADER {
        return corrected;
    }
    if let Some(flip) = find_by_checksum(bytes, 0, HEADER_CRC_OFFSET, HEADER_CRC_OFFSET) {
        flip.toggle(bytes);
        corrected.push(flip.offset as u64);
    }

    let mut offset = HEADER;
    loop {
        match step(bytes, offset) {
            Step::Record(_, next) => offset = next,
            Step::End => return corrected,
            Step::Cut | Step::Bad => {
                if let Some(flip) = correct_record(bytes, offset) {
                    // The next round steps over the record, which is valid now.
                    corrected.push(flip.offset as u64);
                } else if let Some(next_valid) = resync(bytes, offset) {
                    offset = next_valid;
                } else {
                    return corrected;
                }
            }
        }
    }
}

/// Makes the record at `start` valid by changing one bit, or leaves it as it is.
fn correct_record(bytes: &mut [u8], start: usize) -> Option<BitFlip> {
    let flip = find_in_record(bytes, start)?;
    flip.toggle(bytes);
    if matches!(step(bytes, start), Step::Record(..)) {
        return Some(flip);
    }
    flip.toggle(bytes);
    None
}

fn find_in_record(bytes: &[u8], start: usize) -> Option<BitFlip> {
    let body_start = start + PREFIX;
    let crc_offset = start + RECORD_CRC_OFFSET;
    let available = bytes.len().checked_sub(body_start)?;
    let stored_len = u32_at(bytes, start) as usize;
    let is_plausible = (MARK_BODY..=MAX_BODY.min(available)).contains(&stored_len);
    if is_plausible && let Some(flip) = find_by_checksum(bytes, body_start, stored_len, crc_offset)
    {
        return Some(flip);
    }

    // No checksum covers the length. If the bit is there, the body ends at the next valid record.
    let body_end = resync(bytes, start).unwrap_or(bytes.len());
    let real_len = body_end.checked_sub(body_start)?;
    let flip = BitFlip::in_u32(start, (real_len ^ stored_len) as u32)?;
    let is_body_intact = crc32fast::hash(&bytes[body_start..body_end]) == u32_at(bytes, crc_offset);
    is_body_intact.then_some(flip)
}

/// Finds a flipped bit in the `len` bytes from `start`, or in their checksum itself.
fn find_by_checksum(bytes: &[u8], start: usize, len: usize, crc_offset: usize) -> Option<BitFlip> {
    let covered = &bytes[start..start + len];
    let stored_crc = u32_at(bytes, crc_offset);
    if let Some(flip) = BitFlip::in_u32(crc_offset, crc32fast::hash(covered) ^ stored_crc) {
        return Some(flip);
    }
    let (offset, mask) = flipped(covered, stored_crc)?;
    Some(BitFlip { offset: start + offset, mask })
}
