//! Samples that are in the journal but not yet in a file: the memtable of topics.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::block::rows::{MAX_BLOCK_SAMPLES, OpenBlock};
use crate::base::WorkerStatus;
use crate::index::Volumes;
use crate::journal::record::SampleHead;

/// No block spans a multiple of this, so that a clock glitch cannot make one span decades.
pub const BLOCK_PERIOD_NS: i64 = 32 * 86_400_000_000_000;

/// Empty buffers that are kept for new blocks.
const MAX_SPARE_BLOCKS: usize = 256;

/// Bytes that a buffered sample takes besides its payload.
const SAMPLE_OVERHEAD: usize = 61;

/// The samples' part of the engine state.
#[derive(Debug, Default)]
pub struct SampleBuffers {
    /// The seal thread.
    pub worker: WorkerStatus,
    /// Open blocks by series, one for each period: nearly always one.
    open: Vec<Vec<OpenBlock>>,
    /// Full blocks that wait for the seal thread.
    full: VecDeque<OpenBlock>,
    /// Buffers of sealed blocks, for reuse.
    spare: Vec<OpenBlock>,
    /// Bytes in open, full and encoded blocks.
    bytes: usize,
    /// Arrival of the first sample since the seal thread last took all blocks.
    since: Option<Instant>,
    /// The smallest seq that the seal thread holds.
    sealing_from: Option<u64>,
}

impl SampleBuffers {
    /// Adds a journalled sample to its open block. Returns whether that block is full now.
    pub fn push(
        &mut self,
        volumes: &Volumes,
        block_bytes: usize,
        head: &SampleHead,
        payload: &[u8],
    ) -> bool {
        // No block spans two volumes.
        let volume = volumes.of(head.seq, head.source_time).map_or(0, |it| it.id as i64);
        let period = (head.source_time.div_euclid(BLOCK_PERIOD_NS), volume);
        self.since.get_or_insert_with(Instant::now);
        if self.open.len() <= head.series as usize {
            self.open.resize_with(head.series as usize + 1, Vec::new);
        }
        let open = &mut self.open[head.series as usize];
        let at = open.iter().position(|rows| rows.period == period).unwrap_or_else(|| {
            open.push(match self.spare.pop() {
                Some(mut rows) => {
                    rows.reset(head.series, period);
                    rows
                }
                None => OpenBlock::new(head.series, period),
            });
            open.len() - 1
        });
        let rows = &mut open[at];
        rows.push(head, payload);
        self.bytes += payload.len() + SAMPLE_OVERHEAD;
        let is_full = rows.payload.len() >= block_bytes || rows.len() >= MAX_BLOCK_SAMPLES;
        if is_full {
            self.full.push_back(open.swap_remove(at));
        }
        is_full
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The number of samples that the seal thread has not taken yet.
    pub fn count(&self) -> u64 {
        self.open.iter().flatten().chain(&self.full).map(|rows| rows.len() as u64).sum()
    }

    pub fn has_full_blocks(&self) -> bool {
        !self.full.is_empty()
    }

    pub fn is_older_than(&self, age: Duration) -> bool {
        self.since.is_some_and(|since| since.elapsed() >= age)
    }

    /// Treats all open blocks as full.
    pub fn close_blocks(&mut self) {
        self.full.extend(self.open.iter_mut().flat_map(|open| open.drain(..)));
    }

    /// Hands the full blocks to the seal thread, and with `all` the open ones too.
    pub fn take(&mut self, all: bool) -> Vec<OpenBlock> {
        if all {
            self.close_blocks();
            self.since = None;
        }
        // The journal must keep these samples until they are in a file.
        self.sealing_from =
            self.full.iter().map(|rows| rows.first_seq).chain(self.sealing_from).min();
        self.full.drain(..).collect()
    }

    /// Accounts for a block that now takes `bytes` in encoded form, and recycles its buffers.
    pub fn encoded(&mut self, rows: OpenBlock, bytes: usize) {
        self.bytes = self.bytes.saturating_sub(rows_cost(&rows)) + bytes;
        if self.spare.len() < MAX_SPARE_BLOCKS && rows.payload.capacity() < 1 << 20 {
            self.spare.push(rows);
        }
    }

    /// Accounts for encoded blocks that are in a file now.
    pub fn written(&mut self, bytes: usize) {
        self.worker.succeed();
        self.bytes = self.bytes.saturating_sub(bytes);
    }

    pub fn set_sealing_from(&mut self, seq: Option<u64>) {
        self.sealing_from = seq;
    }

    /// The smallest seq of a sample that is not in a file.
    pub fn first_seq(&self) -> Option<u64> {
        let blocks = self.open.iter().flatten().chain(&self.full);
        blocks.map(|rows| rows.first_seq).chain(self.sealing_from).min()
    }
}

/// Bytes that a buffered block takes.
pub fn rows_cost(rows: &OpenBlock) -> usize {
    rows.payload.len() + SAMPLE_OVERHEAD * rows.len()
}
