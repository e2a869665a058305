//! Writes columns of large byte strings, such as pictures and point clouds, with their own settings
//! of zstd.
//!
//! The result is an ordinary *stream*, an encoded column, so it needs no special reader. A *trial*
//! compresses a few pieces first, to learn cheaply whether compressing everything pays.

use std::cell::RefCell;
use std::io::{self, Cursor};

use tidewire_table::stream::{self, put_numbers};
use zstd::bulk::Compressor;
use zstd::zstd_safe::{CParameter, compress_bound};

use super::layout::{STREAM_HEAD_BYTES, codec};

/// Strings of this average size are large.
const MIN_LARGE_BYTES: usize = 32 << 10;

/// Sensor data repeats only in short runs, which zstd's level 1 does not look for. With these two
/// changes it stores a noisy picture in 59 % of its size instead of 90 %. Level 3 needs 66 %, and
/// more time.
const LEVEL: i32 = 1;
const TUNING: [CParameter; 2] = [CParameter::MinMatch(4), CParameter::HashLog(16)];

/// A trial compresses this many pieces, each a fraction of the whole.
const TRIAL_PIECES: usize = 8;
const TRIAL_PIECE_FRACTION: usize = 128;
const MAX_TRIAL_PIECE_BYTES: usize = 8 << 10;

thread_local! {
    /// Creating a compressor takes longer than compressing a repetitive string.
    static COMPRESSOR: RefCell<Option<Compressor<'static>>> = const { RefCell::new(None) };
}

/// What a trial says of some bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Redundancy {
    /// They shrink to an eighth, and zstd is then faster than a disk.
    High,
    Moderate,
    /// They shrink by less than 5 %, as JPEG and noise do.
    None,
}

/// Whether `count` strings, which are concatenated in `bytes`, are large on average.
pub fn are_large(count: usize, bytes: &[u8]) -> bool {
    count > 0 && bytes.len() / count >= MIN_LARGE_BYTES
}

/// Whether `count` strings are large, and compressing them would be both slow and worthwhile.
pub fn are_slow_to_compress(count: usize, bytes: &[u8]) -> bool {
    are_large(count, bytes) && trial(bytes) == Redundancy::Moderate
}

/// Writes a column of byte strings of any size; `ends` are their ends in `bytes`.
pub fn put_texts(out: &mut Vec<u8>, ends: &[u32], bytes: &[u8]) {
    if !are_large(ends.len(), bytes) {
        return stream::put_texts(out, ends, bytes);
    }
    let is_compressible = !has_reliable_trial(bytes) || trial(bytes) != Redundancy::None;
    put_joined(out, ends, bytes, is_compressible);
}

/// Writes a column like [`put_texts`], but only copies the bytes, once. There must be at least one
/// string.
pub fn put_texts_uncompressed(out: &mut Vec<u8>, ends: &[u32], bytes: &[u8]) {
    put_joined(out, ends, bytes, false);
}

/// Writes a stream that holds two others: the lengths and the bytes.
fn put_joined(out: &mut Vec<u8>, ends: &[u32], bytes: &[u8], compresses: bool) {
    let starts = std::iter::once(&0).chain(ends);
    let lengths: Vec<u32> = ends.iter().zip(starts).map(|(end, start)| end - start).collect();
    let outer = begin_stream(out);
    put_numbers(out, &lengths);

    let inner = begin_stream(out);
    let start = out.len();
    if compresses && compress(bytes, out).is_ok_and(|size| size < bytes.len()) {
        end_stream(out, inner, codec::ZSTD);
    } else {
        out.truncate(start);
        out.extend_from_slice(bytes);
        end_stream(out, inner, codec::PLAIN);
    }
    end_stream(out, outer, codec::PLAIN);
}

/// Leaves room for the head of a stream, and returns its offset for [`end_stream`].
fn begin_stream(out: &mut Vec<u8>) -> usize {
    out.extend_from_slice(&[0; STREAM_HEAD_BYTES]);
    out.len() - STREAM_HEAD_BYTES
}

/// Fills in the head of the stream that runs from `start` to the end of `out`.
fn end_stream(out: &mut [u8], start: usize, codec: u8) {
    let length = (out.len() - start - STREAM_HEAD_BYTES) as u32;
    out[start] = codec;
    out[start + 1..start + STREAM_HEAD_BYTES].copy_from_slice(&length.to_le_bytes());
}

/// Appends a zstd frame and returns its size.
fn compress(bytes: &[u8], out: &mut Vec<u8>) -> io::Result<usize> {
    out.reserve(compress_bound(bytes.len()));
    let end = out.len() as u64;
    let mut cursor = Cursor::new(out);
    cursor.set_position(end);
    COMPRESSOR.with_borrow_mut(|kept| {
        let compressor = match kept {
            Some(compressor) => compressor,
            None => kept.insert(new_compressor()?),
        };
        compressor.compress_to_buffer(bytes, &mut cursor)
    })
}

fn new_compressor() -> io::Result<Compressor<'static>> {
    let mut compressor = Compressor::new(LEVEL)?;
    for parameter in TUNING {
        compressor.set_parameter(parameter)?;
    }
    Ok(compressor)
}

/// Short pieces hide most repetitions, so they cannot show that there are none.
fn has_reliable_trial(bytes: &[u8]) -> bool {
    bytes.len() / TRIAL_PIECE_FRACTION >= MAX_TRIAL_PIECE_BYTES
}

/// Compresses pieces that are spread evenly over some large strings.
fn trial(bytes: &[u8]) -> Redundancy {
    let piece_bytes = (bytes.len() / TRIAL_PIECE_FRACTION).min(MAX_TRIAL_PIECE_BYTES);
    let mut pieces = Vec::with_capacity(TRIAL_PIECES * piece_bytes);
    for part in bytes.chunks_exact(bytes.len() / TRIAL_PIECES) {
        pieces.extend_from_slice(&part[part.len() / 2..][..piece_bytes]);
    }

    let size = compress(&pieces, &mut Vec::new()).unwrap_or(pieces.len());
    if size <= pieces.len() / 8 {
        Redundancy::High
    } else if size >= pieces.len() / 20 * 19 && has_reliable_trial(bytes) {
        Redundancy::None
    } else {
        Redundancy::Moderate
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngCore, SeedableRng};
    use tidewire_table::stream::Streams;

    use super::*;

    fn noise(mask: u8) -> Vec<u8> {
        let mut bytes = vec![0; 1 << 20];
        StdRng::seed_from_u64(1).fill_bytes(&mut bytes);
        bytes.iter_mut().for_each(|byte| *byte &= mask);
        bytes
    }

    #[test]
    fn large_strings_come_back_and_only_moderate_redundancy_is_slow() {
        for (mask, is_slow, max_size) in
            [(0, false, 200), (7, true, 600_000), (255, false, 1 << 21)]
        {
            let bytes = noise(mask);
            let ends = vec![70_000, 70_000, bytes.len() as u32];
            assert_eq!(are_slow_to_compress(ends.len(), &bytes), is_slow, "mask {mask}");
            let mut out = vec![9];
            put_texts(&mut out, &ends, &bytes);
            assert!(out.len() < max_size, "mask {mask}: {} bytes", out.len());
            let back = Streams::new(&out[1..], 3, bytes.len() as u64).texts(3);
            assert!(back == Ok((ends, bytes)), "mask {mask}");
        }
    }
}
