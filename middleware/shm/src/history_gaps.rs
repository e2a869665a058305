//! Counts the samples that a reader loses, across a writer's history and its live samples.
//!
//! A writer resends its *history* for a reader that joins late, and all readers of the channel
//! receive it. So history can arrive between newer, *live* samples, and its sequence numbers are
//! tracked apart. The reader tracks the live numbers itself, and passes them in as `live`.

use tidewire_idl::Guid;
use tidewire_qos::Durability;
use tidewire_transport::{Arrival, EndpointSpec, SampleMeta, SequenceGaps};

/// The history that a late joiner received from each writer. Gaps show only on topics without a
/// key, whose history is contiguous up to the first live sample.
#[derive(Debug)]
pub(crate) struct HistoryGaps {
    /// Whether gaps in a history mean loss: the topic has no key, and the reader asks for history.
    counts_gaps: bool,
    /// Whether the sample that marks a history's start may be lost, as under BEST_EFFORT.
    may_lose_start: bool,
    gaps: SequenceGaps,
}

impl HistoryGaps {
    pub(crate) fn new(spec: &EndpointSpec) -> Self {
        let counts_gaps = !spec.keyed && spec.qos.durability > Durability::Volatile;
        let may_lose_start = !spec.qos.reliability.is_reliable();
        Self { counts_gaps, may_lose_start, gaps: SequenceGaps::default() }
    }

    /// Records a history sample, and returns how many before it were lost.
    pub(crate) fn observe_history(&mut self, live: &SequenceGaps, meta: &SampleMeta) -> u64 {
        // A history has gaps of its own where samples expire.
        if !self.counts_gaps || meta.expires != 0 {
            return 0;
        }
        // A resend that began before this reader joined, or that follows live samples, is for
        // another late joiner.
        let has_begun =
            self.may_lose_start || meta.starts_history() || self.gaps.last(meta.writer) > 0;
        if !has_begun || live.last(meta.writer) > 0 {
            return 0;
        }

        match self.gaps.observe(meta.writer, meta.sequence) {
            Arrival::New { missed } => missed,
            Arrival::Seen => 0,
        }
    }

    /// Records a live sample in `live` and returns how many before it were lost.
    #[inline]
    pub(crate) fn observe_live(&self, live: &mut SequenceGaps, writer: Guid, sequence: u64) -> u64 {
        let last = live.last(writer).max(self.gaps.last(writer));
        live.observe(writer, sequence);
        // What a writer sent before its first sample arrived is not lost.
        if last == 0 { 0 } else { sequence.saturating_sub(last + 1) }
    }

    /// Forgets the writers for which `keep` returns false.
    pub(crate) fn retain(&mut self, keep: impl FnMut(&Guid) -> bool) {
        self.gaps.retain(keep);
    }
}
