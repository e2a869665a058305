//! Maps recorded time to the wall clock, so that the player knows when each sample is due.
//!
//! The mapping is a line through an *anchor*: a recorded time, and the instant at which the replay
//! was there. Its slope is the rate. A seek, a pause or a new rate sets a new anchor. In between,
//! all due times count from the same anchor, so a late sample does not delay the next one.
//!
//! Recorded times are ns since the Unix epoch.

use std::time::{Duration, Instant};

/// The wait that replaces a due time beyond the range of `Instant`.
const FAR_FUTURE_RECHECK: Duration = Duration::from_secs(1);

pub(crate) struct Pace {
    /// The speed relative to the recording. It is positive, and may be infinite.
    rate: f64,
    /// The recorded time at `anchor_instant`, or the frozen time while paused.
    anchor_time: i64,
    anchor_instant: Instant,
    is_paused: bool,
    /// The time of the next sample, which recorded time does not pass before it is written.
    next_sample_time: i64,
}

impl Pace {
    pub(crate) fn new(rate: f64, anchor_time: i64, is_paused: bool) -> Self {
        Self {
            rate,
            anchor_time,
            anchor_instant: Instant::now(),
            is_paused,
            next_sample_time: anchor_time,
        }
    }

    pub(crate) fn seek(&mut self, position: i64) {
        self.anchor_at(position);
        self.next_sample_time = position;
    }

    fn anchor_at(&mut self, position: i64) {
        self.anchor_time = position;
        self.anchor_instant = Instant::now();
    }

    /// Delays everything that follows by `delay`.
    pub(crate) fn postpone(&mut self, delay: Duration) {
        self.anchor_instant += delay;
    }

    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        if is_paused != self.is_paused {
            self.anchor_at(self.position());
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
        self.anchor_at(self.position());
        self.rate = rate;
    }

    /// Sets the recorded time of the next sample.
    pub(crate) fn set_next_sample(&mut self, time: i64) {
        self.next_sample_time = time;
    }

    /// The current position in recorded time.
    pub(crate) fn position(&self) -> i64 {
        if self.is_paused {
            return self.anchor_time;
        }

        let limit = self.next_sample_time.max(self.anchor_time);
        if self.rate.is_infinite() {
            return limit;
        }
        let played_ns = self.anchor_instant.elapsed().as_nanos() as f64 * self.rate;
        self.anchor_time.saturating_add(played_ns as i64).min(limit)
    }

    /// When a sample of `time` is to be written.
    pub(crate) fn due(&self, time: i64) -> Instant {
        let recorded_ns = time.saturating_sub(self.anchor_time).max(0);
        let wall_seconds = Duration::from_nanos(recorded_ns as u64).as_secs_f64() / self.rate;
        if let Ok(since_anchor) = Duration::try_from_secs_f64(wall_seconds)
            && let Some(due) = self.anchor_instant.checked_add(since_anchor)
        {
            return due;
        }

        // A time beyond the range of `Instant` is as good as never: each call puts it off again.
        Instant::now() + FAR_FUTURE_RECHECK
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_scaled_from_the_origin() {
        let pace = Pace::new(4.0, 1_000_000_000, false);
        assert_eq!(pace.due(1_000_000_000), pace.anchor_instant);
        assert_eq!(pace.due(3_000_000_000) - pace.anchor_instant, Duration::from_millis(500));
        assert_eq!(pace.due(0), pace.anchor_instant);
        let flood = Pace::new(f64::INFINITY, 0, false);
        assert_eq!(flood.due(i64::MAX), flood.anchor_instant);
    }

    #[test]
    fn a_change_of_rate_and_a_pause_leave_the_place() {
        let mut pace = Pace::new(1e6, 0, false);
        pace.set_next_sample(500);
        std::thread::sleep(Duration::from_millis(1));
        assert_eq!(pace.position(), 500, "what was not written is not over");
        pace.set_rate(1e-6);
        assert!((500..600).contains(&pace.position()));
        pace.set_next_sample(1_000_000);
        pace.set_paused(true);
        let stood = pace.position();
        std::thread::sleep(Duration::from_millis(1));
        assert_eq!(pace.position(), stood);
        pace.set_paused(false);
        assert!(pace.position() < stood + 1_000 && pace.due(stood) <= Instant::now());
    }
}
