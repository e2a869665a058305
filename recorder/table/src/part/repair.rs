//! Repairs single flipped bits from checksums.
//!
//! Each flipped bit changes a CRC-32 differently, so the difference identifies the bit.

use std::io;
use std::sync::{Arc, LazyLock};

use super::directory::Directory;
use super::read_at::ReadAt;
use super::{HEADER_BYTES, MAGIC, TRAILER_BYTES, VERSION};

/// Longer checksummed ranges are not repaired: other damage might look like one flipped bit.
const MAX_REPAIR_BYTES: usize = 1 << 20;

/// The CRC-32 (IEEE) table, and its inverse by the highest eight bits.
static CRC_TABLE: LazyLock<([u32; 256], [u8; 256])> = LazyLock::new(|| {
    let (mut table, mut inverse) = ([0; 256], [0; 256]);
    for byte in 0..=255u8 {
        let mut crc = u32::from(byte);
        for _ in 0..8 {
            crc = if crc & 1 == 1 { crc >> 1 ^ 0xEDB8_8320 } else { crc >> 1 };
        }
        table[usize::from(byte)] = crc;
        inverse[(crc >> 24) as usize] = byte;
    }
    (table, inverse)
});

/// Finds the single flipped bit that explains a CRC-32 mismatch: the index of its byte, and its mask. `None` if there is no such bit or
/// no mismatch.
///
/// ```
/// let mut bytes = b"high water at noon".to_vec();
/// let crc = crc32fast::hash(&bytes);
/// bytes[5] ^= 8;
/// assert_eq!(tidewire_table::part::flipped(&bytes, crc), Some((5, 8)));
/// bytes[11] ^= 1;
/// assert_eq!(tidewire_table::part::flipped(&bytes, crc), None);
/// ```
pub fn flipped(bytes: &[u8], crc: u32) -> Option<(usize, u8)> {
    let mut left = crc32fast::hash(bytes) ^ crc;
    if left == 0 || bytes.len() > MAX_REPAIR_BYTES {
        return None;
    }
    let (table, inverse) = &*CRC_TABLE;
    for at in (0..bytes.len()).rev() {
        let byte = inverse[(left >> 24) as usize];
        if byte.is_power_of_two() && table[usize::from(byte)] == left {
            return Some((at, byte));
        }
        // Step the CRC back by one byte.
        left = (left ^ table[usize::from(byte)]) << 8 | u32::from(byte);
    }
    None
}

/// A file whose flipped bits are corrected when it is read.
#[derive(Debug)]
pub struct Repaired {
    /// The damaged file.
    pub file: Arc<dyn ReadAt>,
    /// The offset and flipped bits of each wrong byte.
    pub flips: Vec<(u64, u8)>,
}

impl ReadAt for Repaired {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_at(into, offset)?;
        for (at, mask) in &self.flips {
            let own = at.checked_sub(offset).and_then(|at| into.get_mut(at as usize));
            own.into_iter().for_each(|byte| *byte ^= mask);
        }
        Ok(())
    }
}

impl Repaired {
    /// Records how the bytes at an offset differ from the expected ones.
    fn expect(&mut self, offset: u64, expected: &[u8]) -> io::Result<()> {
        let mut found = vec![0; expected.len()];
        self.read_at(&mut found, offset)?;
        let wrong = found.iter().zip(expected).zip(offset..).filter(|((a, b), _)| a != b);
        self.flips.extend(wrong.map(|((a, b), at)| (at, a ^ b)));
        Ok(())
    }

    /// Repairs one checksummed range, if one flipped bit explains its mismatch.
    pub fn check(&mut self, offset: u64, len: usize, crc: u32) -> io::Result<()> {
        let mut bytes = vec![0; len];
        self.read_at(&mut bytes, offset)?;
        self.flips.extend(flipped(&bytes, crc).map(|(at, mask)| (offset + at as u64, mask)));
        Ok(())
    }

    /// Repairs the header, directory and trailer of a file, and returns the directory; `None` if it is beyond repair. The last
    /// `trailer` bytes are the directory's offset (u64) and length (u32), its CRC-32 at `crc_at`, and the magic.
    pub fn ends(
        &mut self,
        magic: [u8; 8],
        version: u32,
        trailer: usize,
        crc_at: usize,
    ) -> io::Result<Option<Vec<u8>>> {
        let Some(end) = self.size()?.checked_sub(trailer as u64).filter(|end| *end >= 16) else {
            return Ok(None);
        };
        self.expect(0, &[&magic[..], &version.to_le_bytes(), &[0; 4]].concat())?;
        self.expect(end + trailer as u64 - 8, &magic)?;
        let mut tail = vec![0; trailer];
        self.read_at(&mut tail, end)?;
        let word =
            |at: usize| u32::from_le_bytes([tail[at], tail[at + 1], tail[at + 2], tail[at + 3]]);
        let offset = u64::from(word(0)) | u64::from(word(4)) << 32;
        let (size, crc) = (u64::from(word(8)), word(crc_at));
        // Offset and length each determine the other.
        for start in [end.checked_sub(size), Some(offset)].into_iter().flatten() {
            if start < 16 || start > end || end - start > u64::from(u32::MAX) {
                continue;
            }
            let mut bytes = vec![0; (end - start) as usize];
            self.read_at(&mut bytes, start)?;
            let found = crc32fast::hash(&bytes);
            if let Some((at, mask)) = flipped(&bytes, crc) {
                bytes[at] ^= mask;
                self.flips.push((start + at as u64, mask));
            } else if (found ^ crc).count_ones() == 1 {
                self.expect(end + crc_at as u64, &found.to_le_bytes())?;
            } else if found != crc {
                continue;
            }
            self.expect(end, &start.to_le_bytes())?;
            self.expect(end + 8, &((end - start) as u32).to_le_bytes())?;
            return Ok(Some(bytes));
        }
        Ok(None)
    }
}

/// Repairs a part file: at most one flipped bit for each checksum.
pub fn repair(file: Arc<dyn ReadAt>) -> io::Result<Repaired> {
    let mut repaired = Repaired { file, flips: Vec::new() };
    let directory = repaired.ends(MAGIC, VERSION, TRAILER_BYTES, 12)?;
    let Some(directory) = directory.and_then(|bytes| Directory::get(&bytes).ok()) else {
        return Ok(repaired);
    };
    debug_assert_eq!(HEADER_BYTES, 16);
    for block in directory.tables.iter().flat_map(|table| &table.blocks) {
        let mut offset = block.offset;
        for (len, crc) in &block.streams {
            match repaired.check(offset, *len as usize, *crc) {
                // A truncated file cannot be repaired further.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(repaired),
                other => other?,
            }
            offset += u64::from(*len);
        }
    }
    Ok(repaired)
}
