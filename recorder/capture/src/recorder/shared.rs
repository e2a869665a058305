//! The state through which a recorder's thread and its public handles talk to each other.
//!
//! The handles request snapshots and the stop. The thread publishes counters, and that it has
//! ended.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_bus::{Participant, Waker, now_ns};

use crate::stats::CaptureStats;

/// How long after the cutoff the recorder waits for a disk or a cluster that takes no samples.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct RecorderState {
    pub stats: Mutex<CaptureStats>,
    /// How many samples pauses have skipped, for each topic that has some.
    pub skipped: Mutex<BTreeMap<String, u64>>,
    /// This is set once, and never taken back.
    stop_request: Mutex<Option<StopRequest>>,
    pub has_ended: AtomicBool,
    pub is_snapshot_requested: AtomicBool,
    /// Ends the thread's sleep, so that it sees a request.
    waker: Mutex<Option<Waker>>,
    /// Where the thread looks for writers, in words.
    pub reach: Mutex<Option<String>>,
}

impl RecorderState {
    /// Asks the thread to record what it receives by `cutoff_ns`, and then to end.
    pub fn request_stop(&self, cutoff_ns: i64) {
        let remaining_ns = u64::try_from(cutoff_ns.saturating_sub(now_ns())).unwrap_or(0);
        let cutoff = Instant::now() + Duration::from_nanos(remaining_ns);
        *self.stop_request.lock() = Some(StopRequest { cutoff_ns, cutoff });
        self.wake();
    }

    pub fn request_snapshot(&self) {
        self.is_snapshot_requested.store(true, Ordering::Release);
        self.wake();
    }

    /// Notes the participant on which the thread sleeps from now on.
    pub fn attach(&self, participant: &Participant) {
        *self.waker.lock() = Some(participant.waker());
        *self.reach.lock() = participant.reach();
    }

    pub fn wake(&self) {
        if let Some(waker) = &*self.waker.lock() {
            waker.wake();
        }
    }

    pub fn stop_request(&self) -> Option<StopRequest> {
        *self.stop_request.lock()
    }
}

#[derive(Clone, Copy)]
pub(super) struct StopRequest {
    /// Nothing received after this time, in ns since the Unix epoch, is recorded.
    pub cutoff_ns: i64,
    /// The same instant on the monotonic clock.
    pub cutoff: Instant,
}

impl StopRequest {
    /// Whether it is time to abandon samples that cannot be written.
    pub fn is_overdue(&self, now: Instant) -> bool {
        now >= self.cutoff + BACKLOG_TIMEOUT
    }
}
