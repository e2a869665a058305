//! Counts refused samples that never come again.
//!
//! A RELIABLE reader that is out of memory *refuses* DDS samples: the backend ignores them, notes
//! the writer's last sequence number in the reader's gauge, and requests them again later. If they
//! do not come, a later sample of the same writer shows the loss as a gap. This module covers the
//! cases without such a sample, where the writer leaves first, or the reader does.

use tidewire_idl::Guid;

use super::incoming::IncomingSamples;
use super::raw::RawReader;

impl RawReader {
    /// How many samples this reader has refused for lack of memory, which their writers have yet to
    /// send again. They are lost if the reader ends now.
    #[doc(hidden)]
    pub fn refused(&self) -> u64 {
        self.core.incoming.settle_refused()
    }
}

impl IncomingSamples {
    /// Counts the refused samples of writers that are gone as lost. Returns how many the other
    /// writers still owe.
    pub(super) fn settle_refused(&self) -> u64 {
        let mut owed = 0;
        for (writer, last_written) in self.gauge.refused() {
            let last_received = self.arrivals.lock().gaps.last(writer);
            // Nothing is known to be missing before a writer's first sample.
            let missing =
                if last_received == 0 { 0 } else { last_written.saturating_sub(last_received) };
            if missing > 0 && self.is_discovered(&writer) {
                owed += missing;
                continue;
            }
            // Only the thread that removes the note counts the loss, so it counts once.
            let is_removed = self.gauge.forget_refused(writer, last_written);
            if is_removed {
                self.lost.add(missing);
            }
        }
        owed
    }

    fn is_discovered(&self, writer: &Guid) -> bool {
        let Some(participant) = self.participant() else { return false };
        let Some(dds) = &participant.dds else { return false };
        dds.with_discovered(|known| known.writers.contains_key(writer))
    }
}
