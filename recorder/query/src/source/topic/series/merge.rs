//! Merges the blocks of one collection point by time, and splits their samples by series.
//!
//! InfluxQL needs each series in time order, with only the last sample of each time. Blocks may
//! overlap, since late samples are in blocks of their own. So blocks are read in order of time, and
//! a row *waits* until no unread block can overlap it. Then it is *settled*, and is appended to the
//! buffer of its series. Rows that nothing overlaps are appended in bulk.
//!
//! A block is read from its *leaves*, the stored columns of its members, or else as whole samples.
//! A *slot* is the position of a series among those of the pass.

use std::ops::Range;
use std::rc::Rc;
use std::sync::atomic::Ordering;

use datafusion::arrow::array::RecordBatch;
use tidewire_idl::{InstanceState, Sample};
use tidewire_influxql::{Piece, Scan, SourceError, Summary, TakePiece};
use tidewire_store::{Chunk, Leaves};

use super::TopicSeries;
use super::chunk;
use super::keys::KeyDecoder;
use super::prefetch::PrefetchedRows;
use super::summaries::summaries;
use crate::source::table::IsInOneWindow;
use crate::source::topic::batch::{
    BATCH_MEMORY, SampleSelection, TopicBatchBuilder, mean_payload_bytes,
};
use crate::source::topic::earlier_types::EarlierTypes;

/// The rows of one emitted chunk, unless the order requires more.
const CHUNK_ROWS: usize = 1 << 16;

/// The slot of the series that is emitted as it is read.
const EMITTED_SLOT: usize = 0;

/// One pass over the blocks of a point. The first series is emitted as it is read, and the others
/// are buffered. Those that exceed the memory limit are left to another pass.
pub(super) struct MergePass<'a> {
    table: &'a TopicSeries,
    scan: &'a Scan<'a>,
    /// The number of the series in each slot, ascending.
    wanted: Vec<usize>,
    /// The payload bytes that the buffered series may take.
    memory: usize,
    /// The blocks in the order of the scan: by their first time, or backwards by their last.
    blocks: Vec<Chunk>,
    /// The buffer of each slot. Those at the end are dropped when memory runs out.
    buffers: Vec<SeriesBuffer>,
    /// The payload bytes that the buffered series take now.
    buffered_bytes: usize,
    earlier_types: EarlierTypes,
    /// The leaves to read, with those of the keys last.
    leaf_names: Option<Vec<&'a str>>,
}

/// The rows of a series that are not emitted yet.
struct SeriesBuffer {
    builder: TopicBatchBuilder,
    batches: Vec<RecordBatch>,
    /// The payload bytes of all rows that were appended.
    bytes: usize,
    /// The payload bytes of the rows in `builder`.
    builder_bytes: usize,
    /// How many flushed rows have a value. They are counted only for [`Scan::enough`].
    rows_with_values: usize,
    /// Whether the series needs no more rows.
    is_done: bool,
}

/// A sample that another of the same time may still replace.
struct WaitingRow {
    slot: usize,
    time: i64,
    /// The first sequence number of the sample's block. Of equal times, the later arrival wins.
    arrival: u64,
    block: usize,
    content: RowContent,
}

enum RowContent {
    Sample(Sample),
    /// The leaves of a block, and the sample's row in them.
    Leaves(Rc<Leaves>, u32),
}

/// The samples of a block without their payloads.
struct DecodedBlock {
    leaves: Rc<Leaves>,
    /// The slot of each sample, if its series is wanted. `None` if the point has only one series.
    slots: Option<Vec<Option<usize>>>,
}

impl DecodedBlock {
    fn slot_of(&self, row: usize) -> Option<usize> {
        self.slots.as_ref().map_or(Some(EMITTED_SLOT), |slots| slots[row])
    }

    /// The rows of each slot in a part of the block. Of equal times it keeps the last.
    fn split_by_slot(&self, slot_count: usize, part: Range<usize>) -> Vec<Vec<u32>> {
        let times = &self.leaves.times;
        let mut by_slot = vec![Vec::new(); slot_count];
        for row in part {
            let Some(rows) = self.slot_of(row).and_then(|slot| by_slot.get_mut(slot)) else {
                continue;
            };
            match rows.last_mut() {
                Some(last) if times[*last as usize] == times[row] => *last = row as u32,
                _ => rows.push(row as u32),
            }
        }
        by_slot
    }
}

impl<'a> MergePass<'a> {
    pub(super) fn new(
        table: &'a TopicSeries,
        scan: &'a Scan<'a>,
        wanted: Vec<usize>,
        memory: usize,
    ) -> Result<Self, SourceError> {
        let point = &table.series_keys()[wanted[0]].point;
        let mut blocks = table.blocks(Some(point), &scan.times)?;
        if scan.newest_first {
            blocks.sort_by_key(|block| std::cmp::Reverse(block.header().max_time));
        } else {
            blocks.sort_by_key(|block| block.header().min_time);
        }

        // The first column is the time.
        let fields = scan.fields.iter().map(|field| table.columns.field_columns[*field]);
        let columns: Vec<usize> = std::iter::once(0).chain(fields).collect();
        let buffer = |_: &usize| SeriesBuffer {
            builder: TopicBatchBuilder::new(&table.topic.layout, &columns),
            batches: Vec::new(),
            bytes: 0,
            builder_bytes: 0,
            rows_with_values: 0,
            is_done: false,
        };
        let buffers: Vec<SeriesBuffer> = wanted.iter().map(buffer).collect();
        let leaf_names = buffers[EMITTED_SLOT].builder.flat_leaf_names(&table.topic.layout);
        Ok(Self {
            table,
            scan,
            wanted,
            memory,
            blocks,
            buffers,
            buffered_bytes: 0,
            earlier_types: EarlierTypes::default(),
            leaf_names,
        })
    }

    /// Emits the first series. Returns the rows of those other series that fitted into memory.
    pub(super) fn run(
        mut self,
        is_in_one_window: Option<&IsInOneWindow<'_>>,
        take: &mut TakePiece<'_>,
    ) -> Result<Vec<(usize, PrefetchedRows)>, SourceError> {
        let mut keys = self.table.key_decoder();
        if !self.table.has_only_point_key() {
            let names = self.leaf_names.take().zip(keys.leaf_names());
            self.leaf_names = names.map(|(fields, keys)| [fields, keys].concat());
        }

        let mut waiting: Vec<WaitingRow> = Vec::new();
        for block in 0..self.blocks.len() {
            if let Some(is_in_one_window) = is_in_one_window
                && waiting.is_empty()
                && self.is_clear_of_unread(block)
                && let Some(summaries) = self.summarise(block, is_in_one_window)?
            {
                // The rows so far come first. After summaries, `Break` asks for their rows.
                self.flush(EMITTED_SLOT, take)?;
                if take(self.wanted[EMITTED_SLOT], Piece::Summaries(&summaries)).is_continue() {
                    continue;
                }
            }

            match self.decode_leaves(block, &mut keys) {
                Some(decoded) => self.append_block(block, &decoded, &mut waiting, take)?,
                None => self.queue_samples(block, &mut keys, &mut waiting)?,
            }
            let settled = self.take_settled(block + 1, &mut waiting);
            self.append_settled(&settled, take)?;
            if self.buffers.iter().all(|buffer| buffer.is_done) {
                break;
            }
        }
        self.flush_all(take)?;
        Ok(self.finish())
    }

    fn finish(self) -> Vec<(usize, PrefetchedRows)> {
        // Samples without a key that decodes were counted when the series were found.
        let undecodable = self.buffers.iter().map(|buffer| buffer.builder.undecodable()).sum();
        self.table.topic.undecodable.fetch_add(undecodable, Ordering::Relaxed);

        let buffered = self.wanted.into_iter().zip(self.buffers).skip(1);
        buffered
            .map(|(series, SeriesBuffer { batches, bytes, .. })| {
                (series, PrefetchedRows { batches, bytes })
            })
            .collect()
    }

    /// Whether none of the blocks that are read after this one overlaps it.
    fn is_clear_of_unread(&self, block: usize) -> bool {
        let header = self.blocks[block].header();
        let Some(next) = self.blocks.get(block + 1).map(Chunk::header) else { return true };
        if self.scan.newest_first {
            header.min_time > next.max_time
        } else {
            header.max_time < next.min_time
        }
    }

    /// Whether a slot still takes rows: it is neither evicted nor done.
    fn takes_rows(&self, slot: usize) -> bool {
        self.buffers.get(slot).is_some_and(|buffer| !buffer.is_done)
    }

    /// Whether rows are flushed as soon as they settle. A chunk's rows ascend even if the latest
    /// chunk comes first, and rows count towards [`Scan::enough`] only when they are flushed.
    fn flushes_eagerly(&self) -> bool {
        self.scan.newest_first || self.scan.enough.is_some()
    }

    /// The summaries of a block, if it lies in one window of the query and they are exact.
    fn summarise(
        &self,
        block: usize,
        is_in_one_window: &IsInOneWindow<'_>,
    ) -> Result<Option<Vec<Summary>>, SourceError> {
        let block = &self.blocks[block];
        let header = block.header();
        if !is_in_one_window(&(header.min_time..=header.max_time)) {
            return Ok(None);
        }
        let fields = self.scan.fields.iter().map(|field| self.table.columns.field_columns[*field]);
        summaries(&self.table.topic, block, fields)
    }

    /// Reads a block without its payloads, if that is enough.
    fn decode_leaves(&mut self, block: usize, keys: &mut KeyDecoder<'_>) -> Option<DecodedBlock> {
        let topic = &self.table.topic;
        let chunk = &self.blocks[block];
        if self.earlier_types.of(&topic.layout, chunk.topic()).is_some() {
            return None;
        }
        // With larger payloads, their size would have to end a batch.
        let max_payload_bytes = (BATCH_MEMORY.bytes() - 1) / CHUNK_ROWS;
        let mut leaves =
            topic.snapshot.leaves(chunk, self.leaf_names.as_ref()?, max_payload_bytes)?;

        let slots = if self.table.has_only_point_key() {
            None
        } else {
            let first_key_leaf =
                keys.leaf_names().map_or(0, |names| leaves.values.len() - names.len());
            let key_leaves = leaves.values.split_off(first_key_leaf);
            let mut find_slot = |tags| self.find_slot(tags);
            Some(keys.series_of_rows(chunk.point(), &leaves.times, &key_leaves, &mut find_slot))
        };
        Some(DecodedBlock { leaves: Rc::new(leaves), slots })
    }

    fn find_slot(&self, tags: Vec<String>) -> Option<usize> {
        let keys = self.table.series_keys();
        self.wanted.binary_search_by(|series| keys[*series].tags.cmp(&tags)).ok()
    }

    /// Appends in bulk the rows that no other block overlaps. The others wait.
    fn append_block(
        &mut self,
        block: usize,
        decoded: &DecodedBlock,
        waiting: &mut Vec<WaitingRow>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let times = &decoded.leaves.times;
        let bulk = self.rows_without_overlap(block, times, waiting);

        self.queue_rows(block, decoded, 0..bulk.start, waiting);
        if !bulk.is_empty() {
            // All rows that wait precede these, so they are settled.
            self.append_settled(&std::mem::take(waiting), take)?;
            if decoded.slots.is_none() && times[bulk.clone()].is_sorted_by(|a, b| a < b) {
                let rows = SampleSelection::Range(bulk.clone());
                self.append_leaves(EMITTED_SLOT, block, &decoded.leaves, rows, take)?;
            } else {
                let by_slot = decoded.split_by_slot(self.buffers.len(), bulk.clone());
                for (slot, rows) in by_slot.iter().enumerate() {
                    self.append_leaves(
                        slot,
                        block,
                        &decoded.leaves,
                        SampleSelection::Rows(rows),
                        take,
                    )?;
                }
            }
        }
        self.queue_rows(block, decoded, bulk.end..times.len(), waiting);
        Ok(())
    }

    /// The rows of a block that come after all waiting rows, and before all unread blocks.
    fn rows_without_overlap(
        &self,
        block: usize,
        times: &[i64],
        waiting: &[WaitingRow],
    ) -> Range<usize> {
        if waiting.is_empty() && self.is_clear_of_unread(block) {
            return 0..times.len();
        }
        // These scans must emit overlapping rows in one chunk.
        if self.flushes_eagerly() {
            return 0..0;
        }

        let last_waiting = waiting.iter().map(|row| row.time).max();
        let first_unread = self.blocks.get(block + 1).map(|next| next.header().min_time);
        if last_waiting.zip(first_unread).is_some_and(|(last, first)| last >= first) {
            return 0..0;
        }
        let start = last_waiting.map_or(0, |last| times.partition_point(|time| *time <= last));
        let end =
            first_unread.map_or(times.len(), |first| times.partition_point(|time| *time < first));
        start..end.max(start)
    }

    /// Adds the wanted rows in a part of a block to those that wait.
    fn queue_rows(
        &self,
        block: usize,
        decoded: &DecodedBlock,
        part: Range<usize>,
        waiting: &mut Vec<WaitingRow>,
    ) {
        let arrival = self.blocks[block].header().first_seq;
        for row in part {
            let slot = decoded.slot_of(row);
            if let Some(slot) = slot
                && self.takes_rows(slot)
            {
                let content = RowContent::Leaves(decoded.leaves.clone(), row as u32);
                waiting.push(WaitingRow {
                    slot,
                    time: decoded.leaves.times[row],
                    arrival,
                    block,
                    content,
                });
            }
        }
    }

    /// Reads a block as whole samples, and adds the wanted ones to the rows that wait.
    fn queue_samples(
        &self,
        block: usize,
        keys: &mut KeyDecoder<'_>,
        waiting: &mut Vec<WaitingRow>,
    ) -> Result<(), SourceError> {
        let chunk = &self.blocks[block];
        let mut find_slot = |tags| self.find_slot(tags);
        let diagnostics = &self.table.topic.snapshot.diagnostics;
        for sample in diagnostics.skip_damaged(chunk.samples())?.into_iter().flatten() {
            if sample.info.state != InstanceState::Alive {
                continue;
            }
            let slot = if self.table.has_only_point_key() {
                Some(EMITTED_SLOT)
            } else {
                keys.series_of_sample(&sample, chunk.topic(), &mut find_slot)
            };
            if let Some(slot) = slot
                && self.takes_rows(slot)
            {
                let arrival = chunk.header().first_seq;
                let time = sample.info.source_time;
                waiting.push(WaitingRow {
                    slot,
                    time,
                    arrival,
                    block,
                    content: RowContent::Sample(sample),
                });
            }
        }
        Ok(())
    }

    /// Removes and returns the waiting rows that no block from `next` on can overlap.
    fn take_settled(&self, next: usize, waiting: &mut Vec<WaitingRow>) -> Vec<WaitingRow> {
        let rows = std::mem::take(waiting);
        let Some(next) = self.blocks.get(next).map(Chunk::header) else { return rows };
        let (settled, unsettled) = rows.into_iter().partition(|row| {
            if self.scan.newest_first { row.time > next.max_time } else { row.time < next.min_time }
        });
        *waiting = unsettled;
        settled
    }

    /// Appends rows that no unread block overlaps. Of equal times it keeps the last.
    fn append_settled(
        &mut self,
        rows: &[WaitingRow],
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let mut order: Vec<&WaitingRow> = rows.iter().collect();
        // The sort is stable, so equal times within one block keep their order.
        order.sort_by_key(|row| (row.slot, row.time, row.arrival));
        for duplicates in order.chunk_by(|a, b| a.slot == b.slot && a.time == b.time) {
            let row = duplicates[duplicates.len() - 1];
            match &row.content {
                RowContent::Leaves(leaves, index) => {
                    let selection = SampleSelection::Rows(&[*index]);
                    self.append_leaves(row.slot, row.block, leaves, selection, take)?;
                }
                RowContent::Sample(sample) if self.takes_rows(row.slot) => {
                    let recorded = self.blocks[row.block].topic();
                    let earlier_type = self.earlier_types.of(&self.table.topic.layout, recorded);
                    self.buffers[row.slot].builder.push(sample, earlier_type);
                    self.account_for(row.slot, sample.payload.len(), take)?;
                }
                RowContent::Sample(_) => {}
            }
        }

        if self.flushes_eagerly() {
            self.flush_all(take)?;
        }
        Ok(())
    }

    /// Appends ascending rows of one series.
    fn append_leaves(
        &mut self,
        slot: usize,
        block: usize,
        leaves: &Leaves,
        mut rows: SampleSelection<'_>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let point = self.blocks[block].point().clone();
        let sample_bytes = mean_payload_bytes(&self.blocks[block]);
        while rows.len() > 0 && self.takes_rows(slot) {
            let buffer = &mut self.buffers[slot];
            let portion = rows.take(CHUNK_ROWS.saturating_sub(buffer.builder.rows()).max(1));
            buffer.builder.fill(&point, &leaves.times, &leaves.values, &portion);
            self.account_for(slot, portion.len() * sample_bytes, take)?;
        }
        Ok(())
    }

    /// Accounts for appended payload bytes, and flushes the series if its batch is full.
    fn account_for(
        &mut self,
        slot: usize,
        bytes: usize,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let buffer = &mut self.buffers[slot];
        buffer.builder_bytes += bytes;
        buffer.bytes += bytes;
        // A newest-first scan cannot split a chunk, whose rows ascend.
        let is_full =
            buffer.builder.rows() >= CHUNK_ROWS || buffer.builder_bytes >= BATCH_MEMORY.bytes();
        if is_full && !self.scan.newest_first {
            self.flush(slot, take)?;
        }
        if slot != EMITTED_SLOT {
            self.buffered_bytes += bytes;
            self.evict();
        }
        Ok(())
    }

    fn flush_all(&mut self, take: &mut TakePiece<'_>) -> Result<(), SourceError> {
        (0..self.buffers.len()).try_for_each(|slot| self.flush(slot, take))
    }

    /// Ends the current batch of a slot, and emits or buffers it.
    fn flush(&mut self, slot: usize, take: &mut TakePiece<'_>) -> Result<(), SourceError> {
        let Some(buffer) = self.buffers.get_mut(slot).filter(|buffer| buffer.builder.rows() > 0)
        else {
            return Ok(());
        };
        let batch = buffer.builder.finish()?;
        buffer.builder_bytes = 0;
        if let Some(enough) = self.scan.enough {
            buffer.rows_with_values += chunk::rows_with_values(&batch);
            buffer.is_done |= buffer.rows_with_values >= enough;
        }
        if slot == EMITTED_SLOT {
            buffer.is_done |= chunk::emit(self.wanted[slot], &batch, take).is_break();
        } else {
            buffer.batches.push(batch);
        }
        Ok(())
    }

    /// Leaves series to another pass while the buffers exceed the limit. The first series always
    /// stays.
    fn evict(&mut self) {
        while self.buffered_bytes > self.memory {
            let evicted = self.buffers.split_off(self.buffers.len().div_ceil(2));
            self.buffered_bytes -= evicted.iter().map(|buffer| buffer.bytes).sum::<usize>();
        }
    }
}
