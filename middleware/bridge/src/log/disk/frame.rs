//! The frames of a segment file. A frame holds entries with consecutive indexes under one checksum.
//!
//! ```text
//! | length: u32 | CRC-32: u32 | first index: u64 | time: i64 | entries |
//! ```
//!
//! Compressed entries are the byte [`LZ4`], their plain size as a varint, and an LZ4 block.
//! `docs/development/file-formats.md` calls a frame a batch.

use bytes::{Buf, Bytes};
use tidewire_log::Layout;

use crate::log::entry::{self, LogEntry};
use crate::log::varint::{put_varint, take_varint};

/// The length counts only the entries, and not the 16 bytes of index and time.
pub const LAYOUT: Layout = Layout { lengths: 1..=u32::MAX as usize, uncounted: 16 };

/// Marks entries that are compressed. No entry begins with it.
const LZ4: u8 = 0x80;

/// LZ4 shrinks nothing by more than this factor, so a larger size is damage.
const MAX_LZ4_RATIO: usize = 256;

/// After a frame that does not compress, this many are written without trying.
const SKIPPED_FRAMES: u32 = 32;

/// Appends an uncompressed frame to `out`. `appended_at` is in ns since 1970.
pub fn put(out: &mut Vec<u8>, first_index: u64, appended_at: i64, entries: &[LogEntry]) {
    put_with(out, first_index, appended_at, |out| entry::put(out, entries));
}

fn put_with(
    out: &mut Vec<u8>,
    first_index: u64,
    appended_at: i64,
    put_entries: impl FnOnce(&mut Vec<u8>),
) {
    LAYOUT.put(out, |out| {
        out.extend(first_index.to_le_bytes());
        out.extend(appended_at.to_le_bytes());
        put_entries(out);
    });
}

/// The entries of a frame, from what follows its index and time. `None` if they are malformed.
pub fn take_entries(mut bytes: Bytes) -> Option<Vec<LogEntry>> {
    if bytes.first() != Some(&LZ4) {
        return entry::take(bytes);
    }

    bytes.advance(1);
    let size = usize::try_from(take_varint(&mut bytes)?).ok()?;
    if size / MAX_LZ4_RATIO > bytes.len() {
        return None;
    }
    let plain = lz4_flex::block::decompress(&bytes, size).ok()?;
    entry::take(plain.into())
}

/// Compresses the frames of one log, as long as that pays.
#[derive(Default)]
pub struct Compressor {
    frames_to_skip: u32,
}

impl Compressor {
    /// Like [`put`], and compressed if that saves a quarter.
    pub fn put(
        &mut self,
        out: &mut Vec<u8>,
        first_index: u64,
        appended_at: i64,
        entries: &[LogEntry],
    ) {
        if self.frames_to_skip > 0 {
            self.frames_to_skip -= 1;
            return put(out, first_index, appended_at, entries);
        }

        let mut plain = Vec::with_capacity(entry::capacity_for(entries));
        entry::put(&mut plain, entries);
        let compressed = lz4_flex::block::compress(&plain);
        if compressed.len() > plain.len() / 4 * 3 {
            self.frames_to_skip = SKIPPED_FRAMES;
            return put_with(out, first_index, appended_at, |out| out.extend_from_slice(&plain));
        }

        put_with(out, first_index, appended_at, |out| {
            out.push(LZ4);
            put_varint(out, plain.len() as u64);
            out.extend_from_slice(&compressed);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::sample;

    fn entries_of(frame: &[u8]) -> Bytes {
        Bytes::copy_from_slice(&LAYOUT.body(frame).unwrap()[LAYOUT.uncounted..])
    }

    #[test]
    fn entries_come_back_whether_they_compress_or_not() {
        let mut noisy = sample(1, 0);
        noisy.payload = (0..2_000).flat_map(|_| crate::log::random_id().to_le_bytes()).collect();
        for (sample, is_compressed) in [(sample(1, 1 << 20), true), (noisy, false)] {
            let entries = [LogEntry { number: 7, sample }];
            let mut frame = Vec::new();
            Compressor::default().put(&mut frame, 3, 4, &entries);
            assert_eq!(frame.len() < entries[0].size() / 2, is_compressed);
            assert_eq!(take_entries(entries_of(&frame)).unwrap(), entries);
        }
    }

    #[test]
    fn an_impossible_size_is_not_allocated() {
        let mut bytes = vec![LZ4];
        put_varint(&mut bytes, 1 << 50);
        assert_eq!(take_entries(bytes.into()), None);
    }
}
