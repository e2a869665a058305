//! A batch: entries of one feed that are encoded, compressed and sent together.
//!
//! ```text
//! | flags: u8 | the feed's description? | the feed's writers? | entries |
//! ```
//!
//! The description and the writers are JSON with a length before it. In a compressed batch, all
//! that follows the flags is one zstd frame.
//!
//! A live batch often has a single sample, in which zstd finds little. But that sample is much like
//! the one before it. So a small batch is compressed with the lane's [`History`] as its dictionary.

use std::io::Read;

use bytes::{Buf, Bytes};
use serde::Serialize;
use serde::de::DeserializeOwned;
use zstd::zstd_safe::{self, CCtx, DCtx};

use crate::log::entry::{self, LogEntry};
use crate::log::topic::{FeedMeta, WriterList};
use crate::log::varint::{put_bytes, take_bytes};

const COMPRESSED: u8 = 1;
const DESCRIBED: u8 = 2;
const LISTS_WRITERS: u8 = 4;
const USES_HISTORY: u8 = 8;
const ALL_FLAGS: u8 = COMPRESSED | DESCRIBED | LISTS_WRITERS | USES_HISTORY;

const ZSTD_LEVEL: i32 = 1;

/// A batch has room for the largest sample with its overhead. Decompression stops at this size.
pub const MAX_BATCH_BYTES: usize = 260 << 20;

/// A larger batch is compressed only if the user asks for it. It has a large sample, which would be
/// delayed, or it goes over a link that is too fast for compression to pay.
const MAX_SMALL_BATCH_BYTES: usize = 32 << 10;

const HISTORY_BYTES: usize = 4 << 10;

/// What a lane has carried last, uncompressed. Its sender and its receiver have the same.
#[derive(Default)]
pub struct History(Vec<u8>);

impl History {
    /// Adds the beginning of a batch, which has its writer and its first samples.
    fn add(&mut self, body: &[u8]) {
        let added = &body[..body.len().min(HISTORY_BYTES)];
        let excess = (self.0.len() + added.len()).saturating_sub(HISTORY_BYTES);
        self.0.drain(..excess);
        self.0.reserve_exact(added.len());
        self.0.extend_from_slice(added);

        // A dictionary that begins with zstd's magic number would be read as a trained one.
        if let Some(first) = self.0.first_mut() {
            *first = 0;
        }
    }

    fn compress(&self, body: &[u8]) -> Option<Vec<u8>> {
        let mut frame = Vec::with_capacity(zstd_safe::compress_bound(body.len()));
        CCtx::try_create()?.compress_using_dict(&mut frame, body, &self.0, ZSTD_LEVEL).ok()?;
        Some(frame)
    }

    fn decompress(&self, frame: &[u8]) -> Option<Bytes> {
        let len = zstd_safe::get_frame_content_size(frame).ok()??;
        if len > MAX_SMALL_BATCH_BYTES as u64 {
            return None;
        }
        let mut body = Vec::with_capacity(len as usize);
        DCtx::try_create()?.decompress_using_dict(&mut body, frame, &self.0).ok()?;
        Some(body.into())
    }
}

pub struct Batch {
    /// The feed's description. Only the first batch of live samples and the first of the backlog
    /// have it.
    pub meta: Option<FeedMeta>,
    /// The feed's writers, if they have changed.
    pub writers: Option<WriterList>,
    pub entries: Vec<LogEntry>,
}

impl Batch {
    /// Encodes the batch. Compression is left out where it saves nothing. `history` is `None` if
    /// the receiver keeps none.
    pub fn encode(&self, compresses_large: bool, history: Option<&mut History>) -> Bytes {
        let plain = self.encode_plain();
        let flags = plain[0];
        let body = &plain[1..];

        let is_small = body.len() <= MAX_SMALL_BATCH_BYTES;
        // A type's description is long and the first sample waits behind it, so JSON is compressed
        // in any case.
        let has_json = flags != 0;
        let (added_flags, frame) = match &history {
            Some(history) if is_small => (COMPRESSED | USES_HISTORY, history.compress(body)),
            _ if compresses_large || has_json => {
                (COMPRESSED, zstd::bulk::compress(body, ZSTD_LEVEL).ok())
            }
            _ => (0, None),
        };
        if let Some(history) = history {
            history.add(body);
        }

        match frame {
            Some(frame) if frame.len() < body.len() => {
                [&[flags | added_flags], &frame[..]].concat().into()
            }
            _ => plain.into(),
        }
    }

    fn encode_plain(&self) -> Vec<u8> {
        let mut plain = Vec::with_capacity(entry::capacity_for(&self.entries));
        plain.push(0);
        if let Some(meta) = &self.meta {
            plain[0] |= DESCRIBED;
            put_json(&mut plain, meta);
        }
        if let Some(writers) = &self.writers {
            plain[0] |= LISTS_WRITERS;
            put_json(&mut plain, writers);
        }
        entry::put(&mut plain, &self.entries);
        plain
    }

    /// Decodes the next batch of a lane; `None` if the bytes are malformed.
    pub fn decode(mut bytes: Bytes, history: &mut History) -> Option<Self> {
        let flags = bytes.try_get_u8().ok()?;
        if flags & !ALL_FLAGS != 0 {
            return None;
        }
        if flags & USES_HISTORY != 0 {
            bytes = history.decompress(&bytes)?;
        } else if flags & COMPRESSED != 0 {
            bytes = decompress(&bytes)?;
        }
        history.add(&bytes);

        let meta = if flags & DESCRIBED != 0 { Some(take_json(&mut bytes)?) } else { None };
        let writers = if flags & LISTS_WRITERS != 0 { Some(take_json(&mut bytes)?) } else { None };
        Some(Self { meta, writers, entries: entry::take(bytes)? })
    }
}

fn decompress(bytes: &[u8]) -> Option<Bytes> {
    let mut plain = Vec::new();
    let decoder = zstd::Decoder::with_buffer(bytes).ok()?;
    let len = decoder.take(MAX_BATCH_BYTES as u64).read_to_end(&mut plain).ok()?;
    (len < MAX_BATCH_BYTES).then(|| plain.into())
}

fn put_json(out: &mut Vec<u8>, value: &impl Serialize) {
    put_bytes(out, &serde_json::to_vec(value).expect("plain data with string keys"));
}

fn take_json<T: DeserializeOwned>(bytes: &mut Bytes) -> Option<T> {
    serde_json::from_slice(&take_bytes(bytes)?).ok()
}

#[cfg(test)]
mod tests {
    use std::hash::{DefaultHasher, Hash, Hasher};

    use super::*;
    use crate::testing::sample;

    /// Bytes that do not compress by themselves.
    fn noise(seed: u64, len: usize) -> Vec<u8> {
        let byte = |index: usize| {
            let mut hasher = DefaultHasher::new();
            (seed, index).hash(&mut hasher);
            hasher.finish() as u8
        };
        (0..len).map(byte).collect()
    }

    fn batch_of(payload: Vec<u8>) -> Batch {
        let mut sample = sample(1, 0);
        sample.payload = payload.into();
        Batch { meta: None, writers: None, entries: vec![LogEntry { number: 1, sample }] }
    }

    /// Passes each payload through one lane, and returns the sizes of the batches.
    fn sizes_on_a_lane(payloads: impl IntoIterator<Item = Vec<u8>>) -> Vec<usize> {
        let mut sent = History::default();
        let mut received = History::default();
        let size = |payload| {
            let batch = batch_of(payload);
            let bytes = batch.encode(false, Some(&mut sent));
            let decoded = Batch::decode(bytes.clone(), &mut received).unwrap();
            assert_eq!(decoded.entries, batch.entries);
            assert!(received.0.len() <= HISTORY_BYTES);
            bytes.len()
        };
        payloads.into_iter().map(size).collect()
    }

    #[test]
    fn a_sample_costs_only_what_differs_from_earlier_ones() {
        let sizes = sizes_on_a_lane((1..50).map(|seed| [noise(0, 600), noise(seed, 40)].concat()));
        assert!(sizes[0] > 640, "{sizes:?}");
        assert!(sizes[1..].iter().all(|size| *size < 100), "{sizes:?}");
    }

    #[test]
    fn both_ends_of_a_lane_agree_after_batches_of_any_size() {
        let magic_number = 0xEC30_A437_u32.to_le_bytes();
        let lengths = [0, 1, 300, 4000, 4100, 5, MAX_SMALL_BATCH_BYTES - 64, 100_000, 300, 300];
        sizes_on_a_lane(lengths.map(|len| noise(0, len)));
        sizes_on_a_lane(lengths.map(|len| magic_number.repeat(len / 4)));
    }

    #[test]
    fn a_large_batch_is_compressed_only_on_request() {
        let batch = batch_of(vec![0; 2 * MAX_SMALL_BATCH_BYTES]);
        let size = |compresses_large| batch.encode(compresses_large, Some(&mut History::default()));
        assert!(size(false).len() > 2 * MAX_SMALL_BATCH_BYTES);
        assert!(size(true).len() < 100);
    }

    #[test]
    fn a_receiver_without_a_history_is_sent_nothing_that_needs_one() {
        for compresses_large in [false, true] {
            let bytes = batch_of(vec![0; 600]).encode(compresses_large, None);
            assert_eq!(bytes[0] & USES_HISTORY, 0);
        }
    }
}
