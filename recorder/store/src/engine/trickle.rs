//! Notices a trickle of samples, which is flushed less often.
//!
//! Compaction writes a sample again each time that its file grows fourfold. The small files of a
//! trickle would go through that three times, which wears flash more than the journal does.

use std::time::{Duration, Instant};

use super::state::EngineState;
use crate::catalog::Retention;

/// A trickle has put less than this into the journal since the last flush. Readers hold that part of
/// the journal in memory.
const MAX_TRICKLE_BYTES: u64 = 16 << 20;

/// Only flushed samples expire. With limits below these, a late flush would be noticed.
const MIN_AGE_LIMIT: Duration = Duration::from_secs(86_400);
const MIN_SIZE_LIMIT: u64 = 64 * MAX_TRICKLE_BYTES;

#[derive(Debug)]
pub struct TrickleWatch {
    /// The journal's total of bytes at the last flush.
    bytes_at_flush: u64,
    /// That total when it was last seen to grow, and when that was.
    bytes_seen: u64,
    grown_at: Instant,
}

impl TrickleWatch {
    pub fn new(now: Instant) -> Self {
        Self { bytes_at_flush: 0, bytes_seen: 0, grown_at: now }
    }

    pub fn note_flush(&mut self) {
        self.bytes_at_flush = self.bytes_seen;
    }

    /// Whether the store spares its device, and gets a trickle that has not paused for `max_pause`.
    pub fn may_flush_late(&mut self, state: &EngineState, max_pause: Duration) -> bool {
        let is_trickle = self.is_trickle(state.journal.total_bytes(), Instant::now(), max_pause);
        is_trickle && !state.journal.sync_interval.is_zero() && is_lenient(&state.tables.keep)
    }

    fn is_trickle(&mut self, total_bytes: u64, now: Instant, max_pause: Duration) -> bool {
        if total_bytes != self.bytes_seen {
            self.bytes_seen = total_bytes;
            self.grown_at = now;
        }
        total_bytes - self.bytes_at_flush < MAX_TRICKLE_BYTES && now - self.grown_at < max_pause
    }
}

fn is_lenient(retention: &Retention) -> bool {
    retention.rules.iter().all(|rule| rule.age >= MIN_AGE_LIMIT)
        && retention.max_bytes.is_none_or(|max_bytes| max_bytes >= MIN_SIZE_LIMIT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trickle_ends_with_a_pause_or_once_it_fills_a_file() {
        let start = Instant::now();
        let max_pause = Duration::from_secs(10);
        let mut watch = TrickleWatch::new(start);

        assert!(watch.is_trickle(1000, start + 5 * max_pause, max_pause));
        assert!(!watch.is_trickle(1000, start + 6 * max_pause, max_pause));
        assert!(!watch.is_trickle(MAX_TRICKLE_BYTES, start + 7 * max_pause, max_pause));
        watch.note_flush();
        assert!(watch.is_trickle(MAX_TRICKLE_BYTES + 1, start + 8 * max_pause, max_pause));
    }

    #[test]
    fn a_small_recording_is_flushed_as_usual() {
        assert!(is_lenient(&Retention::default()));
        assert!(!is_lenient(&Retention { max_bytes: Some(1 << 20), ..Retention::default() }));
    }
}
