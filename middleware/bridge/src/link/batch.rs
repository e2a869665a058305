//! Entries of one feed that are sent together. The first batch of a lane describes the feed.

use std::io::Read;

use bytes::{Buf, Bytes};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::log::entry::{self, Entry, put_bytes, take_bytes};
use crate::log::topic::{FeedMeta, WriterList};

const COMPRESSED: u8 = 1;
const DESCRIBED: u8 = 2;
const LISTS_WRITERS: u8 = 4;

/// The largest sample, with its overhead.
pub const MAX_BATCH_BYTES: usize = 260 << 20;

pub struct Batch {
    pub meta: Option<FeedMeta>,
    /// The feed's writers, if they have changed.
    pub writers: Option<WriterList>,
    pub entries: Vec<Entry>,
}

impl Batch {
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
        // A type's description is long, and the first sample waits behind it.
        let has_json = plain[0] != 0;
        let compressed = (compress || has_json).then(|| zstd::bulk::compress(&plain[1..], 1).ok());
        match compressed.flatten().filter(|compressed| compressed.len() < plain.len() - 1) {
            Some(compressed) => [&[plain[0] | COMPRESSED], &compressed[..]].concat().into(),
            None => plain.into(),
        }
    }

    /// `None` if the bytes are malformed.
    pub fn decode(mut bytes: Bytes) -> Option<Self> {
        let flags = bytes.try_get_u8().ok()?;
        if flags > COMPRESSED | DESCRIBED | LISTS_WRITERS {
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
