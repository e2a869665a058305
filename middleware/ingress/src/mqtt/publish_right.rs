//! Finds out whether the account may publish. Some brokers answer a forbidden message only by closing the connection.

use std::time::{Duration, Instant};

use tidewire_text::duration::Backoff;

use super::client::ClientError;

/// A connection that ends this soon after a message may have ended because of it.
const SUSPICIOUS_DELAY: Duration = Duration::from_secs(5);

/// Without a reason from the broker, the end may also have been chance.
const PAUSE: Backoff =
    Backoff { initial: Duration::from_secs(3600), max: Duration::from_secs(30 * 86_400) };

#[derive(Default)]
pub(super) struct PublishRight {
    published: Option<Instant>,
    is_denied: bool,
    suspicions: u32,
    paused_until: Option<Instant>,
}

impl PublishRight {
    /// Returns whether a message may be published, and notes that it then is.
    pub fn begin_publish(&mut self, now: Instant) -> bool {
        if self.is_denied || self.is_paused(now) {
            return false;
        }
        self.published = Some(now);
        true
    }

    pub fn connection_ended(&mut self, error: &ClientError, now: Instant) {
        let Some(published) = self.published.take() else { return };
        if now - published < SUSPICIOUS_DELAY {
            self.is_denied = matches!(error, ClientError::NotAuthorized);
            self.paused_until = Some(now + PAUSE.delay(self.suspicions));
            self.suspicions += 1;
        }
    }

    pub fn warning(&self, now: Instant) -> Option<String> {
        let how_long = if self.is_denied {
            "any more".to_owned()
        } else if self.is_paused(now) {
            format!("for {} h", PAUSE.delay(self.suspicions - 1).as_secs() / 3600)
        } else {
            return None;
        };
        Some(format!(
            "the broker has closed the connection after a rebirth request, so none is sent {how_long}: let this user \
             publish to spBv1.0/+/NCMD/+, or give --no-rebirth"
        ))
    }

    fn is_paused(&self, now: Instant) -> bool {
        self.paused_until.is_some_and(|until| now < until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_end_soon_after_a_message_stops_the_next() {
        let closed = || ClientError::Unavailable("closed".into());
        for (error, after_seconds, expected) in [
            (closed(), 60, [true, true]),
            (closed(), 1, [false, true]),
            (ClientError::NotAuthorized, 1, [false, false]),
        ] {
            let start = Instant::now();
            let mut right = PublishRight::default();
            assert!(right.begin_publish(start));
            right.connection_ended(&error, start + Duration::from_secs(after_seconds));
            let later = [100, 4000]
                .map(|seconds| right.begin_publish(start + Duration::from_secs(seconds)));
            assert_eq!(later, expected, "{error}");
        }
    }
}
