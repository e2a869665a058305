//! The left side of a range join, in the order of its keys' hashes and its ranges.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::compute::concat_batches;
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::common::{NullEquality, Result, resources_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::spill::get_record_batch_memory_size;
use futures::TryStreamExt;
use hashbrown::HashMap;

use super::plan::RangeJoin;
use crate::sql::shortcuts::pipeline::evaluate_all;

/// A row that may have a match.
pub(super) struct IndexEntry {
    hash: u64,
    low: i64,
    pub high: i64,
    /// The highest `high` up to here, among the entries of this hash.
    highest: i64,
    pub row: u32,
}

pub(super) struct LeftIndex {
    pub rows: RecordBatch,
    pub keys: Vec<ArrayRef>,
    pub entries: Vec<IndexEntry>,
    /// The positions of the entries of each hash.
    by_hash: HashMap<u64, Range<usize>>,
    hasher: RandomState,
    has_matched: Vec<AtomicBool>,
    /// How many partitions may still find matches.
    readers: AtomicUsize,
    _reservation: MemoryReservation,
}

impl LeftIndex {
    /// Reads all rows, for so many partitions of the right side.
    pub async fn read(
        mut input: SendableRecordBatchStream,
        plan: &RangeJoin,
        readers: usize,
        context: &TaskContext,
    ) -> Result<Self> {
        let reservation = MemoryConsumer::new("RangeJoin").register(context.memory_pool());
        let mut batches = Vec::new();
        while let Some(batch) = input.try_next().await? {
            let entry_bytes = batch.num_rows() * size_of::<IndexEntry>();
            reservation.try_grow(get_record_batch_memory_size(&batch) + entry_bytes)?;
            batches.push(batch);
        }
        let rows = concat_batches(&input.schema(), &batches)?;
        drop(batches);
        if u32::try_from(rows.num_rows()).is_err() {
            return resources_err!("a side of a join has over {} rows", u32::MAX);
        }

        let keys = evaluate_all(&plan.left.keys, &rows)?;
        let hasher = RandomState::default();
        let mut entries = sorted_entries(plan, &rows, &keys, &hasher)?;
        let by_hash = group_by_hash(&mut entries);
        reservation.try_grow(by_hash.allocation_size())?;
        Ok(Self {
            has_matched: (0..rows.num_rows()).map(|_| AtomicBool::new(false)).collect(),
            readers: readers.into(),
            rows,
            keys,
            entries,
            by_hash,
            hasher,
            _reservation: reservation,
        })
    }

    /// The hashes of the keys of some right rows.
    pub fn hashes(&self, keys: &[ArrayRef], rows: usize) -> Result<Vec<u64>> {
        hashes(keys, rows, &self.hasher)
    }

    /// The positions of all entries whose range overlaps this one. Those of shorter ranges that end
    /// before it may be among them.
    pub fn candidates(&self, hash: u64, low: i64, high: i64) -> Range<usize> {
        let Some(positions) = self.by_hash.get(&hash) else { return 0..0 };
        let entries = &self.entries[positions.clone()];
        let begun = &entries[..entries.partition_point(|entry| entry.low <= high)];
        if begun.last().is_none_or(|entry| entry.highest < low) {
            return 0..0;
        }
        let ended = begun.partition_point(|entry| entry.highest < low);
        positions.start + ended..positions.start + begun.len()
    }

    pub fn note_match(&self, row: u32) {
        self.has_matched[row as usize].store(true, Ordering::Relaxed);
    }

    pub fn has_matched(&self, row: u32) -> bool {
        self.has_matched[row as usize].load(Ordering::Relaxed)
    }

    /// Notes that a partition has found all its matches. Returns whether it was the last.
    pub fn finish_reader(&self) -> bool {
        self.readers.fetch_sub(1, Ordering::AcqRel) == 1
    }
}

fn hashes(keys: &[ArrayRef], rows: usize, hasher: &RandomState) -> Result<Vec<u64>> {
    let mut hashes = vec![0; rows];
    create_hashes(keys, hasher, &mut hashes)?;
    Ok(hashes)
}

/// The entries of the rows that have no NULL which rules out a match.
fn sorted_entries(
    plan: &RangeJoin,
    rows: &RecordBatch,
    keys: &[ArrayRef],
    hasher: &RandomState,
) -> Result<Vec<IndexEntry>> {
    let [lows, highs] = plan.left.ranges(rows);
    let mut nulls = NullBuffer::union(lows.nulls(), highs.nulls());
    if plan.null_equality == NullEquality::NullEqualsNothing {
        for key in keys {
            nulls = NullBuffer::union(nulls.as_ref(), key.logical_nulls().as_ref());
        }
    }

    let mut entries = Vec::with_capacity(rows.num_rows());
    for (row, hash) in hashes(keys, rows.num_rows(), hasher)?.into_iter().enumerate() {
        if nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)) {
            let high = highs.value(row);
            entries.push(IndexEntry {
                hash,
                low: lows.value(row),
                high,
                highest: high,
                row: row as u32,
            });
        }
    }
    entries.sort_unstable_by_key(|entry| (entry.hash, entry.low, entry.row));
    Ok(entries)
}

/// Finds the positions of each hash, and sets [`IndexEntry::highest`].
fn group_by_hash(entries: &mut [IndexEntry]) -> HashMap<u64, Range<usize>> {
    let mut by_hash = HashMap::new();
    let mut start = 0;
    for group in entries.chunk_by_mut(|one, next| one.hash == next.hash) {
        let mut highest = i64::MIN;
        for entry in group.iter_mut() {
            highest = highest.max(entry.high);
            entry.highest = highest;
        }
        by_hash.insert(group[0].hash, start..start + group.len());
        start += group.len();
    }
    by_hash
}
