//! The frames that were appended last, so that cursors which keep up need not read them back from
//! the file.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_memory::Charge;

use super::segments::Segment;

/// The tail keeps at most this much. A cursor that lags further reads the file.
const MAX_TAIL_BYTES: usize = 8 << 20;

/// What an append is taken to cost beside its frames, which matters for small ones.
const APPEND_OVERHEAD_BYTES: usize = 256;

/// The frames of one append, and their place on disk.
struct RecentAppend {
    segment: Arc<Segment>,
    offset: u64,
    frames: Bytes,
}

/// The bytes that an append counts against the limits.
fn weight(frames: &Bytes) -> usize {
    frames.len() + APPEND_OVERHEAD_BYTES
}

#[derive(Default)]
pub struct Tail {
    /// The oldest comes first, so they are sorted by segment and offset.
    appends: VecDeque<RecentAppend>,
    bytes: usize,
    /// Counts `bytes` against the process's memory budget.
    charge: Charge,
}

impl Tail {
    /// Keeps an append, and drops the oldest ones beyond the limit or the memory budget.
    pub fn push(&mut self, segment: Arc<Segment>, offset: u64, frames: Bytes) {
        self.bytes += weight(&frames);
        self.charge.set(self.bytes);
        self.appends.push_back(RecentAppend { segment, offset, frames });
        while (self.bytes > MAX_TAIL_BYTES || !self.charge.has_room())
            && let Some(oldest) = self.appends.pop_front()
        {
            self.bytes -= weight(&oldest.frames);
            self.charge.set(self.bytes);
        }
    }

    /// The whole frames that one append has written at this place.
    pub fn frames_at(&self, segment: &Arc<Segment>, offset: u64) -> Option<Bytes> {
        let place = |append: &RecentAppend| (append.segment.first, append.offset);
        let position = self.appends.binary_search_by_key(&(segment.first, offset), place).ok()?;
        let append = &self.appends[position];

        // A compacted segment has the first index of the one that it replaces, but other frames.
        Arc::ptr_eq(&append.segment, segment).then(|| append.frames.clone())
    }
}
