//! The encoding of Raft entries, on disk and on the wire.

use bytes::{Buf, Bytes};
use openraft::EntryPayload;
use tidewire_log::{Framing, Layout, PREFIX_BYTES};

use super::Entry;
use crate::chunks::Chunks;
use crate::command::{CommandBatch, take};

pub const LAYOUT: Layout = Layout { lengths: 0..=u32::MAX as usize, uncounted: 0 };

/// What the JSON header of every entry begins with.
const HEADER_START: &[u8] = b"{\"log_id\"";

/// The bytes of a segment. A record is an error if this release cannot decode it.
pub struct Entries<'a>(pub &'a Bytes);

impl Framing for Entries<'_> {
    type Record = Result<Entry, String>;

    fn read(&self, at: usize) -> Option<(Self::Record, usize)> {
        let mut rest = self.0.slice(at..);
        get(&mut rest).map(|entry| (entry, self.0.len() - rest.len()))
    }

    fn resync(&self, at: usize) -> Option<usize> {
        let header = |at: usize| self.0.get(at + PREFIX_BYTES + 4..).unwrap_or_default();
        (at + 1..self.0.len())
            .find(|at| header(*at).starts_with(HEADER_START) && self.read(*at).is_some())
    }
}

pub fn put(out: &mut Chunks, entry: &Entry) {
    let head = serde_json::to_vec(entry).expect("plain data with string keys");
    let mut body = Chunks::default();
    body.copy(&(head.len() as u32).to_le_bytes());
    body.copy(&head);
    if let EntryPayload::Normal(batch) = &entry.payload {
        batch.put(&mut body);
    }
    out.copy(&LAYOUT.prefix(body.len(), body.crc()));
    out.append(body);
}

/// Consumes the next entry. `None` if it is incomplete or fails its checksum.
pub fn get(bytes: &mut Bytes) -> Option<Result<Entry, String>> {
    let len = LAYOUT.body(bytes)?.len();
    bytes.advance(PREFIX_BYTES);
    let mut body = bytes.split_to(len);
    let head = take(&mut body)?;
    Some(match serde_json::from_slice::<Entry>(&head) {
        Ok(mut entry) => {
            if let EntryPayload::Normal(batch) = &mut entry.payload {
                match CommandBatch::read(body) {
                    Ok(commands) => *batch = commands,
                    Err(error) => return Some(Err(error)),
                }
            }
            Ok(entry)
        }
        Err(error) => Err(format!("an entry that this release does not understand: {error}")),
    })
}
