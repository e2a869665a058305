//! Keeps the disk's reserve of free space, which the index and compaction need, and so do a bridge
//! and buffers on the same disk.
//!
//! No thread watches the disk. A writer, or a caller that asks whether writes are possible, has the
//! space checked if the last check is old.

use std::time::{Duration, Instant};

use super::shared::Shared;
use super::state::EngineState;
use crate::base::Refusal;

/// A check holds for this long, and for this many bytes of new records.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const CHECK_BYTES: u64 = 8 << 20;

impl Shared {
    /// Makes the journal refuse the writes of clients while the free space is below the reserve.
    pub(super) fn check_free_space(&self, state: &mut EngineState) {
        let reserve = self.options.min_free_bytes;
        let total_bytes = state.journal.total_bytes();
        let is_recent = state.journal.space_checked.is_some_and(|(checked_at, bytes_then)| {
            checked_at.elapsed() < CHECK_INTERVAL && total_bytes - bytes_then < CHECK_BYTES
        });
        if reserve == 0 || is_recent {
            return;
        }
        state.journal.space_checked = Some((Instant::now(), total_bytes));
        // A file system that does not report its free space is no reason to stop recording.
        let Ok(free) = self.options.files.free_bytes(&self.dir) else { return };

        let refusal = (free < reserve).then(|| Refusal::Full { path: self.dir.clone(), free });
        let had_space = state.journal.set_low_space(refusal).is_none();
        if had_space && free < reserve {
            tracing::error!(free, reserve, dir = %self.dir.display(), "disk is full");
        }
        self.flush_while_it_fits(state, free.saturating_sub(reserve));
    }

    /// The largest file that compaction may write. It leaves half of the reserve, which belongs to
    /// data that waits for another machine.
    pub fn space_for_merge(&self) -> u64 {
        let reserve = self.options.min_free_bytes;
        match self.options.files.free_bytes(&self.dir) {
            Ok(free) if reserve > 0 => free.saturating_sub(reserve / 2),
            _ => u64::MAX,
        }
    }

    /// Samples are on the disk twice from their flush until the journal is cut back. Near the
    /// reserve they are flushed early, so that the second copy takes little of it.
    fn flush_while_it_fits(&self, state: &mut EngineState, usable_bytes: u64) {
        let is_large = state.samples.bytes() as u64 >= usable_bytes.max(CHECK_BYTES);
        if is_large && !state.samples.has_cuts() && !state.samples.worker.has_requests() {
            state.samples.worker.request();
            self.wake_seal.notify_one();
        }
    }
}
