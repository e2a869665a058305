//! Fixed-rate ticks on absolute deadlines: no drift, and a late wake-up makes a batch.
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
const MAX_SLEEP: Duration = Duration::from_millis(50);

/// Beyond this lag (a stopped process, a suspended laptop) missed ticks are skipped, not made up.
const MAX_LAG: Duration = Duration::from_secs(1);

/// Counts the ticks of a fixed rate as they fall due.
#[derive(Debug)]
pub struct Pacer {
    start: Instant,
    period: f64,
    done: u64,
    skipped: u64,
    late: Option<Stopwatch>,
}

impl Pacer {
    /// Ticks `rate` times a second from now on; the first one falls due at once.
    pub fn new(rate: f64) -> Self {
        let late = Stopwatch::new(Stage::Wake, "");
        Self { start: Instant::now(), period: 1.0 / rate, done: 0, skipped: 0, late }
    }

    /// Sleeps until at least one tick is due and returns how many are; 0 once `stop` is set.
    pub fn wait(&mut self, stop: &AtomicBool) -> u64 {
        loop {
            if stop.load(Ordering::Relaxed) {
                return 0;
            }
            let now = self.start.elapsed();
            let due = (now.as_secs_f64() / self.period) as u64 + 1;
            let next = Duration::from_secs_f64(self.done as f64 * self.period);
            if due > self.done {
                let mut ticks = due - self.done;
                let max_ticks = ((MAX_LAG.as_secs_f64() / self.period) as u64).max(1);
                if ticks > max_ticks {
                    self.skipped += ticks - max_ticks;
                    ticks = max_ticks;
                }
                if let Some(late) = &self.late {
                    for tick in due - ticks..due {
                        late.note(
                            ((now.as_secs_f64() - tick as f64 * self.period) * 1e9) as i64,
                            1,
                        );
                    }
                }
                self.done = due;
                return ticks;
            }
            std::thread::sleep(next.saturating_sub(now).min(MAX_SLEEP));
        }
    }

    /// Numbers the ticks from 0 as they fall due, until `stop` is set. Skipped ones get no number.
    pub(crate) fn ticks(mut self, stop: &AtomicBool) -> impl Iterator<Item = u64> {
        let batches = std::iter::repeat_with(move || self.wait(stop)).take_while(|due| *due > 0);
        batches.flat_map(|due| 0..due).zip(0..).map(|(_, tick)| tick)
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
    fn a_stop_ends_the_wait() {
        let stop = AtomicBool::new(true);
        assert_eq!(Pacer::new(0.01).wait(&stop), 0);
    }
}
