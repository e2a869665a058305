//! Paces a simulator in real time, with ticks at a fixed rate.
//!
//! Tick `n` is due `n` periods after the start, so errors do not add up. After a late wake-up, the
//! missed ticks come as one batch.
//!
//! ```
//! use std::sync::atomic::AtomicBool;
//! use tidewire_sim::pace::Pacer;
//!
//! let stop = AtomicBool::new(false);
//! let mut pacer = Pacer::new(1000.0);
//! let mut ticks = 0;
//! while ticks < 20 {
//!     ticks += pacer.wait(&stop);
//! }
//! assert!(pacer.elapsed().as_millis() >= 19);
//! ```

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::latency::{Stage, Stopwatch};

/// The longest single sleep, so that a stop is seen soon at low rates.
pub(crate) const MAX_SLEEP: Duration = Duration::from_millis(50);

/// Beyond this lag (a stopped process, a suspended laptop) missed ticks are skipped, not made up.
const MAX_LAG: Duration = Duration::from_secs(1);

/// Counts the ticks of a fixed rate as they fall due.
#[derive(Debug)]
pub struct Pacer {
    start: Instant,
    period_s: f64,
    /// The number of ticks that were handed out or skipped.
    done: u64,
    skipped: u64,
    /// This reports how late each tick was, if the process measures latencies.
    wake_latency: Option<Stopwatch>,
}

impl Pacer {
    /// Ticks `rate` times a second from now on; the first one falls due at once.
    pub fn new(rate: f64) -> Self {
        let wake_latency = Stopwatch::new(Stage::Wake, "");
        Self { start: Instant::now(), period_s: 1.0 / rate, done: 0, skipped: 0, wake_latency }
    }

    /// Sleeps until at least one tick is due, and returns how many are. Returns 0 if `stop` is set.
    pub fn wait(&mut self, stop: &AtomicBool) -> u64 {
        while !stop.load(Ordering::Relaxed) {
            let now = self.start.elapsed();
            let due_in_total = (now.as_secs_f64() / self.period_s) as u64 + 1;
            let next_tick = Duration::from_secs_f64(self.done as f64 * self.period_s);
            if due_in_total > self.done {
                return self.take_batch(due_in_total, now);
            }
            std::thread::sleep(next_tick.saturating_sub(now).min(MAX_SLEEP));
        }
        0
    }

    /// Marks all due ticks as done, and returns how many of them are recent enough to be run.
    fn take_batch(&mut self, due_in_total: u64, now: Duration) -> u64 {
        let pending = due_in_total - self.done;
        let max_batch = ((MAX_LAG.as_secs_f64() / self.period_s) as u64).max(1);
        let batch = pending.min(max_batch);
        self.skipped += pending - batch;
        self.done = due_in_total;

        if let Some(stopwatch) = &self.wake_latency {
            for tick in due_in_total - batch..due_in_total {
                let late_s = now.as_secs_f64() - tick as f64 * self.period_s;
                stopwatch.note((late_s * 1e9) as i64, 1);
            }
        }
        batch
    }

    /// Numbers the ticks from 0 as they fall due, until `stop` is set. Skipped ones get no number.
    pub(crate) fn ticks(mut self, stop: &AtomicBool) -> impl Iterator<Item = u64> {
        let mut next_tick = 0;
        let mut batch_end = 0;
        std::iter::from_fn(move || {
            // A batch takes minutes if each of its writes waits for a reader that is out of reach.
            if stop.load(Ordering::Relaxed) {
                return None;
            }
            if next_tick == batch_end {
                match self.wait(stop) {
                    0 => return None,
                    batch => batch_end += batch,
                }
            }
            let tick = next_tick;
            next_tick += 1;
            Some(tick)
        })
    }

    /// Time since the first tick.
    pub fn elapsed(&self) -> Duration {
        self.start.elapsed()
    }

    /// Ticks given up because the process fell more than a second behind.
    pub fn skipped(&self) -> u64 {
        self.skipped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_wake_ups_make_up_the_missed_ticks() {
        let stop = AtomicBool::new(false);
        let mut pacer = Pacer::new(1000.0);
        let mut ticks = pacer.wait(&stop);
        std::thread::sleep(Duration::from_millis(30));
        ticks += pacer.wait(&stop);
        assert!(ticks >= 30, "{ticks}");
        assert_eq!(pacer.skipped(), 0);
    }

    #[test]
    fn a_stop_ends_a_batch_of_missed_ticks() {
        let stop = AtomicBool::new(false);
        let mut ticks = Pacer::new(1000.0).ticks(&stop);
        std::thread::sleep(Duration::from_millis(30));
        assert_eq!(ticks.next(), Some(0));

        stop.store(true, Ordering::Relaxed);
        assert_eq!(ticks.next(), None);
    }

    #[test]
    fn a_stop_ends_the_wait() {
        let stop = AtomicBool::new(true);
        assert_eq!(Pacer::new(0.01).wait(&stop), 0);
    }
}
