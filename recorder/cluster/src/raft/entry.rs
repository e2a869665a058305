//! The encoding of Raft entries, on disk and on the wire.
//!
//! An entry is one record of `tidewire_log`:
//!
//! ```text
//! length and CRC of the rest | length of the header | header as JSON | commands
//! ```
//!
//! The header is openraft's entry without its commands, which would be costly as JSON.

use bytes::{Buf, Bytes};
use openraft::EntryPayload;
use tidewire_log::{Framing, Layout, PREFIX_BYTES};

use super::Entry;
use crate::chunks::Chunks;
use crate::command::{CommandBatch, DecodeError, LENGTH_BYTES, take_prefixed};

pub const LAYOUT: Layout = Layout { lengths: 0..=u32::MAX as usize, uncounted: 0 };

/// What the JSON header of every entry begins with.
const HEADER_START: &[u8] = b"{\"log_id\"";

/// The bytes of one file of the log. A record is an error if this release cannot decode it.
pub struct SegmentEntries<'a>(pub &'a Bytes);

impl Framing for SegmentEntries<'_> {
    type Record = Result<Entry, DecodeError>;

    fn read(&self, offset: usize) -> Option<(Self::Record, usize)> {
        let mut rest = self.0.slice(offset..);
        let entry = decode_next(&mut rest)?;
        Some((entry, self.0.len() - rest.len()))
    }

    /// Finds the next intact entry after damage. The header's start is tested first, since that is
    /// cheaper than a checksum.
    fn resync(&self, offset: usize) -> Option<usize> {
        (offset + 1..self.0.len()).find(|&candidate| {
            let header = self.0.get(candidate + PREFIX_BYTES + LENGTH_BYTES..).unwrap_or_default();
            header.starts_with(HEADER_START) && self.read(candidate).is_some()
        })
    }
}

pub fn encode_into(out: &mut Chunks, entry: &Entry) {
    let header = serde_json::to_vec(entry).expect("plain data with string keys");
    let mut body = Chunks::default();
    body.copy(&(header.len() as u32).to_le_bytes());
    body.copy(&header);
    if let EntryPayload::Normal(batch) = &entry.payload {
        batch.encode_into(&mut body);
    }

    out.copy(&LAYOUT.prefix(body.len(), body.crc()));
    out.append(body);
}

/// Consumes the next entry. `None` if it is incomplete or fails its checksum.
pub fn decode_next(bytes: &mut Bytes) -> Option<Result<Entry, DecodeError>> {
    let len = LAYOUT.body(bytes)?.len();
    bytes.advance(PREFIX_BYTES);
    let mut body = bytes.split_to(len);
    let header = take_prefixed(&mut body)?;
    Some(decode(&header, body))
}

fn decode(header: &[u8], commands: Bytes) -> Result<Entry, DecodeError> {
    let mut entry: Entry = serde_json::from_slice(header).map_err(DecodeError::EntryHeader)?;
    if let EntryPayload::Normal(batch) = &mut entry.payload {
        *batch = CommandBatch::decode(commands)?;
    }
    Ok(entry)
}
