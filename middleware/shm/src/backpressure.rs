//! Back-pressure: what a RELIABLE writer does while a reader's queue is full.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use iceoryx2::port::{BackpressureAction, BackpressureInfo};
use parking_lot::Mutex;

use crate::janitor::JanitorWaker;

/// Retries without sleeping. iceoryx2 yields the CPU between them.
const YIELDS: u64 = 32;
/// Retries between two wake-ups of the janitor: about 50 ms.
const RETRIES_PER_JANITOR_WAKE: u64 = 512;
const RETRY_SLEEP: Duration = Duration::from_micros(100);

/// Waits for slow readers up to a limit that all waits of one write share. A reader that has
/// exceeded the limit misses samples without further waits until it takes again, so a stalled
/// process does not delay the others on every sample.
#[derive(Clone)]
pub(crate) struct Backpressure {
    limit: Duration,
    janitor_waker: JanitorWaker,
    slow: Arc<SlowReaders>,
    clock: Arc<Clock>,
}

/// How long the current write has waited, summed over readers, channels and memory.
#[derive(Default)]
struct Clock {
    waits: Mutex<Waits>,
    /// Whether it has waited at all. That is rare, so the usual case takes no lock.
    has_waited: AtomicBool,
}

#[derive(Default)]
struct Waits {
    spent: Duration,
    since: Option<Instant>,
}

#[derive(Default)]
struct SlowReaders {
    readers: Mutex<Readers>,
    /// Whether a reader is lagging or missed a sample. That is rare, so the usual case takes no
    /// lock. Only the one thread that is sending accesses this.
    any: AtomicBool,
}

#[derive(Default)]
struct Readers {
    /// Readers that exceeded the limit on the last sample.
    lagging: Vec<u128>,
    /// Readers that missed the current sample.
    missed: Vec<u128>,
}

impl Backpressure {
    pub(crate) fn new(limit: Duration, janitor_waker: JanitorWaker) -> Self {
        Self { limit, janitor_waker, slow: Arc::default(), clock: Arc::default() }
    }

    /// The same limit and clock, for another publisher and its readers.
    pub(crate) fn apart(&self) -> Self {
        Self { slow: Arc::default(), ..self.clone() }
    }

    /// Whether this write has used up its blocking time. It also starts the clock.
    pub(crate) fn is_over(&self) -> bool {
        let mut waits = self.clock.waits.lock();
        self.clock.has_waited.store(true, Ordering::Relaxed);
        let since = *waits.since.get_or_insert_with(Instant::now);
        waits.spent + since.elapsed() >= self.limit
    }

    /// Stops the clock while the write does other work.
    pub(crate) fn pause(&self) {
        if self.clock.has_waited.load(Ordering::Relaxed) {
            let mut waits = self.clock.waits.lock();
            let now = waits.since.take().map_or(Duration::ZERO, |since| since.elapsed());
            waits.spent += now;
        }
    }

    pub(crate) fn reset(&self) {
        if self.clock.has_waited.swap(false, Ordering::Relaxed) {
            *self.clock.waits.lock() = Waits::default();
        }
    }

    pub(crate) fn limit(&self) -> Duration {
        self.limit
    }

    pub(crate) fn wake_janitor(&self) {
        self.janitor_waker.wake_janitor();
    }

    /// iceoryx2 calls this repeatedly while a reader's queue is full.
    pub(crate) fn decide(&self, info: &BackpressureInfo) -> BackpressureAction {
        let reader = info.receiver_port_id;
        // A reader that is just taking costs a few yields and no clock read.
        let over = info.retries >= YIELDS && self.is_over();
        {
            let mut readers = self.slow.readers.lock();
            self.slow.any.store(true, Ordering::Relaxed);
            if over || readers.lagging.contains(&reader) {
                readers.missed.push(reader);
                return BackpressureAction::DiscardDataAndFail;
            }
        }
        if info.retries % RETRIES_PER_JANITOR_WAKE == YIELDS {
            // The reader may have been killed. The janitor then frees its slot, which ends the wait.
            self.janitor_waker.wake_janitor();
        }
        if info.retries > YIELDS {
            std::thread::sleep(RETRY_SLEEP);
        }
        BackpressureAction::Retry
    }

    /// Ends one sample. Returns how many readers missed it, and whether any queue was full.
    pub(crate) fn settle(&self) -> (usize, bool) {
        if !self.slow.any.load(Ordering::Relaxed) {
            return (0, false);
        }
        let mut readers = self.slow.readers.lock();
        readers.lagging = std::mem::take(&mut readers.missed);
        self.slow.any.store(!readers.lagging.is_empty(), Ordering::Relaxed);
        (readers.lagging.len(), true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: u128 = 1;
    const B: u128 = 2;

    fn full(reader: u128, retries: u64) -> BackpressureInfo {
        BackpressureInfo {
            service_id: 0,
            sender_port_id: 0,
            receiver_port_id: reader,
            retries,
            elapsed_time: Duration::ZERO,
        }
    }

    fn waits(backpressure: &Backpressure, reader: u128) -> bool {
        backpressure.decide(&full(reader, YIELDS)) == BackpressureAction::Retry
    }

    #[test]
    fn all_readers_of_all_channels_share_one_limit() {
        let limit = Duration::from_millis(20);
        let backpressure = Backpressure::new(limit, JanitorWaker::detached());
        let channel = backpressure.apart();
        while waits(&backpressure, A) {}
        assert!(!waits(&backpressure, B), "the first has used up the time");
        assert_eq!(backpressure.settle(), (2, true));
        assert!(!waits(&channel, A), "so it has for another channel");
        assert_eq!(channel.settle(), (1, true));
        backpressure.reset();
        assert!(
            backpressure.decide(&full(A, 0)) == BackpressureAction::DiscardDataAndFail,
            "lagging"
        );
        assert_eq!(backpressure.settle(), (1, true));
        assert_eq!(backpressure.settle(), (0, true), "it took this one");
        assert_eq!(backpressure.settle(), (0, false));
        assert!(waits(&backpressure, A), "the next write may wait again");
    }

    #[test]
    fn filling_a_loan_is_not_waiting() {
        let backpressure = Backpressure::new(Duration::from_millis(200), JanitorWaker::detached());
        assert!(!backpressure.is_over());
        backpressure.pause();
        std::thread::sleep(Duration::from_millis(300));
        assert!(!backpressure.is_over(), "of this time nothing was waited");
        while !backpressure.is_over() {}
        backpressure.pause();
        assert!(backpressure.is_over(), "what was waited before counts");
    }
}
