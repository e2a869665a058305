//! Tells a wrong timestamp from a wrong clock.
//!
//! One row from the future would make all that follow it seem late, so it is left out. But if the
//! rows of a series agree, that is the time of its source, and the series is watched by it.

use crate::arrivals::{MAX_CLOCK_SKEW_NS, MAX_REWIND_NS};

/// So many rows in succession show that a clock has another time.
const CONFIRMING_ROWS: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Timestamp {
    Plausible,
    Doubtful,
    /// The clock is far ahead of this host's, and of the rows so far.
    SetForward,
    /// The clock was ahead of this host's, and has been corrected.
    SetBack,
}

#[derive(Default)]
pub(super) struct SourceClock {
    doubtful_rows: u32,
}

impl SourceClock {
    /// Judges the `time` of a row that arrives at `now`. `last` is that of the last row that counted.
    pub fn judge(&mut self, time: i64, last: i64, now: i64) -> Timestamp {
        // A backlog is older than the last row too, but has not the time of this host.
        let is_current = time.abs_diff(now) < MAX_REWIND_NS.unsigned_abs();
        let step = if time.saturating_sub(last.max(now)) > MAX_CLOCK_SKEW_NS {
            Timestamp::SetForward
        } else if is_current && last.saturating_sub(time.max(now)) > MAX_REWIND_NS {
            Timestamp::SetBack
        } else {
            self.doubtful_rows = 0;
            return Timestamp::Plausible;
        };

        self.doubtful_rows += 1;
        if self.doubtful_rows < CONFIRMING_ROWS {
            return Timestamp::Doubtful;
        }
        self.doubtful_rows = 0;
        step
    }
}
