//! The keys and values of the index's LMDB database.
//!
//! The first byte of a key says what the entry is. Every value ends with the CRC-32 of its key and
//! the bytes before. The decoders return `None` for a damaged entry.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::entry::{Entry, FileKind};
use super::lmdb::{time_from_key, time_to_key};
use crate::journal::record::{array_at, u64_at};

/// The key of three words: the last flushed sequence number of rows, that of samples, and the next
/// file number.
pub const HEAD: &[u8] = b"H";
/// The key of the last correction, as JSON.
pub const CORRECTION: &[u8] = b"C";
/// The key of all databases, as JSON.
pub const DATABASES: &[u8] = b"D";
/// The tag before the name of a database that was created, changed or dropped since [`DATABASES`]
/// was written. The value is JSON, and `null` for a dropped database.
pub const CHANGED_DATABASE: u8 = b'N';
/// The tag before the first time and the number of a data file.
pub const DATA_FILE: u8 = b'P';
/// The tag before a number under which a table's name and its rollup marks are stored, as JSON.
pub const MARKS: u8 = b'R';
/// The tag before a number under which a table is stored, as JSON.
pub const TABLE: u8 = b'T';

pub fn file_key(entry: &Entry) -> Vec<u8> {
    [&[DATA_FILE][..], &time_to_key(entry.min), &entry.number.to_be_bytes()].concat()
}

pub fn encode_file(entry: &Entry) -> Vec<u8> {
    let words = [entry.seq, entry.max as u64, entry.rows, entry.bytes, entry.kind as u64];
    encode_words(&file_key(entry), &words)
}

pub fn decode_file(key: &[u8], value: &[u8]) -> Option<Entry> {
    let [seq, max, rows, bytes, kind] = decode_words(key, value)?;
    let kind = match kind {
        0 => FileKind::Tables,
        1 => FileKind::Samples,
        _ => return None,
    };

    let (min, number) = key.get(1..)?.split_first_chunk()?;
    Some(Entry {
        kind,
        number: u64::from_be_bytes(number.try_into().ok()?),
        seq,
        min: time_from_key(*min),
        max: max as i64,
        rows,
        bytes,
    })
}

/// The number that follows the tag in the key of a table.
pub fn table_number(key: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(array_at(key.get(1..5)?, 0)))
}

pub fn encode_words(key: &[u8], words: &[u64]) -> Vec<u8> {
    with_checksum(key, words.iter().flat_map(|word| word.to_le_bytes()).collect())
}

pub fn decode_words<const N: usize>(key: &[u8], value: &[u8]) -> Option<[u64; N]> {
    let bytes = verified(key, value)?;
    if bytes.len() != N * size_of::<u64>() {
        return None;
    }
    Some(std::array::from_fn(|i| u64_at(bytes, i * size_of::<u64>())))
}

pub fn encode_json(key: &[u8], value: &impl Serialize) -> Vec<u8> {
    with_checksum(key, serde_json::to_vec(value).expect("plain data with simple keys"))
}

pub fn decode_json<T: DeserializeOwned>(key: &[u8], value: &[u8]) -> Option<T> {
    serde_json::from_slice(verified(key, value)?).ok()
}

fn with_checksum(key: &[u8], mut value: Vec<u8>) -> Vec<u8> {
    let crc = checksum(key, &value);
    value.extend_from_slice(&crc);
    value
}

/// A stored value without its checksum, if that is correct.
pub fn verified<'a>(key: &[u8], value: &'a [u8]) -> Option<&'a [u8]> {
    let (value, crc) = value.split_last_chunk::<4>()?;
    (checksum(key, value) == *crc).then_some(value)
}

fn checksum(key: &[u8], value: &[u8]) -> [u8; 4] {
    let mut crc = crc32fast::Hasher::new();
    crc.update(key);
    crc.update(value);
    crc.finalize().to_le_bytes()
}
