//! Counts lost samples across history and live samples.

use tidewire_idl::Guid;
use tidewire_qos::Durability;
use tidewire_transport::{Arrival, EndpointSpec, SampleMeta, SequenceGaps};

/// The history that a late joiner received from each writer. Gaps show only on topics without a
/// key, whose history is contiguous up to the first live sample.
#[derive(Debug)]
pub(crate) struct HistoryGaps {
    counts: bool,
    /// Whether the beginning of a history may be lost: BEST_EFFORT.
    loses_first: bool,
    gaps: SequenceGaps,
}

impl HistoryGaps {
    pub(crate) fn new(spec: &EndpointSpec) -> Self {
        let counts = !spec.keyed && spec.qos.durability > Durability::Volatile;
        let loses_first = !spec.qos.reliability.is_reliable();
        Self { counts, loses_first, gaps: SequenceGaps::default() }
    }

    /// Records a history sample and returns how many before it were lost. Not counted: resends for
    /// other late joiners, resends that began before we joined, and gaps where samples expire.
    pub(crate) fn history(&mut self, live: &SequenceGaps, meta: &SampleMeta) -> u64 {
        let begun = self.loses_first || meta.starts_history() || self.gaps.last(meta.writer) > 0;
        if !self.counts || !begun || meta.expires != 0 || live.last(meta.writer) > 0 {
            return 0;
        }
        missed(&mut self.gaps, meta.writer, meta.sequence)
    }

    /// Records a live sample in `live` and returns how many before it were lost.
    #[inline]
    pub(crate) fn live(&self, live: &mut SequenceGaps, writer: Guid, sequence: u64) -> u64 {
        let last = live.last(writer).max(self.gaps.last(writer));
        missed(live, writer, sequence);
        if last == 0 { 0 } else { sequence.saturating_sub(last + 1) }
    }

    pub(crate) fn retain(&mut self, keep: impl FnMut(&Guid) -> bool) {
        self.gaps.retain(keep);
    }
}

fn missed(gaps: &mut SequenceGaps, writer: Guid, sequence: u64) -> u64 {
    match gaps.observe(writer, sequence) {
        Arrival::New { missed } => missed,
        Arrival::Seen => 0,
    }
}
