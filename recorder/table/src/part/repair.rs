//! Repairs single flipped bits from checksums.
//!
//! A CRC-32 is linear: the XOR of the expected and the actual checksum, called the *syndrome*,
//! depends only on which bits have flipped. Each single bit gives another syndrome, which therefore
//! identifies it.
//!
//! Nothing is written here. [`Repaired`] lists the flips, and undoes them in what it reads.

use std::io;
use std::sync::{Arc, LazyLock};

use super::directory::Directory;
use super::layout::{
    HEADER_BYTES, MAGIC, TRAILER_BYTES, TRAILER_CRC_OFFSET, TRAILER_LEN_OFFSET, Trailer, VERSION,
    header,
};
use super::read_at::ReadAt;

/// Longer checksummed ranges are not repaired: other damage might look like one flipped bit.
const MAX_REPAIR_BYTES: usize = 1 << 20;

/// The polynomial of CRC-32 (IEEE), with its bits reversed.
const CRC_POLYNOMIAL: u32 = 0xEDB8_8320;

static CRC_TABLE: LazyLock<CrcTable> = LazyLock::new(CrcTable::new);

/// The usual lookup table of CRC-32, and its inverse for running the computation backwards.
struct CrcTable {
    crc_of_byte: [u32; 256],
    /// The entries of `crc_of_byte` all differ in their top eight bits, so those identify the byte.
    byte_of_top_bits: [u8; 256],
}

impl CrcTable {
    fn new() -> Self {
        let mut table = Self { crc_of_byte: [0; 256], byte_of_top_bits: [0; 256] };
        for byte in 0..=u8::MAX {
            let mut crc = u32::from(byte);
            for _ in 0..u8::BITS {
                crc = if crc & 1 == 1 { (crc >> 1) ^ CRC_POLYNOMIAL } else { crc >> 1 };
            }
            table.crc_of_byte[usize::from(byte)] = crc;
            table.byte_of_top_bits[(crc >> 24) as usize] = byte;
        }
        table
    }
}

/// Finds the single flipped bit that explains a CRC-32 mismatch: the index of its byte, and its
/// mask. `None` if there is no such bit or no mismatch.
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
    let mut syndrome = crc32fast::hash(bytes) ^ crc;
    if syndrome == 0 || bytes.len() > MAX_REPAIR_BYTES {
        return None;
    }

    // A flip in the last byte leaves the table's entry for its mask as the syndrome. Each round
    // tests for that, and then steps the CRC back, so that the byte before is the last.
    let table = &*CRC_TABLE;
    for index in (0..bytes.len()).rev() {
        let mask = table.byte_of_top_bits[(syndrome >> 24) as usize];
        let crc_of_mask = table.crc_of_byte[usize::from(mask)];
        if mask.is_power_of_two() && crc_of_mask == syndrome {
            return Some((index, mask));
        }
        syndrome = ((syndrome ^ crc_of_mask) << 8) | u32::from(mask);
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
        for (flip_offset, mask) in &self.flips {
            if let Some(index) = flip_offset.checked_sub(offset)
                && let Some(byte) = into.get_mut(index as usize)
            {
                *byte ^= mask;
            }
        }
        Ok(())
    }
}

impl Repaired {
    fn read_vec(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        // A damaged length must not cause an allocation.
        if len as u64 > self.size()? {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let mut bytes = vec![0; len];
        self.read_at(&mut bytes, offset)?;
        Ok(bytes)
    }

    /// Records how the bytes at an offset differ from the expected ones.
    fn correct_to(&mut self, offset: u64, expected: &[u8]) -> io::Result<()> {
        let found = self.read_vec(offset, expected.len())?;
        for (index, (found, expected)) in found.iter().zip(expected).enumerate() {
            if found != expected {
                self.flips.push((offset + index as u64, found ^ expected));
            }
        }
        Ok(())
    }

    /// Repairs one checksummed range, if one flipped bit explains its mismatch.
    pub fn check(&mut self, offset: u64, len: usize, crc: u32) -> io::Result<()> {
        let bytes = self.read_vec(offset, len)?;
        if let Some((index, mask)) = flipped(&bytes, crc) {
            self.flips.push((offset + index as u64, mask));
        }
        Ok(())
    }

    /// Repairs the header, directory and trailer of a part file or a sample file. Returns the bytes
    /// of the directory, or `None` if it is beyond repair.
    ///
    /// The last `trailer_len` bytes begin with the directory's offset (u64) and length (u32), have
    /// its CRC-32 at `crc_offset`, and end with the magic.
    pub fn ends(
        &mut self,
        magic: [u8; 8],
        version: u32,
        trailer_len: usize,
        crc_offset: usize,
    ) -> io::Result<Option<Vec<u8>>> {
        let file_len = self.size()?;
        let trailer_start = file_len.saturating_sub(trailer_len as u64);
        if trailer_start < HEADER_BYTES as u64 {
            return Ok(None);
        }
        self.correct_to(0, &header(magic, version))?;
        self.correct_to(file_len - magic.len() as u64, &magic)?;
        let trailer = Trailer::parse(&self.read_vec(trailer_start, trailer_len)?, crc_offset);

        // The directory ends at the trailer, so its length and its offset each say where it starts.
        // Either may be damaged, and the checksum decides.
        let start_by_len = trailer_start.checked_sub(trailer.directory_len.into());
        for start in start_by_len.into_iter().chain([trailer.directory_offset]) {
            if start < HEADER_BYTES as u64 || start > trailer_start {
                continue;
            }
            let Ok(len) = u32::try_from(trailer_start - start) else { continue };

            let mut directory = self.read_vec(start, len as usize)?;
            let actual_crc = crc32fast::hash(&directory);
            if let Some((index, mask)) = flipped(&directory, trailer.directory_crc) {
                directory[index] ^= mask;
                self.flips.push((start + index as u64, mask));
            } else if (actual_crc ^ trailer.directory_crc).count_ones() == 1 {
                // The bit has flipped in the stored checksum itself.
                self.correct_to(trailer_start + crc_offset as u64, &actual_crc.to_le_bytes())?;
            } else if actual_crc != trailer.directory_crc {
                continue;
            }

            self.correct_to(trailer_start, &start.to_le_bytes())?;
            self.correct_to(trailer_start + TRAILER_LEN_OFFSET as u64, &len.to_le_bytes())?;
            return Ok(Some(directory));
        }
        Ok(None)
    }
}

/// Repairs a part file: at most one flipped bit for each checksum.
pub fn repair(file: Arc<dyn ReadAt>) -> io::Result<Repaired> {
    let mut repaired = Repaired { file, flips: Vec::new() };
    let directory = repaired.ends(MAGIC, VERSION, TRAILER_BYTES, TRAILER_CRC_OFFSET)?;
    let Some(directory) = directory.and_then(|bytes| Directory::get(&bytes).ok()) else {
        return Ok(repaired);
    };

    for block in directory.tables.iter().flat_map(|table| &table.blocks) {
        let mut offset = block.offset;
        for stream in &block.streams {
            match repaired.check(offset, stream.len as usize, stream.crc) {
                // A truncated file cannot be repaired further.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(repaired),
                other => other?,
            }
            offset += u64::from(stream.len);
        }
    }
    Ok(repaired)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_longer_than_the_file_is_refused_before_it_is_allocated() {
        let file = Arc::new(tempfile::tempfile().unwrap());
        let mut repaired = Repaired { file, flips: Vec::new() };
        let error = repaired.check(0, usize::MAX, 0).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }
}
