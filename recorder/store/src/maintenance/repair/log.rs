//! Flipped bits in log files: the journal's segments and the catalog.

use tidewire_table::part::flipped;

use crate::journal::record::{MARK_BODY, MAX_BODY, PREFIX, Step, resync, step, u32_at};
use crate::journal::segment::HEADER;

/// Corrects each header and record that has one flipped bit. Returns the offsets of those bits.
pub fn correct_bit_flips(bytes: &mut [u8]) -> Vec<u64> {
    let mut mended = Vec::new();
    if bytes.len() < HEADER {
        return mended;
    }
    if let Some((at, mask)) = sum(bytes, 0, HEADER - 4, HEADER - 4) {
        bytes[at] ^= mask;
        mended.push(at as u64);
    }
    let mut at = HEADER;
    loop {
        let next = match step(bytes, at) {
            Step::Record(_, next) => Some(next),
            Step::End => None,
            Step::Cut | Step::Bad => match record(bytes, at) {
                Some(place) => {
                    mended.push(place as u64);
                    Some(at)
                }
                None => resync(bytes, at),
            },
        };
        match next {
            Some(next) => at = next,
            None => return mended,
        }
    }
}

/// Corrects the record at an offset.
fn record(bytes: &mut [u8], at: usize) -> Option<usize> {
    let available = bytes.len().checked_sub(at + PREFIX)?;
    let len = u32_at(bytes, at) as usize;
    let whole = (MARK_BODY..=MAX_BODY.min(available)).contains(&len);
    let found = if whole { sum(bytes, at + PREFIX, len, at + 4) } else { None };
    let (place, mask) = found.or_else(|| {
        // Else it may be the length.
        let end = resync(bytes, at).unwrap_or(bytes.len());
        let real = end.checked_sub(at + PREFIX)?;
        let wrong = (real ^ len) as u32;
        let fits = || crc32fast::hash(&bytes[at + PREFIX..end]) == u32_at(bytes, at + 4);
        let byte = wrong.trailing_zeros() / 8;
        (wrong.count_ones() == 1 && fits())
            .then(|| (at + byte as usize, (wrong >> (8 * byte)) as u8))
    })?;
    bytes[place] ^= mask;
    if matches!(step(bytes, at), Step::Record(..)) {
        return Some(place);
    }
    bytes[place] ^= mask;
    None
}

/// The flipped bit under a checksum, or in it.
fn sum(bytes: &[u8], start: usize, len: usize, crc_at: usize) -> Option<(usize, u8)> {
    let (own, crc) = (&bytes[start..start + len], u32_at(bytes, crc_at));
    let wrong = crc32fast::hash(own) ^ crc;
    if wrong.count_ones() == 1 {
        let byte = wrong.trailing_zeros() / 8;
        return Some((crc_at + byte as usize, (wrong >> (8 * byte)) as u8));
    }
    flipped(own, crc).map(|(at, mask)| (start + at, mask))
}
