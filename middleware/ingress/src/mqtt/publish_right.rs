//! Finds out whether the account may publish, which the ingress does only to request Sparkplug
//! rebirths.
//!
//! Some brokers answer a forbidden message only by closing the connection, so each request would
//! interrupt the subscription. Requests therefore pause after a suspicious end of a connection, and
//! stop for good if the broker names the reason.

use std::time::{Duration, Instant};

use tidewire_text::duration::Backoff;

use super::client::ClientError;

/// A connection that ends this soon after a message may have ended because of it.
const SUSPICIOUS_DELAY: Duration = Duration::from_secs(5);

/// Without a reason from the broker, the end may have been chance, so requests resume after this.
const PAUSE: Backoff =
    Backoff { initial: Duration::from_hours(1), max: Duration::from_hours(30 * 24) };

#[derive(Default)]
pub(super) struct PublishRight {
    /// When the present connection has last published.
    published_at: Option<Instant>,
    /// Whether the broker has said that the user is not authorized.
    is_denied: bool,
    suspicious_ends: u32,
    paused_until: Option<Instant>,
}

impl PublishRight {
    /// Returns whether a message may be published, and notes that it then is.
    pub fn begin_publish(&mut self, now: Instant) -> bool {
        if self.is_denied || self.is_paused(now) {
            return false;
        }
        self.published_at = Some(now);
        true
    }

    /// Blames the end of a connection on its last message, if that was sent just before.
    pub fn connection_ended(&mut self, error: &ClientError, now: Instant) {
        let Some(published_at) = self.published_at.take() else { return };
        if now - published_at < SUSPICIOUS_DELAY {
            self.is_denied = matches!(error, ClientError::NotAuthorized);
            self.paused_until = Some(now + PAUSE.delay(self.suspicious_ends));
            self.suspicious_ends += 1;
        }
    }

    /// Returns a message for the user while publishing is paused or stopped.
    pub fn warning(&self, now: Instant) -> Option<String> {
        let how_long = if self.is_denied {
            "any more".to_owned()
        } else if self.is_paused(now) {
            let hours = PAUSE.delay(self.suspicious_ends - 1).as_secs() / 3600;
            format!("for {hours} h")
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
