//! Back-pressure: what a RELIABLE writer does while a reader's queue is full.
//!
//! iceoryx2 calls [`Backpressure::decide`] over and over while a queue is full, and that either
//! retries or lets the reader miss the sample. A writer has one publisher for each channel (a group
//! of its readers). Each publisher tracks its own slow readers, but all share one clock, so that a
//! whole write blocks for at most `max_blocking_time`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use iceoryx2::port::{BackpressureAction, BackpressureInfo};
use parking_lot::Mutex;

use crate::alarm::JanitorWaker;

/// Retries without sleeping. iceoryx2 yields the CPU between them.
const YIELDING_RETRIES: u64 = 32;
/// Retries between two wake-ups of the janitor: about 50 ms.
const RETRIES_PER_JANITOR_WAKE: u64 = 512;
const RETRY_SLEEP: Duration = Duration::from_micros(100);

/// Waits for slow readers up to a limit that all waits of one write share. A reader that has
/// exceeded the limit misses samples without further waits until it takes again, so a stalled
/// process does not delay the others on every sample.
#[derive(Clone)]
pub(crate) struct Backpressure {
    /// The writer's `max_blocking_time`.
    limit: Duration,
    janitor_waker: JanitorWaker,
    slow: Arc<SlowReaders>,
    clock: Arc<BlockingClock>,
}

/// How long the current write has waited, summed over readers, channels and memory.
#[derive(Default)]
struct BlockingClock {
    waits: Mutex<BlockedTime>,
    /// Whether it has waited at all. That is rare, so the usual case takes no lock.
    has_waited: AtomicBool,
}

#[derive(Default)]
struct BlockedTime {
    /// The sum of the waits that have ended.
    spent: Duration,
    /// When the current wait began, or `None` while the clock is paused.
    since: Option<Instant>,
}

/// The readers of one publisher whose queues were full.
#[derive(Default)]
struct SlowReaders {
    readers: Mutex<SlowReaderIds>,
    /// Whether a reader is lagging, or a queue was full during this sample. That is rare, so the
    /// usual case takes no lock. Only the one thread that is sending accesses this.
    has_any: AtomicBool,
}

/// Readers, by the ids of their iceoryx2 ports.
#[derive(Default)]
struct SlowReaderIds {
    /// Readers that missed the previous sample. The writer does not wait for them.
    lagging: Vec<u128>,
    /// Readers that missed the current sample.
    missed: Vec<u128>,
}

impl Backpressure {
    pub(crate) fn new(limit: Duration, janitor_waker: JanitorWaker) -> Self {
        Self { limit, janitor_waker, slow: Arc::default(), clock: Arc::default() }
    }

    /// The same limit and clock, for another publisher and its readers.
    pub(crate) fn for_another_publisher(&self) -> Self {
        Self { slow: Arc::default(), ..self.clone() }
    }

    /// Whether this write has used up its blocking time. It also starts the clock.
    pub(crate) fn has_timed_out(&self) -> bool {
        let mut waits = self.clock.waits.lock();
        self.clock.has_waited.store(true, Ordering::Relaxed);
        let since = *waits.since.get_or_insert_with(Instant::now);
        waits.spent + since.elapsed() >= self.limit
    }

    /// Stops the clock while the write does other work.
    pub(crate) fn pause(&self) {
        if self.clock.has_waited.load(Ordering::Relaxed) {
            let mut waits = self.clock.waits.lock();
            if let Some(since) = waits.since.take() {
                waits.spent += since.elapsed();
            }
        }
    }

    /// Ends a write, so that the next one has the whole blocking time again.
    #[inline]
    pub(crate) fn reset(&self) {
        // Every write comes here. Only the sending thread uses the flag, so it needs no swap.
        if self.clock.has_waited.load(Ordering::Relaxed) {
            self.clock.has_waited.store(false, Ordering::Relaxed);
            *self.clock.waits.lock() = BlockedTime::default();
        }
    }

    pub(crate) fn limit(&self) -> Duration {
        self.limit
    }

    /// Has the janitor thread look for killed readers now, since they never empty their queues.
    pub(crate) fn wake_janitor(&self) {
        self.janitor_waker.wake_janitor();
    }

    /// iceoryx2 calls this repeatedly while a reader's queue is full.
    pub(crate) fn decide(&self, info: &BackpressureInfo) -> BackpressureAction {
        let reader = info.receiver_port_id;
        // A reader that is just taking costs a few yields and no clock read.
        let has_timed_out = info.retries >= YIELDING_RETRIES && self.has_timed_out();
        {
            let mut readers = self.slow.readers.lock();
            self.slow.has_any.store(true, Ordering::Relaxed);
            if has_timed_out || readers.lagging.contains(&reader) {
                readers.missed.push(reader);
                return BackpressureAction::DiscardDataAndFail;
            }
        }

        if info.retries % RETRIES_PER_JANITOR_WAKE == YIELDING_RETRIES {
            // The reader may have been killed. The janitor then frees its slot, which ends the
            // wait.
            self.janitor_waker.wake_janitor();
        }
        if info.retries > YIELDING_RETRIES {
            std::thread::sleep(RETRY_SLEEP);
        }
        BackpressureAction::Retry
    }

    /// Ends one sample, and returns how many readers missed it. Those are lagging from now on.
    pub(crate) fn finish_sample(&self) -> usize {
        if !self.slow.has_any.load(Ordering::Relaxed) {
            return 0;
        }
        let mut readers = self.slow.readers.lock();
        readers.lagging = std::mem::take(&mut readers.missed);
        self.slow.has_any.store(!readers.lagging.is_empty(), Ordering::Relaxed);
        readers.lagging.len()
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
        backpressure.decide(&full(reader, YIELDING_RETRIES)) == BackpressureAction::Retry
    }

    #[test]
    fn all_readers_of_all_channels_share_one_limit() {
        let limit = Duration::from_millis(20);
        let backpressure = Backpressure::new(limit, JanitorWaker::new().unwrap());
        let channel = backpressure.for_another_publisher();
        while waits(&backpressure, A) {}
        assert!(!waits(&backpressure, B), "the first has used up the time");
        assert_eq!(backpressure.finish_sample(), 2);
        assert!(!waits(&channel, A), "so it has for another channel");
        assert_eq!(channel.finish_sample(), 1);
        backpressure.reset();
        assert!(
            backpressure.decide(&full(A, 0)) == BackpressureAction::DiscardDataAndFail,
            "lagging"
        );
        assert_eq!(backpressure.finish_sample(), 1);
        assert_eq!(backpressure.finish_sample(), 0, "it took this one");
        assert!(!backpressure.slow.has_any.load(Ordering::Relaxed), "the next takes no lock");
        assert!(waits(&backpressure, A), "the next write may wait again");
    }

    #[test]
    fn filling_a_loan_is_not_waiting() {
        let backpressure =
            Backpressure::new(Duration::from_millis(200), JanitorWaker::new().unwrap());
        assert!(!backpressure.has_timed_out());
        backpressure.pause();
        std::thread::sleep(Duration::from_millis(300));
        assert!(!backpressure.has_timed_out(), "of this time nothing was waited");
        while !backpressure.has_timed_out() {}
        backpressure.pause();
        assert!(backpressure.has_timed_out(), "what was waited before counts");
    }
}
