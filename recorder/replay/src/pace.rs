//! The replay's clock.

use std::time::{Duration, Instant};

/// The wait that replaces a due time beyond the range of `Instant`.
const FAR_FUTURE_RECHECK: Duration = Duration::from_secs(1);

/// Maps recorded time to the wall clock.
pub(crate) struct Pace {
    rate: f64,
    /// The recorded time at `zero`, or the frozen time while paused.
    origin: i64,
    zero: Instant,
    is_paused: bool,
    /// The time of the next sample, which recorded time does not pass before it is written.
    next: i64,
}

impl Pace {
    pub(crate) fn new(rate: f64, origin: i64, is_paused: bool) -> Self {
        Self { rate, origin, zero: Instant::now(), is_paused, next: origin }
    }

    pub(crate) fn seek(&mut self, place: i64) {
        (self.origin, self.next, self.zero) = (place, place, Instant::now());
    }

    /// Delays everything that follows by `time`.
    pub(crate) fn shift(&mut self, time: Duration) {
        self.zero += time;
    }

    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        if is_paused != self.is_paused {
            (self.origin, self.zero) = (self.place(), Instant::now());
            self.is_paused = is_paused;
        }
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.is_paused
    }

    pub(crate) fn rate(&self) -> f64 {
        self.rate
    }

    pub(crate) fn set_rate(&mut self, rate: f64) {
        (self.origin, self.zero) = (self.place(), Instant::now());
        self.rate = rate;
    }

    /// Sets the recorded time of the next sample.
    pub(crate) fn expect(&mut self, time: i64) {
        self.next = time;
    }

    /// The current position in recorded time.
    pub(crate) fn place(&self) -> i64 {
        if self.is_paused {
            return self.origin;
        }
        let last = self.next.max(self.origin);
        if self.rate.is_infinite() {
            return last;
        }
        let played = self.zero.elapsed().as_nanos() as f64 * self.rate;
        self.origin.saturating_add(played as i64).min(last)
    }

    /// When a sample of `time` is to be written.
    pub(crate) fn due(&self, time: i64) -> Instant {
        let recorded = time.saturating_sub(self.origin).max(0);
        let played = Duration::from_nanos(recorded as u64).as_secs_f64() / self.rate;
        match Duration::try_from_secs_f64(played) {
            Ok(played) => self.zero.checked_add(played),
            Err(_) => None,
        }
        // Beyond what an Instant holds is as good as never.
        .unwrap_or_else(|| Instant::now() + FAR_FUTURE_RECHECK)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_scaled_from_the_origin() {
        let pace = Pace::new(4.0, 1_000_000_000, false);
        assert_eq!(pace.due(1_000_000_000), pace.zero);
        assert_eq!(pace.due(3_000_000_000) - pace.zero, Duration::from_millis(500));
        assert_eq!(pace.due(0), pace.zero);
        let flood = Pace::new(f64::INFINITY, 0, false);
        assert_eq!(flood.due(i64::MAX), flood.zero);
    }

    #[test]
    fn a_change_of_rate_and_a_pause_leave_the_place() {
        let mut pace = Pace::new(1e6, 0, false);
        pace.expect(500);
        std::thread::sleep(Duration::from_millis(1));
        assert_eq!(pace.place(), 500, "what was not written is not over");
        pace.set_rate(1e-6);
        assert!((500..600).contains(&pace.place()));
        pace.expect(1_000_000);
        pace.set_paused(true);
        let stood = pace.place();
        std::thread::sleep(Duration::from_millis(1));
        assert_eq!(pace.place(), stood);
        pace.set_paused(false);
        assert!(pace.place() < stood + 1_000 && pace.due(stood) <= Instant::now());
    }
}
