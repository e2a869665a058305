//! The send cursor: how far the server has acknowledged the buffer's segment files, and which batch
//! is in flight. It lets a restarted program continue without losing or repeating lines.
//!
//! The file has two slots. A write never goes to the slot with the last durable state, so that
//! state survives a torn write. The intact slot with the higher write count is current. A slot has
//! these fields, with numbers in little endian:
//!
//! | bytes | field |
//! |------:|-------|
//! |     8 | [`MAGIC`] |
//! |     8 | write count |
//! |     8 | segment number |
//! |     8 | acknowledged offset |
//! |     8 | end of the batch in flight, or 0 |
//! |    16 | idempotency key of that batch |
//! |     4 | CRC-32 of the fields above |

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
    /// The server has acknowledged everything before this offset; 0 if nothing of the segment was
    /// sent.
    pub from: u64,
    /// The batch that begins at `from`.
    pub batch: Option<InFlight>,
}

/// A batch that the server may have received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InFlight {
    /// The offset in the segment at which the batch ends.
    pub to: u64,
    /// The batch must be sent again with this key, so that the server recognises it.
    pub key: IdempotencyKey,
}

#[derive(Debug)]
pub struct CursorFile {
    file: File,
    /// The number of the last write.
    write_count: u64,
    /// The slot with the last durable state, which must not be overwritten.
    durable_slot: usize,
}

/// The content of an intact slot.
#[derive(Default)]
struct SavedCursor {
    write_count: u64,
    cursor: Cursor,
}

impl CursorFile {
    /// Opens or creates the file, and reads the cursor.
    pub fn open(path: &Path) -> io::Result<(Self, Cursor)> {
        let file = tidewire_log::files::open_or_create(path)?;
        let mut bytes = vec![0; 2 * SLOT_BYTES];
        let length = file.read_at(&mut bytes, 0)?;

        let slots = bytes[..length].chunks(SLOT_BYTES).enumerate();
        let newest = slots
            .filter_map(|(slot, bytes)| Some((slot, decode(bytes)?)))
            .max_by_key(|(_, saved)| saved.write_count);
        if newest.is_none() && length > 0 {
            let path = path.display();
            tracing::warn!(%path, "it is damaged: lines that the server has may be sent again");
        }

        if length < 2 * SLOT_BYTES {
            // Both slots are allocated now, so that later writes work on a full disk.
            file.write_all_at(&bytes[length..], length as u64)?;
        }
        // What was read must be on disk before the other slot is overwritten.
        file.sync_all()?;

        let (durable_slot, SavedCursor { write_count, cursor }) = newest.unwrap_or_default();
        Ok((Self { file, write_count, durable_slot }, cursor))
    }

    /// Writes the cursor; with `durable` it survives a power failure.
    pub fn save(&mut self, cursor: &Cursor, durable: bool) -> io::Result<()> {
        let slot = 1 - self.durable_slot;
        self.write_count += 1;
        self.file.write_all_at(&encode(self.write_count, cursor), (slot * SLOT_BYTES) as u64)?;
        if durable {
            self.file.sync_data()?;
            self.durable_slot = slot;
        }
        Ok(())
    }
}

fn encode(write_count: u64, cursor: &Cursor) -> [u8; USED_BYTES] {
    let in_flight = cursor.batch.unwrap_or(InFlight { to: 0, key: IdempotencyKey(0) });
    let mut slot = [0; USED_BYTES];
    slot[..8].copy_from_slice(&MAGIC);
    slot[8..16].copy_from_slice(&write_count.to_le_bytes());
    slot[16..24].copy_from_slice(&cursor.segment.to_le_bytes());
    slot[24..32].copy_from_slice(&cursor.from.to_le_bytes());
    slot[32..40].copy_from_slice(&in_flight.to.to_le_bytes());
    slot[40..56].copy_from_slice(&in_flight.key.0.to_le_bytes());
    let crc = crc32fast::hash(&slot[..56]);
    slot[56..].copy_from_slice(&crc.to_le_bytes());
    slot
}

/// Returns `None` for a slot that is damaged or was never written.
fn decode(slot: &[u8]) -> Option<SavedCursor> {
    let (fields, crc) = slot.get(..USED_BYTES)?.split_last_chunk()?;
    if crc32fast::hash(fields) != u32::from_le_bytes(*crc) {
        return None;
    }

    let mut fields = fields.strip_prefix(&MAGIC)?;
    let write_count = u64::from_le_bytes(take_field(&mut fields)?);
    let segment = u64::from_le_bytes(take_field(&mut fields)?);
    let from = u64::from_le_bytes(take_field(&mut fields)?);
    let to = u64::from_le_bytes(take_field(&mut fields)?);
    let key = IdempotencyKey(u128::from_le_bytes(take_field(&mut fields)?));
    let batch = (to > 0).then_some(InFlight { to, key });
    Some(SavedCursor { write_count, cursor: Cursor { segment, from, batch } })
}

fn take_field<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (field, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*field)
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
            let slot = if from % 3 == 2 { 1 - file.durable_slot } else { file.durable_slot };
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
