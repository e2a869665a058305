//! Merges the small blocks of several files into larger ones.

use std::sync::Arc;

use tidewire_idl::{Guid, InstanceState, KeyHash};

use super::block::decode::Decoded;
use super::block::encode::{Sealed, encode};
use super::block::header::BlockHeader;
use super::block::plan::Plan;
use super::block::rows::{MAX_BLOCK_SAMPLES, OpenBlock};
use super::directory::Block;
use super::file::SampleFile;
use crate::base::StoreError;
use crate::journal::record::{SampleHead, array_at};

pub fn unpack(
    rows: &Decoded,
    series: u32,
    header: &BlockHeader,
    mut take: impl FnMut(&SampleHead, &[u8]),
) {
    let mut start = 0;
    for row in 0..rows.len() {
        let end = rows.ends[row] as usize;
        let head = SampleHead {
            // A block keeps only its first and its last seq.
            seq: if row + 1 == rows.len() { header.last_seq } else { header.first_seq },
            series,
            source_time: rows.source[row],
            reception_time: rows.reception[row],
            sequence: rows.sequence[row],
            writer: Guid(array_at(&rows.writer, row * 16)),
            key: KeyHash(array_at(&rows.key, row * 16)),
            state: InstanceState::from_u8(rows.state[row]).unwrap_or_default(),
        };
        take(&head, &rows.payload[start..end]);
        start = end;
    }
}

/// Those samples of a block that pass a test.
///
/// IMPORTANT: they keep the seqs of the whole block. With a lower last seq, a rollup would take new samples for ones that it has.
pub fn select(
    rows: &Decoded,
    series: u32,
    header: &BlockHeader,
    mut test: impl FnMut(&SampleHead, &[u8]) -> bool,
) -> OpenBlock {
    let mut own = OpenBlock::new(series, (0, 0));
    unpack(rows, series, header, |head, payload| {
        if test(head, payload) {
            own.push(head, payload);
        }
    });
    (own.first_seq, own.last_seq) = (header.first_seq, header.last_seq);
    own
}

/// Merges the blocks of some files, the oldest file first, into blocks of about `enough` payload bytes. `None` if it was
/// interrupted.
pub fn merge_blocks(
    files: &[Arc<SampleFile>],
    enough: usize,
    plan: impl Fn(u32) -> Option<Arc<Plan>>,
    interrupted: &dyn Fn() -> bool,
) -> Result<Option<Vec<(u32, Sealed)>>, StoreError> {
    let mut places: Vec<(u32, u64, i64, usize, usize)> = Vec::new();
    for (at, file) in files.iter().enumerate() {
        for (number, Block { series, header, .. }) in file.directory.blocks.iter().enumerate() {
            places.push((*series, header.first_seq, header.min_time, at, number));
        }
    }
    // In the order of arrival: sorting by time keeps it among equal times.
    places.sort_unstable();
    let mut blocks = Vec::new();
    for own in places.chunk_by(|a, b| a.0 == b.0) {
        let series = own[0].0;
        let plan = plan(series);
        let mut waiting = OpenBlock::new(series, (0, 0));
        for (.., file, number) in own {
            if interrupted() {
                return Ok(None);
            }
            let header = &files[*file].directory.blocks[*number].header;
            let bytes = header.payload_bytes as usize;
            let large = bytes * 2 > enough || header.count as usize * 2 > MAX_BLOCK_SAMPLES;
            let full = waiting.payload.len() + bytes > enough.max(bytes)
                || waiting.len() + header.count as usize > MAX_BLOCK_SAMPLES;
            if waiting.len() > 0 && (large || full) {
                blocks.push((series, encode(&waiting, plan.as_deref())));
                waiting = OpenBlock::new(series, (0, 0));
            }
            if large {
                blocks.push((series, files[*file].copy(*number)?));
                continue;
            }
            let rows = files[*file].rows(*number, plan.as_deref())?;
            unpack(&rows, series, header, |head, payload| waiting.push(head, payload));
        }
        if waiting.len() > 0 {
            blocks.push((series, encode(&waiting, plan.as_deref())));
        }
    }
    Ok(Some(blocks))
}
