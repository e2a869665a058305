//! Merges the small blocks of several sample files into larger ones, for compaction.
//!
//! Consecutive blocks of a series are decoded and encoded as one. A *settled* block, which is more
//! than half full, is only copied. A series with many keys gets larger blocks that are ordered *by
//! instance*.

use std::sync::Arc;

use super::block::by_instance::{BlockLimit, encode_searchable, is_fast, suits_instances};
use super::block::encode::Sealed;
use super::block::plan::Plan;
use super::block::rows::{NO_PERIOD, OpenBlock};
use super::directory::BlockEntry;
use super::file::SampleFile;
use super::unpack::unpack;
use crate::base::StoreError;

/// A block of a file.
#[derive(Clone, Copy)]
struct StoredBlock<'f> {
    file: &'f SampleFile,
    number: usize,
}

impl<'f> StoredBlock<'f> {
    fn entry(self) -> &'f BlockEntry {
        &self.file.directory.blocks[self.number]
    }

    fn unpack_into(self, open: &mut OpenBlock, plan: Option<&Plan>) -> Result<(), StoreError> {
        let rows = self.file.rows(self.number, plan)?;
        let BlockEntry { series, header, .. } = self.entry();
        unpack(&rows, *series, header, |head, payload| open.push(head, payload));
        Ok(())
    }

    /// Whether the block is more than half full, and so not worth merging.
    fn is_settled(self, limit: BlockLimit, sizes: MergeSizes) -> bool {
        let BlockEntry { header, is_by_instance, .. } = self.entry();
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
    /// Whether full ordinary blocks of a fast series stay as they are. Ordering them would take as
    /// long as recording them did.
    pub spares_fast_series: bool,
}

/// Merges the blocks of some files, the oldest file first. Returns each new block with its series
/// id, or `None` if it was interrupted.
pub fn merge_blocks(
    files: &[Arc<SampleFile>],
    sizes: MergeSizes,
    plan_of_series: impl Fn(u32) -> Option<Arc<Plan>>,
    interrupted: &dyn Fn() -> bool,
) -> Result<Option<Vec<(u32, Sealed)>>, StoreError> {
    let mut stored = Vec::new();
    for file in files {
        stored.extend((0..file.directory.blocks.len()).map(|number| StoredBlock { file, number }));
    }
    // Blocks are merged in the order of their arrival, which the encoder's sort by time keeps among
    // equal times.
    stored.sort_by_key(|block| {
        let BlockEntry { series, header, .. } = block.entry();
        (*series, header.first_seq, header.min_time)
    });

    let mut merged = Vec::new();
    for blocks in stored.chunk_by(|a, b| a.entry().series == b.entry().series) {
        let series = blocks[0].entry().series;
        let plan = plan_of_series(series);
        let plan = plan.as_deref();
        let limit = match sizes.grown_limit {
            Some(limit) if has_many_instances(blocks, plan)? => limit,
            _ => BlockLimit::ordinary(sizes.block_bytes),
        };

        let mut rest = blocks;
        while !rest.is_empty() {
            if interrupted() {
                return Ok(None);
            }
            let (group, later) = rest.split_at(group_len(rest, limit, sizes));
            merged.push((series, merge_group(group, plan, limit, sizes)?));
            rest = later;
        }
    }
    Ok(Some(merged))
}

/// Makes one block of one or more blocks of a series.
fn merge_group(
    group: &[StoredBlock<'_>],
    plan: Option<&Plan>,
    limit: BlockLimit,
    sizes: MergeSizes,
) -> Result<Sealed, StoreError> {
    if let [only] = group
        && (only.is_settled(limit, sizes) || only.entry().is_by_instance)
    {
        return only.file.copy(only.number);
    }

    let mut rows = OpenBlock::new(group[0].entry().series, NO_PERIOD);
    for block in group {
        block.unpack_into(&mut rows, plan)?;
    }
    Ok(encode_searchable(&rows, plan, sizes.block_bytes))
}

/// Whether the blocks of a series are worth ordering by instance, judging by the one with the most
/// samples.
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

/// How many of the first blocks make up the next merged one. It is at least one, unless there are
/// none.
fn group_len(blocks: &[StoredBlock<'_>], limit: BlockLimit, sizes: MergeSizes) -> usize {
    let mut samples = 0;
    let mut payload_bytes = 0;
    for (fitting, block) in blocks.iter().enumerate() {
        samples += block.entry().header.count as usize;
        payload_bytes += block.entry().header.payload_bytes as usize;
        let exceeds_limit = samples > limit.samples || payload_bytes > limit.payload_bytes;
        if block.is_settled(limit, sizes) || exceeds_limit {
            return fitting.max(1);
        }
    }
    blocks.len()
}
