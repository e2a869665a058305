//! The open block of a series: samples as they arrive, one array per field.
//!
//! A *series* is the samples of one topic from one collection point. Once the block is full it is
//! *sealed*, which means encoded for a file.

use bytes::Bytes;
use tidewire_idl::{Guid, KeyHash};

use super::by_instance::BlockLimit;
use super::layout::{ALIVE, text_range};
use crate::journal::record::SampleHead;

/// A block never has more rows than this, however small its payloads are.
pub const MAX_BLOCK_SAMPLES: usize = 1 << 16;

/// The [`OpenBlock::period`] of a block that is never looked up by it.
pub const NO_PERIOD: (i64, i64) = (0, 0);

/// Samples of one series and one period that are not encoded yet.
#[derive(Clone, Debug, Default)]
pub struct OpenBlock {
    pub series: u32,
    /// The key by which a writer finds the block for a sample: the number of its interval of time,
    /// and its volume. Samples that differ in either share no block.
    pub period: (i64, i64),
    /// The journal's sequence numbers of the first and the last sample.
    pub first_seq: u64,
    pub last_seq: u64,
    /// The source times, in ns since the Unix epoch.
    pub source: Vec<i64>,
    pub reception: Vec<i64>,
    /// The writers' own sequence numbers.
    pub sequence: Vec<u64>,
    pub writer: Vec<Guid>,
    pub key: Vec<KeyHash>,
    /// Each byte is an [`InstanceState`](tidewire_idl::InstanceState).
    pub state: Vec<u8>,
    /// End of each payload in `payload`.
    pub ends: Vec<u32>,
    pub payload: Vec<u8>,
    /// This is set once the block grows beyond the ordinary size, to be ordered by instance.
    pub grown_limit: Option<BlockLimit>,
    /// This stands in for `payload` in a block of one large sample, which the journal's queue holds
    /// too.
    shared: Option<Bytes>,
    /// Whether the source times ascend.
    is_sorted: bool,
}

impl OpenBlock {
    pub fn new(series: u32, period: (i64, i64)) -> Self {
        Self { series, period, is_sorted: true, ..Self::default() }
    }

    /// A block of one sample whose payload is not copied. It must get no other samples, and cannot
    /// be reset.
    pub fn shared(head: &SampleHead, payload: Bytes) -> Self {
        let mut rows = Self::new(head.series, NO_PERIOD);
        rows.push(head, &[]);
        rows.ends[0] = payload.len() as u32;
        rows.shared = Some(payload);
        rows
    }

    pub fn is_shared(&self) -> bool {
        self.shared.is_some()
    }

    /// Empties the block for reuse. The buffers keep their capacity.
    pub fn reset(&mut self, series: u32, period: (i64, i64)) {
        self.series = series;
        self.period = period;
        self.is_sorted = true;
        self.grown_limit = None;
        self.source.clear();
        self.reception.clear();
        self.sequence.clear();
        self.writer.clear();
        self.key.clear();
        self.state.clear();
        self.ends.clear();
        self.payload.clear();
    }

    /// Appends a sample. The caller seals before `payload` reaches 4 GiB.
    pub fn push(&mut self, head: &SampleHead, payload: &[u8]) {
        if self.source.is_empty() {
            self.first_seq = head.seq;
            self.last_seq = head.seq;
        }
        self.last_seq = self.last_seq.max(head.seq);
        self.is_sorted &= self.source.last().is_none_or(|&last| last <= head.source_time);

        self.source.push(head.source_time);
        self.reception.push(head.reception_time);
        self.sequence.push(head.sequence);
        self.writer.push(head.writer);
        self.key.push(head.key);
        self.state.push(head.state as u8);
        self.payload.extend_from_slice(payload);
        self.ends.push(self.payload.len() as u32);
    }

    pub fn len(&self) -> usize {
        self.source.len()
    }

    /// Whether a row is a data sample, and not a dispose or an unregister.
    pub fn is_alive(&self, row: usize) -> bool {
        self.state[row] == ALIVE
    }

    /// Whether the block has to be sealed. When it first `has_ordinary_size`, `grow` may give it a
    /// higher limit, which it then keeps.
    pub fn is_full(
        &mut self,
        has_ordinary_size: impl FnOnce(&Self) -> bool,
        grow: impl FnOnce(&Self) -> Option<BlockLimit>,
    ) -> bool {
        if self.grown_limit.is_none() {
            if !has_ordinary_size(self) {
                return false;
            }
            self.grown_limit = grow(self);
        }
        self.grown_limit.is_none_or(|limit| limit.is_reached(self))
    }

    /// All payloads, one after the other.
    pub fn payloads(&self) -> &[u8] {
        self.shared.as_deref().unwrap_or(&self.payload)
    }

    pub fn payload(&self, row: usize) -> &[u8] {
        &self.payloads()[text_range(&self.ends, row)]
    }

    /// A copy with the rows by source time and arrival, or `None` if they are in that order
    /// already.
    pub fn sorted(&self) -> Option<Self> {
        if self.is_sorted {
            return None;
        }

        // The sort is stable, so rows of equal time stay in the order of their arrival.
        let mut order: Vec<u32> = (0..self.len() as u32).collect();
        order.sort_by_key(|&row| self.source[row as usize]);

        let mut ends = Vec::with_capacity(self.len());
        let mut payload = Vec::with_capacity(self.payload.len());
        for &row in &order {
            payload.extend_from_slice(self.payload(row as usize));
            ends.push(payload.len() as u32);
        }
        Some(Self {
            source: reorder(&self.source, &order),
            reception: reorder(&self.reception, &order),
            sequence: reorder(&self.sequence, &order),
            writer: reorder(&self.writer, &order),
            key: reorder(&self.key, &order),
            state: reorder(&self.state, &order),
            ends,
            payload,
            shared: None,
            is_sorted: true,
            ..*self
        })
    }
}

fn reorder<T: Copy>(values: &[T], order: &[u32]) -> Vec<T> {
    order.iter().map(|&row| values[row as usize]).collect()
}
