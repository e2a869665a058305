//! LMDB environments: the index, and those in which format 1 kept samples.
//!
//! Only [`mod@write`] uses the LMDB library. [`read`] gets by with the parser in [`pages`], so a
//! reader needs neither a memory map nor write access.

pub mod pages;
pub mod read;
pub mod write;

use std::path::Path;

/// LMDB's data file in the folder of an environment.
pub const DATA: &str = "data.mdb";

/// Whether the environment in `dir` has been written to. An empty data file is from a writer that
/// crashed before its first write.
pub fn has_data(dir: &Path) -> bool {
    std::fs::metadata(dir.join(DATA)).is_ok_and(|meta| meta.len() > 0)
}

/// A key of a tag and a number. The number is big-endian, since LMDB sorts keys by their bytes.
pub fn numbered_key(tag: u8, number: u32) -> Vec<u8> {
    [&[tag][..], &number.to_be_bytes()].concat()
}

const SIGN_BIT: u64 = 1 << 63;

/// Encodes a time as part of a key. With the sign bit flipped, the bytes sort as the times do.
pub fn time_to_key(time: i64) -> [u8; 8] {
    (time as u64 ^ SIGN_BIT).to_be_bytes()
}

/// The inverse of [`time_to_key`].
pub fn time_from_key(bytes: [u8; 8]) -> i64 {
    (u64::from_be_bytes(bytes) ^ SIGN_BIT) as i64
}
