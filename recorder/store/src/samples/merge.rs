//! Merges the small blocks of several files into larger ones.

use std::sync::Arc;

use tidewire_idl::{Guid, InstanceState, KeyHash};

use super::block::by_instance::{BlockLimit, encode_searchable, is_fast, suits_instances};
use super::block::decode::Decoded;
use super::block::encode::Sealed;
use super::block::header::BlockHeader;
use super::block::plan::Plan;
use super::block::rows::OpenBlock;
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

/// A block of a file.
#[derive(Clone, Copy)]
struct StoredBlock<'f> {
    file: &'f SampleFile,
    number: usize,
}

impl<'f> StoredBlock<'f> {
    fn entry(self) -> &'f Block {
        &self.file.directory.blocks[self.number]
    }

    fn unpack_into(self, open: &mut OpenBlock, plan: Option<&Plan>) -> Result<(), StoreError> {
        let rows = self.file.rows(self.number, plan)?;
        let Block { series, header, .. } = self.entry();
        unpack(&rows, *series, header, |head, payload| open.push(head, payload));
        Ok(())
    }

    /// Whether it is not worth merging.
    fn is_settled(self, limit: BlockLimit, sizes: MergeSizes) -> bool {
        let Block { header, is_by_instance, .. } = self.entry();
        let is_spared = sizes.spares_fast_series
            && !is_by_instance
            && is_fast(header.payload_bytes, header.min_time, header.max_time);
        let limit = if is_spared { BlockLimit::ordinary(sizes.block_bytes) } else { limit };
        header.payload_bytes as usize * 2 > limit.payload_bytes
            || header.count as usize * 2 > limit.samples
    }
}

/// How large merged blocks become.
#[derive(Clone, Copy, Debug)]
pub struct MergeSizes {
    /// The payload bytes of an ordinary block.
    pub block_bytes: usize,
    /// The limit of a block by instance. `None` if no block is to grow.
    pub grown_limit: Option<BlockLimit>,
    /// Whether full ordinary blocks of a fast series stay as they are. Ordering them would take as long as recording them did.
    pub spares_fast_series: bool,
}

/// Merges the blocks of some files, the oldest file first. `None` if it was interrupted.
pub fn merge_blocks(
    files: &[Arc<SampleFile>],
    sizes: MergeSizes,
    plan: impl Fn(u32) -> Option<Arc<Plan>>,
    interrupted: &dyn Fn() -> bool,
) -> Result<Option<Vec<(u32, Sealed)>>, StoreError> {
    let mut stored = Vec::new();
    for file in files {
        stored.extend((0..file.directory.blocks.len()).map(|number| StoredBlock { file, number }));
    }
    // In the order of arrival: sorting by time keeps it among equal times.
    stored.sort_by_key(|block| {
        let Block { series, header, .. } = block.entry();
        (*series, header.first_seq, header.min_time)
    });
    let mut merged = Vec::new();
    for own in stored.chunk_by(|a, b| a.entry().series == b.entry().series) {
        let series = own[0].entry().series;
        let plan = plan(series);
        let plan = plan.as_deref();
        let limit = match sizes.grown_limit {
            Some(limit) if has_many_instances(own, plan)? => limit,
            _ => BlockLimit::ordinary(sizes.block_bytes),
        };
        let mut rest = own;
        while !rest.is_empty() {
            if interrupted() {
                return Ok(None);
            }
            let (group, later) = rest.split_at(group_len(rest, limit, sizes));
            rest = later;
            if let [only] = group
                && (only.is_settled(limit, sizes) || only.entry().is_by_instance)
            {
                merged.push((series, only.file.copy(only.number)?));
                continue;
            }
            let mut rows = OpenBlock::new(series, (0, 0));
            group.iter().try_for_each(|block| block.unpack_into(&mut rows, plan))?;
            merged.push((series, encode_searchable(&rows, plan, sizes.block_bytes)));
        }
    }
    Ok(Some(merged))
}

/// Whether the blocks of a series are worth ordering by instance, judging by the one with the most samples.
fn has_many_instances(blocks: &[StoredBlock<'_>], plan: Option<&Plan>) -> Result<bool, StoreError> {
    let Some(plan) = plan.filter(|plan| !plan.keys().is_empty()) else { return Ok(false) };
    let largest = blocks.iter().max_by_key(|block| block.entry().header.count);
    let Some(largest) = largest else { return Ok(false) };
    if largest.entry().is_by_instance {
        return Ok(true);
    }
    let mut rows = OpenBlock::default();
    largest.unpack_into(&mut rows, Some(plan))?;
    Ok(suits_instances(&rows, plan))
}

/// How many of the first blocks make up the next one: at least one.
fn group_len(blocks: &[StoredBlock<'_>], limit: BlockLimit, sizes: MergeSizes) -> usize {
    let mut samples = 0;
    let mut payload_bytes = 0;
    let fitting = blocks.iter().take_while(|block| {
        samples += block.entry().header.count as usize;
        payload_bytes += block.entry().header.payload_bytes as usize;
        !block.is_settled(limit, sizes)
            && samples <= limit.samples
            && payload_bytes <= limit.payload_bytes
    });
    fitting.count().max(1)
}
