//! Streams of bytes and of byte strings, for files.
//!
//! A column is stored as one value if it is constant, as a dictionary if it has few distinct
//! strings, and otherwise with zstd, where that helps.
//!
//! Strings are passed as `ends` and `bytes`: all strings joined, and the offset at which each ends.

use std::collections::HashMap;
use std::ops::Range;

use super::codec::{CONST, DICTIONARY, EXCERPT, PLAIN, ZSTD};
use super::{DecodeError, Streams, TOO_LONG, UNKNOWN_CODEC, WRONG_COUNT, put_numbers, put_stream};

pub const ZSTD_LEVEL: i32 = 1;

/// A longer string that is alone in its column, such as a point cloud, is compressed.
const MAX_CONSTANT_BYTES: usize = 256;

/// This many samples of long strings are compressed on trial, before all bytes are.
const TRIAL_SAMPLES: usize = 8;
const SAMPLE_BYTES: usize = 8 << 10;
const TRIAL_BYTES: usize = TRIAL_SAMPLES * SAMPLE_BYTES;

/// An index into a dictionary is one byte.
const MAX_DICTIONARY_ENTRIES: usize = 255;
/// A dictionary is used only if its strings occur this often on average.
const MIN_ROWS_PER_ENTRY: usize = 4;

pub const BAD_ZSTD: DecodeError = "zstd cannot decompress a column";
pub const BAD_CONSTANT_BYTE: DecodeError = "a constant byte is not one byte";

/// Writes a column of single bytes.
pub fn put_octets(out: &mut Vec<u8>, values: &[u8]) {
    if let Some(first) = values.first()
        && values.iter().all(|value| value == first)
    {
        return put_stream(out, CONST, &[*first]);
    }
    put_compressed(out, values);
}

/// Writes a column of byte strings; `ends` are their ends in `bytes`.
pub fn put_texts(out: &mut Vec<u8>, ends: &[u32], bytes: &[u8]) {
    let Some(&first_end) = ends.first() else {
        return put_stream(out, PLAIN, &[]);
    };
    let first = &bytes[..first_end as usize];
    let is_one_long_string = ends.len() == 1 && first.len() > MAX_CONSTANT_BYTES;
    if !is_one_long_string && split(ends, bytes).all(|text| text == first) {
        return put_stream(out, CONST, first);
    }
    if let Some(dictionary) = Dictionary::build(ends, bytes) {
        return dictionary.put(out);
    }

    // Sampling would miss repetitions between many short strings.
    let are_short = bytes.len() / ends.len() < SAMPLE_BYTES;
    if are_short || may_compress(bytes) {
        let mut body = encoded_lengths(ends);
        put_compressed(&mut body, bytes);
        put_stream(out, PLAIN, &body);
    } else {
        put_texts_uncompressed(out, ends, bytes);
    }
}

/// Writes strings like [`put_texts`], but at the speed of a copy. There must be at least one.
pub fn put_texts_uncompressed(out: &mut Vec<u8>, ends: &[u32], bytes: &[u8]) {
    let mut body = encoded_lengths(ends);
    put_stream(&mut body, PLAIN, bytes);
    put_stream(out, PLAIN, &body);
}

/// A stream with the length of each string.
fn encoded_lengths(ends: &[u32]) -> Vec<u8> {
    let lens: Vec<u32> = ranges(ends).map(|range| range.end - range.start).collect();
    let mut stream = Vec::new();
    put_numbers(&mut stream, &lens);
    stream
}

/// Where each string is among the joined bytes.
fn ranges(ends: &[u32]) -> impl Iterator<Item = Range<u32>> {
    let mut start = 0;
    ends.iter().map(move |&end| {
        let range = start..end;
        start = end;
        range
    })
}

fn split<'a>(ends: &[u32], bytes: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
    ranges(ends).map(move |range| &bytes[range.start as usize..range.end as usize])
}

/// Whether samples of a large buffer shrink by 5 %. JPEG and noise do not.
fn may_compress(bytes: &[u8]) -> bool {
    // The trial would be more than a quarter of the work that it can save.
    if bytes.len() < 4 * TRIAL_BYTES {
        return true;
    }
    let sections = bytes.chunks_exact(bytes.len() / TRIAL_SAMPLES);
    let samples: Vec<&[u8]> =
        sections.map(|section| &section[section.len() / 2..][..SAMPLE_BYTES]).collect();
    let trial = zstd::bulk::compress(&samples.concat(), ZSTD_LEVEL);
    trial.is_ok_and(|compressed| compressed.len() < TRIAL_BYTES / 20 * 19)
}

/// Writes bytes with zstd, or uncompressed if that is no larger.
fn put_compressed(out: &mut Vec<u8>, bytes: &[u8]) {
    match zstd::bulk::compress(bytes, ZSTD_LEVEL) {
        Ok(compressed) if compressed.len() < bytes.len() => put_stream(out, ZSTD, &compressed),
        _ => put_stream(out, PLAIN, bytes),
    }
}

/// Whether a claimed decompressed size must be wrong. A byte of zstd decodes to at most 2^15, and
/// twice that is allowed.
pub fn exceeds_zstd_ratio(size: usize, compressed: &[u8]) -> bool {
    (size >> 16) > compressed.len()
}

struct Dictionary<'a> {
    /// The distinct strings.
    entries: Vec<&'a [u8]>,
    /// The index in `entries` of each row's string.
    indices: Vec<u8>,
}

impl<'a> Dictionary<'a> {
    /// Returns `None` as soon as there are too many distinct strings.
    fn build(ends: &[u32], bytes: &'a [u8]) -> Option<Self> {
        let max_entries = MAX_DICTIONARY_ENTRIES.min(ends.len() / MIN_ROWS_PER_ENTRY);
        let mut entries = Vec::new();
        let mut index_of_text = HashMap::new();
        let mut indices = Vec::with_capacity(ends.len());
        let mut previous: Option<(&[u8], u8)> = None;
        for text in split(ends, bytes) {
            let index = match previous {
                // A repeated string need not be hashed.
                Some((previous_text, index)) if previous_text == text => index,
                _ => *index_of_text.entry(text).or_insert(entries.len() as u8),
            };
            let is_new = usize::from(index) == entries.len();
            if is_new {
                if entries.len() == max_entries {
                    return None;
                }
                entries.push(text);
            }
            previous = Some((text, index));
            indices.push(index);
        }
        Some(Self { entries, indices })
    }

    fn put(&self, out: &mut Vec<u8>) {
        let mut body = (self.entries.len() as u32).to_le_bytes().to_vec();
        for entry in &self.entries {
            body.extend_from_slice(&(entry.len() as u32).to_le_bytes());
            body.extend_from_slice(entry);
        }
        put_octets(&mut body, &self.indices);
        put_stream(out, DICTIONARY, &body);
    }

    /// Decodes the body of a stream with `row_count` rows, within the memory limit of `streams`.
    fn get(streams: &Streams<'a>, body: &'a [u8], row_count: usize) -> Result<Self, DecodeError> {
        const TRUNCATED: DecodeError = "a dictionary is truncated";
        let (entry_count, mut rest) = split_u32(body).ok_or(TRUNCATED)?;
        let mut entries = Vec::with_capacity(entry_count.min(MAX_DICTIONARY_ENTRIES));
        for _ in 0..entry_count {
            let (len, after_len) = split_u32(rest).ok_or(TRUNCATED)?;
            let (entry, after_entry) = after_len.split_at_checked(len).ok_or(TRUNCATED)?;
            entries.push(entry);
            rest = after_entry;
        }
        let indices = streams.nested(rest).octets(row_count)?;
        Ok(Self { entries, indices })
    }
}

/// The `u32` with which `bytes` begin, and the bytes after it.
fn split_u32(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let (number, rest) = bytes.split_first_chunk()?;
    Some((u32::from_le_bytes(*number) as usize, rest))
}

/// The `ends` and the `bytes` of some strings.
type DecodedTexts = (Vec<u32>, Vec<u8>);

impl<'a> Streams<'a> {
    /// Reads what [`put_compressed`] wrote.
    pub(super) fn decompressed(&mut self) -> Result<Vec<u8>, DecodeError> {
        let (codec, body) = self.next_stream()?;
        match codec {
            PLAIN => Ok(body.to_vec()),
            ZSTD => {
                // zstd allocates all that it is allowed, so allow only the size in the frame.
                let Ok(Some(size)) = zstd::zstd_safe::get_frame_content_size(body) else {
                    return Err(TOO_LONG);
                };
                let size = usize::try_from(size).map_err(|_| TOO_LONG)?;
                self.fits(size, 1)?;
                if exceeds_zstd_ratio(size, body) {
                    return Err(TOO_LONG);
                }
                zstd::bulk::decompress(body, size).map_err(|_| BAD_ZSTD)
            }
            _ => Err(UNKNOWN_CODEC),
        }
    }

    /// Reads a column of `count` single bytes.
    pub fn octets(&mut self, count: usize) -> Result<Vec<u8>, DecodeError> {
        self.claim(count, 1)?;
        if self.peek_codec() == Some(CONST) {
            let [constant] = self.next_body()? else { return Err(BAD_CONSTANT_BYTE) };
            return Ok(vec![*constant; count]);
        }
        let values = self.decompressed()?;
        if values.len() != count {
            return Err(WRONG_COUNT);
        }
        Ok(values)
    }

    /// Reads a column of `count` byte strings: their ends and their bytes.
    pub fn texts(&mut self, count: usize) -> Result<(Vec<u32>, Vec<u8>), DecodeError> {
        // This claims the memory of the ends. Each codec claims that of the bytes.
        self.claim(count, size_of::<u32>())?;
        let (codec, body) = self.next_stream()?;
        match codec {
            CONST => self.constant_texts(body, count),
            DICTIONARY => self.dictionary_texts(body, count),
            EXCERPT => self.excerpts(body, count),
            PLAIN if count == 0 => Ok((Vec::new(), Vec::new())),
            PLAIN => self.joined_texts(body, count),
            _ => Err(UNKNOWN_CODEC),
        }
    }

    fn constant_texts(&mut self, text: &[u8], count: usize) -> Result<DecodedTexts, DecodeError> {
        self.claim(count, text.len())?;
        let ends = (0..count).map(|row| ((row + 1) * text.len()) as u32).collect();
        Ok((ends, text.repeat(count)))
    }

    fn dictionary_texts(
        &mut self,
        body: &'a [u8],
        count: usize,
    ) -> Result<DecodedTexts, DecodeError> {
        let Dictionary { entries, indices } = Dictionary::get(self, body, count)?;
        let mut ends = Vec::with_capacity(count);
        let mut bytes = Vec::new();
        for index in indices {
            let entry = entries.get(index as usize).ok_or("a dictionary index is wrong")?;
            bytes.extend_from_slice(entry);
            self.claim(entry.len(), 1)?;
            ends.push(bytes.len() as u32);
        }
        Ok((ends, bytes))
    }

    fn joined_texts(&mut self, body: &'a [u8], count: usize) -> Result<DecodedTexts, DecodeError> {
        let mut inner = self.nested(body);
        let lens = inner.numbers::<u32>(count)?;
        let bytes = inner.decompressed()?;
        self.claim(bytes.len(), 1)?;

        let mut ends = Vec::with_capacity(count);
        let mut end = 0u32;
        for len in lens {
            end = end.checked_add(len).ok_or(TOO_LONG)?;
            ends.push(end);
        }
        if end as usize != bytes.len() {
            return Err("the lengths of a column do not fit its bytes");
        }
        Ok((ends, bytes))
    }
}
