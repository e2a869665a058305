//! Makes the sleeps of the player's thread end on time.
//!
//! Linux may prolong a sleep by the thread's *timer slack*, 50 µs by default, to combine wake-ups.
//! That would show in the timing of a replay. Errors are ignored, since they cost only precision.

use std::num::NonZeroU64;

use rustix::thread::{current_timer_slack, set_current_timer_slack};

/// Minimises this thread's timer slack until it is dropped. The thread belongs to the caller of the
/// replay, who gets it back as it was.
pub(super) struct TimerSlackGuard {
    /// `None` restores the thread's default.
    previous_ns: Option<NonZeroU64>,
}

impl TimerSlackGuard {
    pub fn new() -> Self {
        let previous_ns = current_timer_slack().ok().and_then(NonZeroU64::new);
        let _ = set_current_timer_slack(Some(NonZeroU64::MIN));
        Self { previous_ns }
    }
}

impl Drop for TimerSlackGuard {
    fn drop(&mut self) {
        let _ = set_current_timer_slack(self.previous_ns);
    }
}
