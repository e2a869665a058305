//! Samples that are not yet in a file: the memtable of topics.
//!
//! A sample enters an open block. A full block waits in a queue for an encoder thread, and then for
//! its flush. A *cut* ends a flush at the current sequence number of the journal (*seq*), and all
//! later samples belong to the next one. Once all blocks of the oldest cut are encoded, the seal
//! thread writes them to files. All of these threads use the buffers under the engine's lock.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tidewire_memory::Share;

use super::block::by_instance::BlockLimit;
use super::block::encode::Sealed;
use super::block::rows::{MAX_BLOCK_SAMPLES, OpenBlock};
use crate::base::{DAY, WorkerStatus};
use crate::index::Volumes;
use crate::journal::record::SampleHead;

/// No block spans a multiple of this, so that a clock glitch cannot make one span decades.
pub const BLOCK_PERIOD_NS: i64 = 32 * DAY;

/// The capacity of the empty buffers that are kept for new blocks.
const SPARE_MEMORY: Share = Share::one_in(32).at_most(32 << 20);

/// A buffered sample takes this many bytes besides its payload, in the other arrays of its block.
const SAMPLE_OVERHEAD: usize = 61;

/// A block that fills within this time is a burst, and grows on. Encoding has a fixed cost for each
/// block, which is too high for a few samples at a high rate.
const BURST_NS: i64 = 20_000_000;
/// The block of a burst grows to at most this many times its size.
const MAX_BURST_GROWTH: usize = 8;
/// It grows to one multiple of its size for each of these bytes in an average sample.
const SAMPLE_BYTES_PER_GROWTH: usize = 128;

/// The first sample of a flush.
#[derive(Clone, Copy, Debug)]
struct FirstSample {
    seq: u64,
    arrival: Instant,
}

/// The samples between two cuts.
#[derive(Debug, Default)]
struct Flush {
    first: Option<FirstSample>,
    samples: u64,
    /// The size of the samples as they arrived, which is about what they take in the journal.
    input_bytes: usize,
    /// What the samples take in memory now.
    bytes: usize,
    /// The number of blocks that are full, but not encoded yet.
    unencoded: usize,
    /// The encoded blocks, each with its series.
    encoded: Vec<(u32, Sealed)>,
}

/// A flush that takes no more samples.
#[derive(Debug)]
struct Cut {
    flush: Flush,
    /// With the earlier cuts, it has every sample up to this seq.
    through: u64,
    /// The last request to the seal thread that the flush completes.
    request: u64,
}

/// The blocks of a cut, each with its series.
#[derive(Debug)]
pub struct EncodedCut {
    pub blocks: Vec<(u32, Sealed)>,
    /// Once these blocks are written, files have every sample up to this seq.
    pub through: u64,
}

/// The samples' part of the engine state.
#[derive(Debug, Default)]
pub struct SampleBuffers {
    /// The status of the seal thread.
    pub worker: WorkerStatus,
    /// The open blocks by series id. A series has one for each period, so nearly always one.
    open: Vec<Vec<OpenBlock>>,
    /// Full blocks that wait for an encoder, and their size.
    queue: VecDeque<OpenBlock>,
    queued_bytes: usize,
    /// Buffers of encoded blocks for reuse, and their capacity.
    spare: Vec<OpenBlock>,
    spare_bytes: usize,
    /// The flushes that have ended and are not in files yet, the oldest first.
    cuts: VecDeque<Cut>,
    /// The flush that takes new samples.
    current: Flush,
    /// Bytes in the cuts and in the current flush.
    bytes: usize,
}

impl SampleBuffers {
    /// Copies a sample into the open block of its series. `grow` may raise the limit of a block
    /// that has the ordinary size.
    pub fn push(
        &mut self,
        volumes: &Volumes,
        block_bytes: usize,
        head: &SampleHead,
        payload: &[u8],
        grow: impl FnOnce(&OpenBlock) -> Option<BlockLimit>,
    ) {
        self.count_sample(head, payload.len());

        // No block spans two volumes.
        let volume = volumes.of(head.seq, head.source_time).map_or(0, |volume| volume.id as i64);
        let period = (head.source_time.div_euclid(BLOCK_PERIOD_NS), volume);
        let position = self.find_or_open_block(head.series, period);

        let open = &mut self.open[head.series as usize];
        open[position].push(head, payload);
        if open[position].is_full(|rows| has_ordinary_size(rows, block_bytes), grow) {
            let rows = open.swap_remove(position);
            self.enqueue(rows);
        }
    }

    /// Returns the position of a period's block among the open blocks of a series.
    #[inline]
    fn find_or_open_block(&mut self, series: u32, period: (i64, i64)) -> usize {
        if self.open.len() <= series as usize {
            self.open.resize_with(series as usize + 1, Vec::new);
        }
        let open = &mut self.open[series as usize];
        if let Some(position) = open.iter().position(|rows| rows.period == period) {
            return position;
        }

        let mut rows = self.spare.pop().unwrap_or_default();
        self.spare_bytes -= capacity(&rows);
        rows.reset(series, period);
        open.push(rows);
        open.len() - 1
    }

    /// Adds a sample as a block of its own, without a copy.
    pub fn push_shared(&mut self, head: &SampleHead, payload: Bytes) {
        self.count_sample(head, payload.len());
        // Samples of equal time are read in the order of their blocks, so no block may have samples
        // from before and after this one.
        if let Some(open) = self.open.get_mut(head.series as usize) {
            for rows in std::mem::take(open) {
                self.enqueue(rows);
            }
        }
        self.enqueue(OpenBlock::shared(head, payload));
    }

    fn count_sample(&mut self, head: &SampleHead, payload_bytes: usize) {
        let cost = payload_bytes + SAMPLE_OVERHEAD;
        if self.current.first.is_none() {
            self.current.first = Some(FirstSample { seq: head.seq, arrival: Instant::now() });
        }
        self.current.samples += 1;
        self.current.input_bytes += cost;
        self.current.bytes += cost;
        self.bytes += cost;
    }

    fn enqueue(&mut self, rows: OpenBlock) {
        self.current.unencoded += 1;
        self.queued_bytes += rows_cost(&rows);
        self.queue.push_back(rows);
    }

    /// Bytes in open, full and encoded blocks.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Bytes in the full blocks that no encoder has taken yet.
    pub fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    /// The number of samples since the last cut.
    pub fn count(&self) -> u64 {
        self.current.samples
    }

    /// Whether the samples since the last cut are enough for a file, or have waited long enough.
    /// Samples that compress well take little memory, but they must not fill the journal either.
    pub fn is_cut_due(&self, max_bytes: usize, max_age: Duration) -> bool {
        let Some(FirstSample { arrival, .. }) = self.current.first else { return false };
        self.current.bytes >= max_bytes / 4
            || self.current.input_bytes >= max_bytes
            || arrival.elapsed() >= max_age
    }

    /// Treats all open blocks as full.
    pub fn close_blocks(&mut self) {
        for series in 0..self.open.len() {
            while let Some(rows) = self.open[series].pop() {
                self.enqueue(rows);
            }
        }
    }

    /// Ends the current flush. `last_seq` is the last that was assigned.
    pub fn cut(&mut self, last_seq: u64) {
        self.close_blocks();
        let flush = std::mem::take(&mut self.current);
        self.cuts.push_back(Cut { flush, through: last_seq, request: self.worker.requested() });
    }

    pub fn has_cuts(&self) -> bool {
        !self.cuts.is_empty()
    }

    /// Hands the oldest full blocks to an encoder: one, and more while they have less than `enough`
    /// bytes.
    pub fn take_full(&mut self, enough: usize) -> Vec<OpenBlock> {
        let mut taken = Vec::new();
        let mut bytes = 0;
        while bytes < enough
            && let Some(rows) = self.queue.pop_front()
        {
            bytes += rows_cost(&rows);
            taken.push(rows);
        }
        self.queued_bytes -= bytes;
        taken
    }

    /// Replaces a block that was taken by its encoded form, and recycles its buffers.
    pub fn encoded(&mut self, rows: OpenBlock, sealed: Sealed) {
        // The block's flush may have been cut while the encoder worked.
        let cut = self.cuts.iter_mut().find(|cut| rows.first_seq <= cut.through);
        let flush = cut.map_or(&mut self.current, |cut| &mut cut.flush);
        flush.bytes = flush.bytes - rows_cost(&rows) + sealed.data.len();
        self.bytes = self.bytes - rows_cost(&rows) + sealed.data.len();
        flush.unencoded -= 1;
        flush.encoded.push((rows.series, sealed));

        if !rows.is_shared() && self.spare_bytes + capacity(&rows) <= SPARE_MEMORY.bytes() {
            self.spare_bytes += capacity(&rows);
            self.spare.push(rows);
        }
    }

    /// Frees the buffers that are kept for new blocks.
    pub fn release_spare(&mut self) {
        self.spare = Vec::new();
        self.spare_bytes = 0;
    }

    /// Whether all blocks of the oldest cut are encoded.
    pub fn has_encoded_cut(&self) -> bool {
        self.cuts.front().is_some_and(|cut| cut.flush.unencoded == 0)
    }

    /// Hands the oldest cut to the seal thread, if it is encoded. Its samples count as buffered
    /// until [`Self::written`].
    pub fn take_encoded_cut(&mut self) -> Option<EncodedCut> {
        let cut = self.cuts.front_mut().filter(|cut| cut.flush.unencoded == 0)?;
        Some(EncodedCut { blocks: std::mem::take(&mut cut.flush.encoded), through: cut.through })
    }

    /// Forgets the oldest cut, which is in files now.
    pub fn written(&mut self) {
        let Some(cut) = self.cuts.pop_front() else { return };
        self.bytes -= cut.flush.bytes;
        self.worker.succeed();
        self.worker.complete(cut.request);
    }

    /// The smallest seq of a sample that is not in a file.
    pub fn first_seq(&self) -> Option<u64> {
        let mut flushes = self.cuts.iter().map(|cut| &cut.flush).chain([&self.current]);
        flushes.find_map(|flush| flush.first).map(|first| first.seq)
    }
}

/// Whether a block is full, unless it is to grow for being ordered by instance.
fn has_ordinary_size(rows: &OpenBlock, block_bytes: usize) -> bool {
    let bytes = rows.payload.len();
    if rows.len() >= MAX_BLOCK_SAMPLES {
        return true;
    }
    if bytes < block_bytes {
        return false;
    }

    let filled_in = rows.reception[rows.len() - 1].saturating_sub(rows.reception[0]);
    let is_burst = rows.len() > 1 && filled_in < BURST_NS;
    let growth = (bytes / rows.len() / SAMPLE_BYTES_PER_GROWTH).min(MAX_BURST_GROWTH);
    !is_burst || bytes >= block_bytes * growth
}

/// The memory that a block's buffers take even when it is empty.
fn capacity(rows: &OpenBlock) -> usize {
    rows.payload.capacity() + SAMPLE_OVERHEAD * rows.source.capacity()
}

/// Bytes that a buffered block takes.
pub fn rows_cost(rows: &OpenBlock) -> usize {
    rows.payloads().len() + SAMPLE_OVERHEAD * rows.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::block::encode::encode;

    fn head(seq: u64, reception_time: i64) -> SampleHead {
        SampleHead {
            seq,
            series: 0,
            source_time: 0,
            reception_time,
            sequence: seq,
            writer: Default::default(),
            key: Default::default(),
            state: Default::default(),
        }
    }

    fn encode_into(buffers: &mut SampleBuffers, rows: OpenBlock) {
        let sealed = encode(&rows, None);
        buffers.encoded(rows, sealed);
    }

    #[test]
    fn a_cut_has_exactly_its_samples_in_whatever_order_the_encoders_finish() {
        let mut buffers = SampleBuffers::default();
        buffers.push(&Volumes::default(), 100, &head(1, 0), b"open", |_| None);
        buffers.push_shared(&head(2, 0), vec![2; 500].into());
        buffers.cut(2);
        buffers.push_shared(&head(3, 0), vec![3; 500].into());
        let [first, second, third] = buffers.take_full(usize::MAX).try_into().unwrap();
        encode_into(&mut buffers, third);
        encode_into(&mut buffers, second);
        assert!(buffers.take_encoded_cut().is_none());
        encode_into(&mut buffers, first);
        let cut = buffers.take_encoded_cut().unwrap();
        assert!(cut.blocks.iter().map(|(_, block)| block.header.first_seq).eq([2, 1]));
        assert_eq!(buffers.first_seq(), Some(1), "the journal keeps them until they are written");
        buffers.written();
        assert_eq!(buffers.first_seq(), Some(3));
        buffers.cut(3);
        buffers.written();
        assert_eq!((buffers.first_seq(), buffers.bytes()), (None, 0));
    }

    #[test]
    fn only_a_burst_of_long_samples_gets_larger_blocks() {
        let cases = [(1024, 1_000, 512), (1024, 1_000_000, 64), (64, 1_000, 1024)];
        for (size, interval_ns, expected) in cases {
            let mut buffers = SampleBuffers::default();
            for seq in 1..2000 {
                let head = head(seq, seq as i64 * interval_ns);
                buffers.push(&Volumes::default(), 64 << 10, &head, &vec![0; size], |_| None);
            }
            assert_eq!(buffers.take_full(1)[0].len(), expected, "{size} B each {interval_ns} ns");
        }
    }
}
