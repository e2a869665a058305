//! Counts refused samples that never come again.
//!
//! A later sample of the same writer shows such a loss as a gap. But the writer may leave first, or the reader may.

use tidewire_idl::Guid;

use super::incoming::IncomingSamples;
use super::raw::RawReader;

impl RawReader {
    /// Samples that it has refused for lack of memory, and that their writers have yet to send again. They are lost if the reader
    /// ends now.
    #[doc(hidden)]
    pub fn refused(&self) -> u64 {
        self.core.incoming.settle_refused()
    }
}

impl IncomingSamples {
    /// Counts the refused samples of writers that are gone as lost. Returns how many the other writers still owe.
    pub(super) fn settle_refused(&self) -> u64 {
        let mut owed = 0;
        for (writer, last_written) in self.gauge.refused() {
            let last_received = self.arrivals.lock().gaps.last(writer);
            // Nothing is known to be missing before a writer's first sample.
            let missing =
                if last_received == 0 { 0 } else { last_written.saturating_sub(last_received) };
            if missing > 0 && self.is_discovered(&writer) {
                owed += missing;
            } else if self.gauge.forget_refused(writer, last_written) {
                self.lost.add(missing);
            }
        }
        owed
    }

    fn is_discovered(&self, writer: &Guid) -> bool {
        let Some(core) = self.core() else { return false };
        let Some(dds) = &core.dds else { return false };
        dds.with_discovered(|known| known.writers.contains_key(writer))
    }
}
