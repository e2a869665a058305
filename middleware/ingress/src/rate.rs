//! Enforces the option `max_rate`, for one Unix connection or one UDP endpoint.

use std::time::{Duration, Instant};

/// A token bucket. Each frame, line or datagram takes one token.
#[derive(Debug)]
pub(crate) struct RateLimiter {
    per_second: f64,
    tokens: f64,
    refilled_at: Instant,
}

impl RateLimiter {
    /// The rate that turns the limit off.
    pub const UNLIMITED: f64 = 0.0;

    /// Starts with a full bucket.
    pub fn new(per_second: f64) -> Self {
        Self { per_second, tokens: bucket_capacity(per_second), refilled_at: Instant::now() }
    }

    /// Takes a token, or returns how long to wait for one.
    pub fn take(&mut self) -> Result<(), Duration> {
        if self.per_second == Self::UNLIMITED {
            return Ok(());
        }

        // The clock is read only when the tokens have run out.
        if self.tokens < 1.0 {
            self.refill();
        }
        if self.tokens < 1.0 {
            return Err(Duration::from_secs_f64((1.0 - self.tokens) / self.per_second));
        }
        self.tokens -= 1.0;
        Ok(())
    }

    fn refill(&mut self) {
        let now = Instant::now();
        let earned = now.duration_since(self.refilled_at).as_secs_f64() * self.per_second;
        self.tokens = (self.tokens + earned).min(bucket_capacity(self.per_second));
        self.refilled_at = now;
    }
}

/// The bucket holds the tokens of a tenth of a second, but at least one, or nothing would pass.
fn bucket_capacity(per_second: f64) -> f64 {
    (per_second / 10.0).max(1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_passes_and_then_it_takes_time() {
        let mut rate = RateLimiter::new(100.0);
        let taken: Vec<_> = (0..100).map(|_| rate.take()).collect();
        let passed = taken.iter().filter(|result| result.is_ok()).count();
        assert!((10..80).contains(&passed), "{passed}");
        let wait = taken.into_iter().find_map(Result::err).unwrap();
        assert!(wait <= Duration::from_millis(10), "{wait:?}");
        assert!((0..1000).all(|_| RateLimiter::new(0.0).take().is_ok()));
    }

    #[test]
    fn the_lowest_rate_is_a_wait_that_can_be_counted() {
        let mut rate = RateLimiter::new(1e-6);
        assert_eq!(rate.take(), Ok(()));
        assert!(rate.take().is_err_and(|wait| wait > Duration::from_secs(900_000)));
    }
}
