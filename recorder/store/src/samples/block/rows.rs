//! The open block of a series: samples as they arrive, one array per field.

use bytes::Bytes;
use tidewire_idl::{Guid, KeyHash};

use super::by_instance::BlockLimit;
use crate::journal::record::SampleHead;

/// A block never has more rows than this, however small its payloads are.
pub const MAX_BLOCK_SAMPLES: usize = 1 << 16;

/// Samples of one series and one period that are not encoded yet.
#[derive(Clone, Debug, Default)]
pub struct OpenBlock {
    pub series: u32,
    /// Samples of different periods share no block.
    pub period: (i64, i64),
    /// Journal seq of the first and the last sample.
    pub first_seq: u64,
    pub last_seq: u64,
    pub source: Vec<i64>,
    pub reception: Vec<i64>,
    pub sequence: Vec<u64>,
    pub writer: Vec<Guid>,
    pub key: Vec<KeyHash>,
    pub state: Vec<u8>,
    /// End of each payload in `payload`.
    pub ends: Vec<u32>,
    pub payload: Vec<u8>,
    /// Set once it grows beyond the ordinary size, to be ordered by instance.
    pub grown_limit: Option<BlockLimit>,
    /// Stands in for `payload` in a block of one large sample, which the journal's queue holds too.
    shared: Option<Bytes>,
    sorted: bool,
}

impl OpenBlock {
    pub fn new(series: u32, period: (i64, i64)) -> Self {
        Self { series, period, sorted: true, ..Self::default() }
    }

    /// A block of one sample. It takes no others.
    pub fn shared(head: &SampleHead, payload: Bytes) -> Self {
        let mut rows = Self::new(head.series, (0, 0));
        rows.push(head, &[]);
        rows.ends[0] = payload.len() as u32;
        rows.shared = Some(payload);
        rows
    }

    pub fn is_shared(&self) -> bool {
        self.shared.is_some()
    }

    /// Empties it for another series. The buffers keep their capacity.
    pub fn reset(&mut self, series: u32, period: (i64, i64)) {
        self.series = series;
        self.period = period;
        self.sorted = true;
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
            (self.first_seq, self.last_seq) = (head.seq, head.seq);
        }
        self.last_seq = self.last_seq.max(head.seq);
        self.sorted &= self.source.last().is_none_or(|&last| last <= head.source_time);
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

    /// Whether it has to be sealed. Once it `has_ordinary_size`, `grow` may give it a higher limit.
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

    pub fn payload(&self, i: usize) -> &[u8] {
        let start = if i == 0 { 0 } else { self.ends[i - 1] as usize };
        &self.payloads()[start..self.ends[i] as usize]
    }

    /// The same rows by (source time, arrival); `None` where they already are.
    pub fn sorted(&self) -> Option<Self> {
        if self.sorted {
            return None;
        }
        let mut order: Vec<u32> = (0..self.len() as u32).collect();
        order.sort_by_key(|&i| self.source[i as usize]);
        let pick = |from: &[i64]| order.iter().map(|&i| from[i as usize]).collect();
        let mut ends = Vec::with_capacity(self.len());
        let mut payload = Vec::with_capacity(self.payload.len());
        for &i in &order {
            payload.extend_from_slice(self.payload(i as usize));
            ends.push(payload.len() as u32);
        }
        Some(Self {
            source: pick(&self.source),
            reception: pick(&self.reception),
            sequence: order.iter().map(|&i| self.sequence[i as usize]).collect(),
            writer: order.iter().map(|&i| self.writer[i as usize]).collect(),
            key: order.iter().map(|&i| self.key[i as usize]).collect(),
            state: order.iter().map(|&i| self.state[i as usize]).collect(),
            ends,
            payload,
            shared: None,
            sorted: true,
            ..*self
        })
    }
}
