//! Entries of one feed that travel together. The first parcel of a lane says which feed that is.

use std::io::Read;

use bytes::{Buf, Bytes};

use crate::durable::disk::feed::About;
use crate::durable::entry::{self, Entry, put_bytes, take_bytes};

const COMPRESSED: u8 = 1;
const DESCRIBED: u8 = 2;

/// Bytes of a parcel at most: the largest sample, and what goes with it.
pub const LARGEST: usize = 260 << 20;

pub fn pack<'e>(
    about: Option<&About>,
    entries: impl IntoIterator<Item = &'e Entry>,
    compress: bool,
) -> Bytes {
    let mut plain = vec![0];
    if let Some(about) = about {
        plain[0] = DESCRIBED;
        put_bytes(&mut plain, &serde_json::to_vec(about).expect("plain data with string keys"));
    }
    entry::put(&mut plain, entries);
    // A type's description is long, and the first sample waits behind it.
    let packed = (compress || about.is_some()).then(|| zstd::bulk::compress(&plain[1..], 1).ok());
    match packed.flatten().filter(|packed| packed.len() < plain.len() - 1) {
        Some(packed) => [&[plain[0] | COMPRESSED], &packed[..]].concat().into(),
        None => plain.into(),
    }
}

/// `None` if these are other bytes.
pub fn unpack(mut bytes: Bytes) -> Option<(Option<About>, Vec<Entry>)> {
    let flags = bytes.try_get_u8().ok().filter(|flags| *flags <= COMPRESSED | DESCRIBED)?;
    if flags & COMPRESSED != 0 {
        let mut plain = Vec::new();
        let unpacked = zstd::Decoder::with_buffer(&bytes[..]).ok()?;
        unpacked.take(LARGEST as u64).read_to_end(&mut plain).ok().filter(|len| *len < LARGEST)?;
        bytes = plain.into();
    }
    let about = match flags & DESCRIBED {
        0 => None,
        _ => Some(serde_json::from_slice(&take_bytes(&mut bytes)?).ok()?),
    };
    Some((about, entry::take(bytes)?))
}
