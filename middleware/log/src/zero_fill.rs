//! Makes frequent small syncs cheap, by keeping zeros after the end of a log.
//!
//! Syncing a file that has grown also commits the file system's own journal, some 20 kB. Syncing
//! bytes that replace zeros costs only their pages. The price is that a power cut may keep a later
//! sector of such a write and lose an earlier one.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use crate::frame::SECTOR_BYTES;

/// A file grows by this many zeros at a time.
pub const ZERO_FILL_BYTES: usize = 64 << 10;

/// A longer write outweighs the commit, and would use up the zeros at once.
const MAX_SMALL_WRITE_BYTES: usize = ZERO_FILL_BYTES / 4;

static ZEROS: [u8; ZERO_FILL_BYTES] = [0; ZERO_FILL_BYTES];

/// Writes like [`append`](crate::append) to a log of `len` bytes, whose file may be longer. If a
/// small write reaches the end of the file, zeros follow it.
pub fn write_over_zeros(file: &File, len: u64, bytes: &[u8]) -> io::Result<()> {
    crate::append(file, len, bytes)?;
    let end = len + bytes.len() as u64;
    let is_small = bytes.len() <= MAX_SMALL_WRITE_BYTES;
    if is_small && file.metadata().is_ok_and(|metadata| metadata.len() == end) {
        // On a full disk the log does without them.
        let _ = file.write_all_at(&ZEROS, end);
    }
    Ok(())
}

/// Whether the invalid bytes between two valid frames of a segment are what a power cut has left of
/// a write over zeros. Nothing after them was synced then.
pub fn is_torn_gap(segment: &[u8], gap: Range<usize>) -> bool {
    segment.len() - gap.start <= ZERO_FILL_BYTES
        && has_unwritten_sector(&segment[gap.clone()], gap.start as u64)
}

/// Whether the bytes at an offset of a file are zeros in all that they have of some sector, up to its
/// end.
pub fn has_unwritten_sector(bytes: &[u8], offset: u64) -> bool {
    let first_len = SECTOR_BYTES - (offset % SECTOR_BYTES as u64) as usize;
    let Some((first, later)) = bytes.split_at_checked(first_len) else { return false };
    let (whole_sectors, _) = later.as_chunks::<SECTOR_BYTES>();
    let is_zero = |sector: &[u8]| sector.iter().all(|byte| *byte == 0);
    is_zero(first) || whole_sectors.iter().any(|sector| is_zero(sector))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_writes_seldom_change_the_length_of_the_file() {
        let file = tempfile::tempfile().unwrap();
        for position in 0..100 {
            write_over_zeros(&file, position * 10, &[1; 10]).unwrap();
        }
        assert_eq!(file.metadata().unwrap().len(), 10 + ZERO_FILL_BYTES as u64);
    }

    #[test]
    fn only_a_sector_of_zeros_near_the_end_is_a_torn_write() {
        let mut segment = vec![1; 4 * SECTOR_BYTES];
        assert!(!is_torn_gap(&segment, 500..1100));
        segment[500..SECTOR_BYTES].fill(0);
        assert!(is_torn_gap(&segment, 500..1100));
        assert!(!is_torn_gap(&segment, 490..1100), "the sector has other bytes of the gap");
        segment.resize(2 * ZERO_FILL_BYTES, 1);
        assert!(!is_torn_gap(&segment, 500..1100), "it was synced long ago");
    }
}
