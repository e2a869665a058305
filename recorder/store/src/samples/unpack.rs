//! Turns a decoded block back into single samples, for compaction, deletion and whatever else
//! rewrites blocks.
//!
//! Each sample once had a sequence number of the journal (*seq*), but a block keeps only the first
//! and the last.

use tidewire_idl::{Guid, InstanceState, KeyHash};

use super::block::decode::Decoded;
use super::block::header::BlockHeader;
use super::block::layout::ID_BYTES;
use super::block::rows::{NO_PERIOD, OpenBlock};
use crate::journal::record::{SampleHead, array_at};

/// Calls `take` with each sample of a block and its payload.
pub fn unpack(
    rows: &Decoded,
    series: u32,
    header: &BlockHeader,
    mut take: impl FnMut(&SampleHead, &[u8]),
) {
    for row in 0..rows.len() {
        let head = SampleHead {
            // A block that is built from all these samples gets the same range of seqs.
            seq: if row + 1 == rows.len() { header.last_seq } else { header.first_seq },
            series,
            source_time: rows.source[row],
            reception_time: rows.reception[row],
            sequence: rows.sequence[row],
            writer: Guid(array_at(&rows.writer, row * ID_BYTES)),
            key: KeyHash(array_at(&rows.key, row * ID_BYTES)),
            state: InstanceState::from_u8(rows.state[row]).unwrap_or_default(),
        };
        take(&head, rows.payload(row));
    }
}

/// Those samples of a block that pass a test.
///
/// IMPORTANT: they keep the seqs of the whole block. With a lower last seq, a rollup would take new
/// samples for ones that it has.
pub fn select(
    rows: &Decoded,
    series: u32,
    header: &BlockHeader,
    mut test: impl FnMut(&SampleHead, &[u8]) -> bool,
) -> OpenBlock {
    let mut selected = OpenBlock::new(series, NO_PERIOD);
    unpack(rows, series, header, |head, payload| {
        if test(head, payload) {
            selected.push(head, payload);
        }
    });
    selected.first_seq = header.first_seq;
    selected.last_seq = header.last_seq;
    selected
}
