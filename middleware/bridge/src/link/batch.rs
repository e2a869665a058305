//! A batch: entries of one feed that are encoded, compressed and sent together.
//!
//! ```text
//! | flags: u8 | the feed's description? | the feed's writers? | entries |
//! ```
//!
//! The description and the writers are JSON with a length before it. In a compressed batch, all
//! that follows the flags is one zstd frame.

use std::io::Read;

use bytes::{Buf, Bytes};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::log::entry::{self, LogEntry};
use crate::log::topic::{FeedMeta, WriterList};
use crate::log::varint::{put_bytes, take_bytes};

const COMPRESSED: u8 = 1;
const DESCRIBED: u8 = 2;
const LISTS_WRITERS: u8 = 4;
const ALL_FLAGS: u8 = COMPRESSED | DESCRIBED | LISTS_WRITERS;

const ZSTD_LEVEL: i32 = 1;

/// A batch has room for the largest sample with its overhead. Decompression stops at this size.
pub const MAX_BATCH_BYTES: usize = 260 << 20;

pub struct Batch {
    /// The feed's description. Only the first batch of live samples and the first of the backlog
    /// have it.
    pub meta: Option<FeedMeta>,
    /// The feed's writers, if they have changed.
    pub writers: Option<WriterList>,
    pub entries: Vec<LogEntry>,
}

impl Batch {
    /// Encodes the batch. Compression is left out where it saves nothing.
    pub fn encode(&self, compress: bool) -> Bytes {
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

        // A type's description is long and the first sample waits behind it, so JSON is compressed
        // in any case.
        let flags = plain[0];
        let body = &plain[1..];
        let has_json = flags != 0;
        if (compress || has_json)
            && let Ok(compressed) = zstd::bulk::compress(body, ZSTD_LEVEL)
            && compressed.len() < body.len()
        {
            return [&[flags | COMPRESSED], &compressed[..]].concat().into();
        }
        plain.into()
    }

    /// `None` if the bytes are malformed.
    pub fn decode(mut bytes: Bytes) -> Option<Self> {
        let flags = bytes.try_get_u8().ok()?;
        if flags & !ALL_FLAGS != 0 {
            return None;
        }
        if flags & COMPRESSED != 0 {
            bytes = decompress(&bytes)?;
        }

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
