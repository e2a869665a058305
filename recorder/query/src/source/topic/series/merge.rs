//! Merges the blocks of one collection point by time, and splits their samples by series.

use std::ops::{ControlFlow, Range};
use std::rc::Rc;
use std::sync::atomic::Ordering;

use datafusion::arrow::array::RecordBatch;
use tidewire_idl::{InstanceState, Sample};
use tidewire_influxql::{Piece, Scan, SourceError, TakePiece};
use tidewire_store::{Chunk, Leaves};

use super::TopicSeries;
use super::chunk;
use super::keys::Keys;
use super::prefetch::Rows;
use super::summaries::summaries;
use crate::source::table::Together;
use crate::source::topic::batch::{BatchBuilder, Selection};
use crate::source::topic::scan::MAX_BATCH_BYTES;
use crate::source::topic::schema::Variants;

/// The rows of one emitted chunk, unless the order requires more.
const CHUNK_ROWS: usize = 1 << 16;

/// One pass over the blocks of a point. The first series is emitted as it is read, and the others are buffered. Those that exceed the
/// memory limit are left to another pass.
pub(super) struct MergePass<'a> {
    measurement: &'a TopicSeries,
    scan: &'a Scan<'a>,
    /// Numbers of the series, ascending.
    wanted: Vec<usize>,
    /// The payload bytes that the buffered series may take.
    memory: usize,
    blocks: Vec<Chunk>,
    buffers: Vec<SeriesBuffer>,
    /// The payload bytes that they take now.
    bytes: usize,
    variants: Variants,
    /// The leaves to read, with those of the keys last.
    leaves: Option<Vec<&'a str>>,
}

/// The rows of a series that are not emitted yet.
struct SeriesBuffer {
    rows: BatchBuilder,
    batches: Vec<RecordBatch>,
    /// Bytes of payload of all these rows, and of those in `rows` alone.
    bytes: usize,
    fresh: usize,
    filled: usize,
    full: bool,
}

/// A sample that another of the same time may still replace.
struct Row {
    /// Its index in [`MergePass::wanted`].
    series: usize,
    time: i64,
    /// The first sequence number of its block.
    arrival: u64,
    block: usize,
    content: Content,
}

enum Content {
    Sample(Sample),
    Leaves(Rc<Leaves>, u32),
}

impl Row {
    fn place(&self) -> (usize, i64, u64) {
        (self.series, self.time, self.arrival)
    }
}

/// The samples of a block without their payloads.
struct DecodedBlock {
    leaves: Rc<Leaves>,
    /// The index in [`MergePass::wanted`] of each sample's series. `None` if all belong to the first.
    series: Option<Vec<Option<usize>>>,
}

impl DecodedBlock {
    /// The samples of each of `count` series in a part of the block; of equal times, the last.
    fn split_by_series(&self, count: usize, part: Range<usize>) -> Vec<Vec<u32>> {
        let times = &self.leaves.times;
        let mut dealt = vec![Vec::new(); count];
        for row in part {
            let series = self.series.as_ref().map_or(Some(0), |of| of[row]);
            let Some(rows) = series.and_then(|series| dealt.get_mut(series)) else { continue };
            match rows.last_mut() {
                Some(last) if times[*last as usize] == times[row] => *last = row as u32,
                _ => rows.push(row as u32),
            }
        }
        dealt
    }
}

impl<'a> MergePass<'a> {
    pub(super) fn new(
        measurement: &'a TopicSeries,
        scan: &'a Scan<'a>,
        wanted: Vec<usize>,
        memory: usize,
    ) -> Result<Self, SourceError> {
        let point = &measurement.all()[wanted[0]].point;
        let mut blocks = measurement.blocks(Some(point), &scan.times)?;
        match scan.newest_first {
            false => blocks.sort_by_key(|block| block.header().min_time),
            true => blocks.sort_by_key(|block| std::cmp::Reverse(block.header().max_time)),
        }
        // The first column is the time.
        let fields = scan.fields.iter().map(|field| measurement.columns[*field]);
        let columns: Vec<usize> = std::iter::once(0).chain(fields).collect();
        let buffer = |_: &usize| SeriesBuffer {
            rows: BatchBuilder::of(&measurement.topic.layout, &columns),
            batches: Vec::new(),
            bytes: 0,
            fresh: 0,
            filled: 0,
            full: false,
        };
        let buffers: Vec<SeriesBuffer> = wanted.iter().map(buffer).collect();
        let variants = Variants::default();
        let leaves = buffers[0].rows.leaves(&measurement.topic.layout);
        Ok(Self { measurement, scan, wanted, memory, blocks, buffers, bytes: 0, variants, leaves })
    }

    /// Returns the rows of the buffered series that fit into memory.
    pub(super) fn run(
        mut self,
        together: Option<&Together<'_>>,
        take: &mut TakePiece<'_>,
    ) -> Result<Vec<(usize, Rows)>, SourceError> {
        let mut keys = Keys::new(self.measurement);
        if !self.measurement.has_only_point_key() {
            let both = self.leaves.take().zip(keys.leaves());
            self.leaves = both.map(|(own, keys)| [own, keys].concat());
        }
        let mut waiting: Vec<Row> = Vec::new();
        for block in 0..self.blocks.len() {
            if let Some(together) =
                together.filter(|_| waiting.is_empty() && self.is_disjoint(block))
                && let Some(known) = self.known(block, together)?
            {
                self.flush(0, take)?;
                if take(self.wanted[0], Piece::Summaries(&known)).is_continue() {
                    continue;
                }
            }
            match self.leaves(block, &mut keys) {
                Some(opened) => self.append_block(block, &opened, &mut waiting, take)?,
                None => self.open(block, &mut keys, &mut waiting)?,
            }
            let rest = self.unsettled(block + 1, &mut waiting);
            self.append_settled(&std::mem::replace(&mut waiting, rest), take)?;
            if self.buffers.iter().all(|buffer| buffer.full) {
                break;
            }
        }
        self.flush_all(take)?;
        // Samples without a key that decodes were counted when the series were found.
        let bad = self.buffers.iter().map(|buffer| buffer.rows.undecodable()).sum();
        self.measurement.topic.undecodable.fetch_add(bad, Ordering::Relaxed);
        let rows = |buffer: SeriesBuffer| Rows { batches: buffer.batches, bytes: buffer.bytes };
        Ok(self.wanted.into_iter().zip(self.buffers.into_iter().map(rows)).skip(1).collect())
    }

    /// Whether no other block has samples of a block's time.
    fn is_disjoint(&self, block: usize) -> bool {
        let header = self.blocks[block].header();
        let next = self.blocks.get(block + 1).map(Chunk::header);
        next.is_none_or(|next| match self.scan.newest_first {
            false => header.max_time < next.min_time,
            true => header.min_time > next.max_time,
        })
    }

    fn known(
        &self,
        block: usize,
        together: &Together<'_>,
    ) -> Result<Option<Vec<tidewire_influxql::Summary>>, SourceError> {
        let block = &self.blocks[block];
        let header = block.header();
        if !together(&(header.min_time..=header.max_time)) {
            return Ok(None);
        }
        let fields = self.scan.fields.iter().map(|field| self.measurement.columns[*field]);
        summaries(&self.measurement.topic, block, fields)
    }

    /// Reads a block without its payloads, if that is enough.
    fn leaves(&mut self, block: usize, keys: &mut Keys<'_>) -> Option<DecodedBlock> {
        let topic = &self.measurement.topic;
        let chunk = &self.blocks[block];
        if self.variants.of(&topic.layout, chunk.topic()).is_some() {
            return None;
        }
        // With larger payloads, their size would have to end a batch.
        let small = (MAX_BATCH_BYTES - 1) / CHUNK_ROWS;
        let mut leaves = topic.snapshot.leaves(chunk, self.leaves.as_ref()?, small)?;
        let series = (!self.measurement.has_only_point_key()).then(|| {
            let own = keys.leaves().map_or(0, |keys| leaves.values.len() - keys.len());
            let tags = leaves.values.split_off(own);
            let mut place = |tags| self.place(tags);
            keys.numbers(chunk.point(), &leaves.times, &tags, &mut place)
        });
        Some(DecodedBlock { leaves: Rc::new(leaves), series })
    }

    fn place(&self, tags: Vec<String>) -> Option<usize> {
        let all = self.measurement.all();
        self.wanted.binary_search_by(|series| all[*series].tags.cmp(&tags)).ok()
    }

    /// Appends in bulk the rows that no other block overlaps. The others wait.
    fn append_block(
        &mut self,
        block: usize,
        opened: &DecodedBlock,
        waiting: &mut Vec<Row>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let times = &opened.leaves.times;
        let next = self.blocks.get(block + 1).map(|next| next.header().min_time);
        let last = waiting.iter().map(|row| row.time).max();
        let alone = match (last, next) {
            (None, _) if self.is_disjoint(block) => 0..times.len(),
            // These scans must emit overlapping rows in one chunk.
            _ if self.scan.newest_first || self.scan.enough.is_some() => 0..0,
            (Some(last), Some(next)) if last >= next => 0..0,
            (last, next) => {
                let start = last.map_or(0, |last| times.partition_point(|time| *time <= last));
                let end = next.map_or(times.len(), |next| times.partition_point(|t| *t < next));
                start..end.max(start)
            }
        };
        self.wait(block, opened, 0..alone.start, waiting);
        if !alone.is_empty() {
            self.append_settled(&std::mem::take(waiting), take)?;
            let strictly = || times[alone.clone()].is_sorted_by(|a, b| a < b);
            if opened.series.is_none() && strictly() {
                self.fill(0, block, &opened.leaves, Selection::Range(alone.clone()), take)?;
            } else {
                let dealt = opened.split_by_series(self.buffers.len(), alone.clone());
                for (series, rows) in dealt.iter().enumerate() {
                    self.fill(series, block, &opened.leaves, Selection::Rows(rows), take)?;
                }
            }
        }
        self.wait(block, opened, alone.end..times.len(), waiting);
        Ok(())
    }

    fn wait(
        &self,
        block: usize,
        opened: &DecodedBlock,
        part: Range<usize>,
        waiting: &mut Vec<Row>,
    ) {
        let arrival = self.blocks[block].header().first_seq;
        for row in part {
            let series = opened.series.as_ref().map_or(Some(0), |of| of[row]);
            if let Some(series) = series.filter(|at| self.buffers.get(*at).is_some_and(|h| !h.full))
            {
                let content = Content::Leaves(opened.leaves.clone(), row as u32);
                waiting.push(Row {
                    series,
                    time: opened.leaves.times[row],
                    arrival,
                    block,
                    content,
                });
            }
        }
    }

    fn open(
        &self,
        block: usize,
        keys: &mut Keys<'_>,
        waiting: &mut Vec<Row>,
    ) -> Result<(), SourceError> {
        let chunk = &self.blocks[block];
        let mut place = |tags| self.place(tags);
        let diagnostics = &self.measurement.topic.snapshot.diagnostics;
        for sample in diagnostics.skip_damaged(chunk.samples())?.into_iter().flatten() {
            if sample.info.state != InstanceState::Alive {
                continue;
            }
            let series = match self.measurement.has_only_point_key() {
                true => Some(0),
                false => keys.number(&sample, chunk.topic(), &mut place),
            };
            if let Some(series) = series.filter(|at| self.buffers.get(*at).is_some_and(|h| !h.full))
            {
                let (arrival, time) = (chunk.header().first_seq, sample.info.source_time);
                waiting.push(Row {
                    series,
                    time,
                    arrival,
                    block,
                    content: Content::Sample(sample),
                });
            }
        }
        Ok(())
    }

    /// Splits off the rows that blocks from `next` on may still overlap.
    fn unsettled(&self, next: usize, waiting: &mut Vec<Row>) -> Vec<Row> {
        let Some(next) = self.blocks.get(next).map(Chunk::header) else { return Vec::new() };
        let (done, rest) =
            std::mem::take(waiting).into_iter().partition(|row| match self.scan.newest_first {
                false => row.time < next.min_time,
                true => row.time > next.max_time,
            });
        *waiting = done;
        rest
    }

    /// Appends rows that no unread block overlaps; of equal times, the last.
    fn append_settled(
        &mut self,
        rows: &[Row],
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let mut order: Vec<&Row> = rows.iter().collect();
        order.sort_by_key(|row| row.place());
        for (at, row) in order.iter().enumerate() {
            let time = |row: &Row| (row.series, row.time);
            if order.get(at + 1).is_some_and(|next| time(next) == time(row)) {
                continue;
            }
            match &row.content {
                Content::Leaves(leaves, at) => {
                    self.fill(row.series, row.block, leaves, Selection::Rows(&[*at]), take)?;
                }
                Content::Sample(sample) => {
                    let Some(buffer) =
                        self.buffers.get_mut(row.series).filter(|buffer| !buffer.full)
                    else {
                        continue;
                    };
                    let recorded = self.blocks[row.block].topic();
                    buffer
                        .rows
                        .push(sample, self.variants.of(&self.measurement.topic.layout, recorded));
                    self.count(row.series, sample.payload.len(), take)?;
                }
            }
        }
        // A chunk's rows ascend, also where the latest chunk comes first.
        if self.scan.newest_first || self.scan.enough.is_some() {
            self.flush_all(take)?;
        }
        Ok(())
    }

    /// Appends ascending rows of one series.
    fn fill(
        &mut self,
        series: usize,
        block: usize,
        leaves: &Leaves,
        mut rows: Selection<'_>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let (header, point) = (self.blocks[block].header(), self.blocks[block].point().clone());
        let size = header.payload_bytes as usize / header.count.max(1) as usize;
        while rows.len() > 0 {
            let Some(buffer) = self.buffers.get_mut(series).filter(|buffer| !buffer.full) else {
                break;
            };
            let some = rows.take(CHUNK_ROWS.saturating_sub(buffer.rows.rows()).max(1));
            buffer.rows.fill(&point, &leaves.times, &leaves.values, &some);
            self.count(series, some.len() * size, take)?;
        }
        Ok(())
    }

    /// Accounts for appended payload bytes, and flushes the series if its batch is full.
    fn count(
        &mut self,
        series: usize,
        bytes: usize,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let buffer = &mut self.buffers[series];
        buffer.fresh += bytes;
        buffer.bytes += bytes;
        // A newest-first scan cannot split a chunk, whose rows ascend.
        let is_full = buffer.rows.rows() >= CHUNK_ROWS || buffer.fresh >= MAX_BATCH_BYTES;
        if is_full && !self.scan.newest_first {
            self.flush(series, take)?;
        }
        if series > 0 {
            self.bytes += bytes;
            self.evict();
        }
        Ok(())
    }

    fn flush_all(&mut self, take: &mut TakePiece<'_>) -> Result<(), SourceError> {
        (0..self.buffers.len()).try_for_each(|at| self.flush(at, take))
    }

    fn flush(&mut self, at: usize, take: &mut TakePiece<'_>) -> Result<(), SourceError> {
        let Some(buffer) = self.buffers.get_mut(at).filter(|buffer| buffer.rows.rows() > 0) else {
            return Ok(());
        };
        let batch = buffer.rows.finish()?;
        buffer.fresh = 0;
        if let Some(enough) = self.scan.enough {
            buffer.filled += chunk::filled(&batch);
            buffer.full |= buffer.filled >= enough;
        }
        if at == 0 {
            buffer.full |= chunk::emit(self.wanted[0], &batch, take) == ControlFlow::Break(());
        } else {
            buffer.batches.push(batch);
        }
        Ok(())
    }

    /// Leaves series to another pass while the buffers exceed the limit. The first series always stays.
    fn evict(&mut self) {
        while self.bytes > self.memory {
            let later = self.buffers.split_off(self.buffers.len().div_ceil(2));
            self.bytes -= later.iter().map(|buffer| buffer.bytes).sum::<usize>();
        }
    }
}
