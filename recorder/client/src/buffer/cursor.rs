//! The send cursor: how far the server has acknowledged, and the batch in flight.
//!
//! The file has two slots, which are written alternately: if a write is torn, the other slot still has the previous state.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::key::IdempotencyKey;

const MAGIC: [u8; 8] = *b"TWSENT1\n";
/// A disk writes a sector atomically.
const SLOT_BYTES: usize = 512;
/// The bytes of a slot that are used, with the checksum at the end.
const USED_BYTES: usize = 60;

/// A position in the queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    pub segment: u64,
    /// The server has acknowledged everything before this offset; 0 if nothing of the segment was sent.
    pub from: u64,
    /// The batch that begins there.
    pub batch: Option<InFlight>,
}

/// A batch that the server may have received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InFlight {
    /// Its end offset.
    pub to: u64,
    /// Its Idempotency-Key.
    pub key: IdempotencyKey,
}

#[derive(Debug)]
pub struct CursorFile {
    file: File,
    /// Number of the last write.
    count: u64,
    /// The slot with the last durable state, which must not be overwritten.
    kept: usize,
}

impl CursorFile {
    /// Opens or creates the file, and reads the cursor.
    pub fn open(path: &Path) -> io::Result<(Self, Cursor)> {
        let file = tidewire_log::files::open_or_create(path)?;
        let mut bytes = vec![0; 2 * SLOT_BYTES];
        let length = file.read_at(&mut bytes, 0)?;
        let slots = bytes[..length].chunks(SLOT_BYTES).enumerate();
        let newest = slots
            .filter_map(|(slot, bytes)| Some((decode(bytes)?, slot)))
            .max_by_key(|(found, _)| found.0);
        if newest.is_none() && length > 0 {
            let path = path.display();
            tracing::warn!(%path, "it is damaged: lines that the server has may be sent again");
        }
        if length < 2 * SLOT_BYTES {
            // Preallocates the file, so that later writes work on a full disk.
            file.write_all_at(&bytes[length..], length as u64)?;
        }
        // What was read must be on disk before the other slot is overwritten.
        file.sync_all()?;
        let ((count, cursor), kept) = newest.unwrap_or_default();
        Ok((Self { file, count, kept }, cursor))
    }

    /// Writes the cursor; with `durable` it survives a power failure.
    pub fn save(&mut self, cursor: &Cursor, durable: bool) -> io::Result<()> {
        let slot = 1 - self.kept;
        self.count += 1;
        self.file.write_all_at(&encode(self.count, cursor), (slot * SLOT_BYTES) as u64)?;
        if durable {
            self.file.sync_data()?;
            self.kept = slot;
        }
        Ok(())
    }
}

fn encode(count: u64, cursor: &Cursor) -> [u8; USED_BYTES] {
    let mut out = [0; USED_BYTES];
    let in_flight = cursor.batch.unwrap_or(InFlight { to: 0, key: IdempotencyKey(0) });
    out[..8].copy_from_slice(&MAGIC);
    for (field, value) in [count, cursor.segment, cursor.from, in_flight.to].into_iter().enumerate()
    {
        out[8 + 8 * field..][..8].copy_from_slice(&value.to_le_bytes());
    }
    out[40..56].copy_from_slice(&in_flight.key.0.to_le_bytes());
    let crc = crc32fast::hash(&out[..USED_BYTES - 4]);
    out[USED_BYTES - 4..].copy_from_slice(&crc.to_le_bytes());
    out
}

fn decode(bytes: &[u8]) -> Option<(u64, Cursor)> {
    let bytes: &[u8; USED_BYTES] = bytes.first_chunk()?;
    let (body, crc) = bytes.split_last_chunk()?;
    if crc32fast::hash(body) != u32::from_le_bytes(*crc) {
        return None;
    }
    let (magic, body) = body.split_first_chunk::<8>()?;
    let (numbers, key) = body.split_last_chunk::<16>()?;
    let mut numbers =
        numbers.chunks(8).filter_map(|it| Some(u64::from_le_bytes(*it.first_chunk()?)));
    let mut next = || numbers.next();
    let (count, segment, from, to) = (next()?, next()?, next()?, next()?);
    let key = IdempotencyKey(u128::from_le_bytes(*key));
    let batch = (to > 0).then_some(InFlight { to, key });
    (*magic == MAGIC).then_some((count, Cursor { segment, from, batch }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_is_torn_leaves_what_was_there_before() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("sent");
        let (mut file, cursor) = CursorFile::open(&path).unwrap();
        assert_eq!(cursor, Cursor::default());
        let at = |from| Cursor {
            segment: 3,
            from,
            batch: (from % 2 == 0)
                .then_some(InFlight { to: from + 10, key: IdempotencyKey::new() }),
        };
        let mut last = cursor;
        for from in 0..9 {
            let next = at(from);
            // Every third write is not synced: it may be lost, but nothing before it.
            file.save(&next, from % 3 != 2).unwrap();
            assert_eq!(CursorFile::open(&path).unwrap().1, next);
            let whole = std::fs::read(&path).unwrap();
            let mut torn = whole.clone();
            let slot = if from % 3 == 2 { 1 - file.kept } else { file.kept };
            torn[slot * SLOT_BYTES + 20] ^= 1;
            std::fs::write(&path, &torn).unwrap();
            assert_eq!(CursorFile::open(&path).unwrap().1, last, "{from}");
            std::fs::write(&path, &whole).unwrap();
            if from % 3 != 2 {
                last = next;
            }
        }
        std::fs::write(&path, b"rubbish").unwrap();
        assert_eq!(CursorFile::open(&path).unwrap().1, Cursor::default());
    }
}
