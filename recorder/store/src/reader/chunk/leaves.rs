//! Reads single fields of a chunk's samples, without decoding their payloads.
//!
//! A *leaf* is a field that has no fields itself, and a columnar block stores each as a column.
//! This is the fast path of queries. Wherever it returns `None`, they fall back to whole samples.

use std::sync::Arc;

use super::cache::{BLOCK_TIMES, BlockCache};
use super::{Chunk, ChunkSource};
use crate::samples::Encoding;
use crate::samples::block::leaves::{Leaf, Leaves, SharedLeaves, rows_within};
use crate::samples::block::pick;
use crate::samples::block::plan::ValueCount;

impl Chunk {
    /// Source times and some leaf fields of the samples in the scan's time range, in the order of
    /// [`Self::samples`]. It is much faster, since nothing else is decoded. Leaves are named as in
    /// [`Self::stats`], and include strings and booleans.
    ///
    /// `None` means that the caller has to use [`Self::samples`]: for the journal's tail, and for a
    /// block that is damaged, has disposes, or may have a payload that does not decode as its type.
    /// A large block of many instances has leaves despite its disposes: those of its data samples.
    pub fn leaves(&self, names: &[&str]) -> Option<Leaves> {
        // Only a leaf with one value per sample can be cut to a time range.
        for name in names {
            if self.plan()?.leaf(name)?.count != ValueCount::ONE {
                return None;
            }
        }

        let mut leaves = self.decode_leaves(names)?;
        if !self.is_whole() {
            leaves.within(self.range.low, self.range.high);
        }
        Some(leaves)
    }

    /// Reads leaves like [`Self::leaves`], but of the whole chunk, and through the process's cache
    /// of decoded columns.
    ///
    /// It also reads sequences, and arrays that are not spread over columns: `a#` has the length of
    /// each `a`, and `a[]` or `a[].b` the elements of all. `@reception_time` and `@sequence_number`
    /// are those of the samples.
    pub fn shared_leaves(&self, names: &[&str]) -> Option<SharedLeaves> {
        let mut numbers = Vec::with_capacity(names.len());
        for name in names {
            let (number, _) = self.plan()?.numbered_leaf(name)?;
            numbers.push(number);
        }

        match &self.source {
            ChunkSource::File { file, block, .. } => {
                self.cached_leaves(BlockCache::of(file, *block), names, &numbers)
            }
            _ => Some(self.share(self.decode_leaves(names)?)),
        }
    }

    /// Takes leaves from the cache by their `numbers`, and decodes all that it lacks in one read.
    fn cached_leaves(
        &self,
        cache: BlockCache<'_>,
        names: &[&str],
        numbers: &[u32],
    ) -> Option<SharedLeaves> {
        let mut times: Option<Arc<Vec<i64>>> = cache.get(BLOCK_TIMES);
        let mut values: Vec<Option<Arc<Leaf>>> =
            numbers.iter().map(|number| cache.get(*number)).collect();
        let missing: Vec<usize> = (0..names.len()).filter(|&i| values[i].is_none()).collect();

        if times.is_none() || !missing.is_empty() {
            let missing_names: Vec<&str> = missing.iter().map(|&i| names[i]).collect();
            let decoded = self.decode_leaves(&missing_names)?;
            if times.is_none() {
                let decoded_times = Arc::new(decoded.times);
                cache.insert(BLOCK_TIMES, &decoded_times, size_of_val(&decoded_times[..]));
                times = Some(decoded_times);
            }
            for (i, leaf) in missing.into_iter().zip(decoded.values) {
                let leaf = Arc::new(leaf);
                cache.insert(numbers[i], &leaf, leaf.bytes());
                values[i] = Some(leaf);
            }
        }

        // Nothing is missing any more.
        let times = times?;
        let values = values.into_iter().flatten().collect();
        let rows = rows_within(&times, self.range.low, self.range.high);
        Some(SharedLeaves { times, values, rows })
    }

    /// Wraps leaves that are in no cache, and finds their rows in the scan's time range.
    pub(super) fn share(&self, Leaves { times, values }: Leaves) -> SharedLeaves {
        let rows = rows_within(&times, self.range.low, self.range.high);
        let values = values.into_iter().map(Arc::new).collect();
        SharedLeaves { times: Arc::new(times), values, rows }
    }

    /// Decodes leaves of the whole chunk.
    fn decode_leaves(&self, names: &[&str]) -> Option<Leaves> {
        if self.is_by_instance() {
            return self.leaves_in_time_order(names);
        }

        let header = self.header();
        // Even a raw block has a column of times.
        let has_columns = names.is_empty() || header.encoding == Encoding::Columnar;
        let has_disposes = header.alive != header.count;
        if has_disposes || !has_columns || matches!(self.source, ChunkSource::Tail { .. }) {
            return None;
        }
        // Damage is reported when the caller falls back to the samples.
        self.read(|data| pick::leaves(header, data, self.plan(), names)).ok()?
    }
}
