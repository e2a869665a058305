//! How long to wait before the next attempt.

use std::time::Duration;

use tidewire_text::duration::Backoff;

const BACKOFF: Backoff =
    Backoff { initial: Duration::from_millis(100), max: Duration::from_secs(30) };
/// A longer `Retry-After` is capped.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3600);

/// Delays that double from 100 ms to 30 s. They have jitter, so that the clients of a recovering
/// server do not all retry at once.
#[derive(Debug, Default)]
pub(crate) struct RetryDelay {
    retries: u32,
}

impl RetryDelay {
    /// Returns the next delay. The server's `Retry-After` header takes precedence over the backoff.
    pub fn next(&mut self, retry_after: Option<Duration>) -> Duration {
        let backoff = BACKOFF.delay(self.retries);
        self.retries = self.retries.saturating_add(1);
        match retry_after {
            // The jitter never shortens a delay that the server has asked for.
            Some(retry_after) => {
                retry_after.min(MAX_RETRY_AFTER).mul_f64(rand::random_range(1.0..1.1))
            }
            None => backoff.mul_f64(rand::random_range(0.5..=1.0)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_to_half_a_minute_and_a_server_is_obeyed() {
        let mut pause = RetryDelay::default();
        let mut longest = BACKOFF.initial;
        for _ in 0..20 {
            let next = pause.next(None);
            assert!((longest / 2..=longest).contains(&next), "{next:?} of {longest:?}");
            longest = (longest * 2).min(BACKOFF.max);
        }
        let retry_after = Duration::from_secs(7);
        assert!((retry_after..retry_after * 2).contains(&pause.next(Some(retry_after))));
        assert!(pause.next(Some(Duration::MAX)) < MAX_RETRY_AFTER * 2);
    }
}
