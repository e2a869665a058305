//! The frames that were appended last, so that cursors which keep up need not read them back from the file.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_memory::Charge;

use super::segments::Segment;

/// A cursor that lags further reads the file.
const MAX_TAIL_BYTES: usize = 8 << 20;

/// One append.
struct Written {
    segment: Arc<Segment>,
    offset: u64,
    frames: Bytes,
}

/// Small appends take more than their frames.
fn weight(frames: &Bytes) -> usize {
    frames.len() + 256
}

#[derive(Default)]
pub struct Tail {
    /// The oldest first.
    appends: VecDeque<Written>,
    bytes: usize,
    charge: Charge,
}

impl Tail {
    pub fn push(&mut self, segment: Arc<Segment>, offset: u64, frames: Bytes) {
        self.bytes += weight(&frames);
        self.charge.set(self.bytes);
        self.appends.push_back(Written { segment, offset, frames });
        while (self.bytes > MAX_TAIL_BYTES || !self.charge.has_room())
            && let Some(oldest) = self.appends.pop_front()
        {
            self.bytes -= weight(&oldest.frames);
            self.charge.set(self.bytes);
        }
    }

    /// The whole frames that one append has written at this place.
    pub fn frames_at(&self, segment: &Arc<Segment>, offset: u64) -> Option<Bytes> {
        let place = |written: &Written| (written.segment.first, written.offset);
        let at = self.appends.binary_search_by_key(&(segment.first, offset), place).ok()?;
        let written = &self.appends[at];
        Arc::ptr_eq(&written.segment, segment).then(|| written.frames.clone())
    }
}
