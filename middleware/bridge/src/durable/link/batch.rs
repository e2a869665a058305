//! Entries of one feed that are sent together. The first batch of a lane describes the feed.

use std::io::Read;

use bytes::{Buf, Bytes};

use crate::durable::disk::feed::FeedMeta;
use crate::durable::entry::{self, Entry, put_bytes, take_bytes};

const COMPRESSED: u8 = 1;
const DESCRIBED: u8 = 2;

/// The largest sample, with its overhead.
pub const MAX_BATCH_BYTES: usize = 260 << 20;

pub fn encode<'e>(
    meta: Option<&FeedMeta>,
    entries: impl IntoIterator<Item = &'e Entry>,
    compress: bool,
) -> Bytes {
    let mut plain = vec![0];
    if let Some(meta) = meta {
        plain[0] = DESCRIBED;
        put_bytes(&mut plain, &serde_json::to_vec(meta).expect("plain data with string keys"));
    }
    entry::put(&mut plain, entries);
    // A type's description is long, and the first sample waits behind it.
    let compressed =
        (compress || meta.is_some()).then(|| zstd::bulk::compress(&plain[1..], 1).ok());
    match compressed.flatten().filter(|compressed| compressed.len() < plain.len() - 1) {
        Some(compressed) => [&[plain[0] | COMPRESSED], &compressed[..]].concat().into(),
        None => plain.into(),
    }
}

/// `None` if the bytes are malformed.
pub fn decode(mut bytes: Bytes) -> Option<(Option<FeedMeta>, Vec<Entry>)> {
    let flags = bytes.try_get_u8().ok().filter(|flags| *flags <= COMPRESSED | DESCRIBED)?;
    if flags & COMPRESSED != 0 {
        let mut plain = Vec::new();
        let decoder = zstd::Decoder::with_buffer(&bytes[..]).ok()?;
        decoder
            .take(MAX_BATCH_BYTES as u64)
            .read_to_end(&mut plain)
            .ok()
            .filter(|len| *len < MAX_BATCH_BYTES)?;
        bytes = plain.into();
    }
    let meta = match flags & DESCRIBED {
        0 => None,
        _ => Some(serde_json::from_slice(&take_bytes(&mut bytes)?).ok()?),
    };
    Some((meta, entry::take(bytes)?))
}
