//! A handle to the wake-ups of one participant, which does not keep it in its domain.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::presence::Peer;

/// Lets a thread wait for a participant's wake-ups for as long as it likes: the participant can
/// leave meanwhile. See [`ShmDomain::epoch`](crate::ShmDomain::epoch).
#[derive(Clone)]
pub struct Doorbell(pub(crate) Arc<Peer>);

impl Doorbell {
    /// Counts the wake-ups, and wraps.
    pub fn epoch(&self) -> u32 {
        self.0.file().wake.epoch()
    }

    /// Wakes the waiting threads.
    pub fn ring(&self) {
        self.0.file().wake.wake_own();
    }

    /// Waits until the epoch differs from `seen`, and may spin first. Returns false on timeout.
    pub fn wait(&self, seen: u32, timeout: Duration) -> bool {
        self.0.file().wake.wait(seen, timeout)
    }

    /// Like [`wait`](Self::wait), for a thread that is in no hurry and never spins.
    pub fn sleep(&self, seen: u32, timeout: Duration) -> bool {
        self.0.file().wake.sleep(seen, Instant::now().checked_add(timeout))
    }
}
