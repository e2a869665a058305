//! The header and the trailer, which enclose the blocks and the directory of a part file.
//!
//! ```text
//! header    magic | version u32 | zero u32
//! trailer   directory offset u64 | directory length u32 | directory CRC-32 u32 | magic
//! ```
//!
//! Numbers are little-endian. The store's sample files have the same header and a longer trailer.
//! They share the repair of flipped bits, so what differs is a parameter here.

use std::ops::Range;

use crate::stream::u32_at;

/// The first and the last bytes of a file.
pub const MAGIC: [u8; 8] = *b"TWPART\r\n";
pub const VERSION: u32 = 1;

pub const HEADER_BYTES: usize = 16;
pub const HEADER_VERSION: Range<usize> = 8..12;

pub const TRAILER_BYTES: usize = 24;
pub const TRAILER_LEN_OFFSET: usize = 8;
pub const TRAILER_CRC_OFFSET: usize = 12;

/// The error for a file that does not end with a valid trailer.
pub const NO_TRAILER: &str = "the file ends in the middle";

pub fn header(magic: [u8; 8], version: u32) -> Vec<u8> {
    let mut header = magic.to_vec();
    header.extend_from_slice(&version.to_le_bytes());
    header.resize(HEADER_BYTES, 0);
    header
}

pub struct Trailer {
    pub directory_offset: u64,
    pub directory_len: u32,
    pub directory_crc: u32,
}

impl Trailer {
    /// Reads the numbers of a whole trailer. It checks neither them nor the magic.
    pub fn parse(bytes: &[u8], crc_offset: usize) -> Self {
        let offset_low = u64::from(u32_at(bytes, 0));
        let offset_high = u64::from(u32_at(bytes, size_of::<u32>()));
        Self {
            directory_offset: (offset_high << u32::BITS) | offset_low,
            directory_len: u32_at(bytes, TRAILER_LEN_OFFSET),
            directory_crc: u32_at(bytes, crc_offset),
        }
    }

    /// Appends the trailer of a part file.
    pub fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.directory_offset.to_le_bytes());
        out.extend_from_slice(&self.directory_len.to_le_bytes());
        out.extend_from_slice(&self.directory_crc.to_le_bytes());
        out.extend_from_slice(&MAGIC);
    }
}
