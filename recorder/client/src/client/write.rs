//! Writes lines without a buffer on disk: retries while the server is unavailable, and halves a
//! text that is too large for one request. It also adds timestamps to lines that have none.

use std::borrow::Cow;
use std::time::Instant;

use tidewire_text::duration::system_time_ns;

use super::Client;
use crate::ClientError;
use crate::key::IdempotencyKey;
use crate::lines::{count_line_feeds, count_points, parse_point, split_offset};
use crate::response::{LineError, Refusal, Retryable, SendOutcome};
use crate::retry::RetryDelay;

/// The outcome of a write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// Lines that are stored.
    pub stored: u64,
    /// Lines that the server rejects permanently.
    pub refused: u64,
    /// The errors that the server lists.
    #[doc(alias = "errors")]
    pub mistakes: Vec<LineError>,
}

impl Written {
    /// Counts one part of a text. The server numbers the lines of each request from 1, so its
    /// errors are shifted by the `lines_before` the part.
    fn add_part(&mut self, points: u64, refusal: Option<Refusal>, lines_before: u64) {
        let Some(refusal) = refusal else {
            self.stored += points;
            return;
        };
        let refused = refusal.count_among(points);
        self.refused += refused;
        self.stored += points - refused;
        for mut error in refusal.errors {
            error.line = error.line.map(|line| line + lines_before);
            self.mistakes.push(error);
        }
    }
}

/// A response that sending the same lines again would not change.
enum FinalOutcome {
    /// The lines are stored, except for those that were refused.
    Accepted(Option<Refusal>),
    /// The request is too large. This holds the server's message.
    TooLarge(String),
}

impl Client {
    /// Sends lines and returns when the server has stored them. If it does not accept them now,
    /// they are retried for [`patience`](crate::ClientOptions::patience). The server counts them
    /// once.
    ///
    /// # Errors
    /// The server has not accepted all lines. A text that was too large for one request may be
    /// stored in part.
    pub fn write(&self, lines: impl AsRef<[u8]>) -> Result<Written, ClientError> {
        let text = self.with_timestamps(lines.as_ref());
        let deadline = Instant::now() + self.options.patience;
        let mut written = Written::default();

        // This is a stack of byte ranges, with the earliest part of the text on top.
        let whole_text = 0..text.len();
        let mut unsent = vec![whole_text];
        while let Some(range) = unsent.pop() {
            let part = &text[range.clone()];
            let points = count_points(part);
            if points == 0 {
                continue;
            }

            let refusal = match self.send_with_retries(part, deadline)? {
                FinalOutcome::Accepted(refusal) => refusal,
                FinalOutcome::TooLarge(reason) => {
                    if let Some(offset) = split_offset(part) {
                        let middle = range.start + offset;
                        unsent.push(middle..range.end);
                        unsent.push(range.start..middle);
                        continue;
                    }
                    Some(Refusal::all(reason))
                }
            };
            written.add_part(points, refusal, count_line_feeds(&text[..range.start]));
        }
        Ok(written)
    }

    fn send_with_retries(
        &self,
        lines: &[u8],
        deadline: Instant,
    ) -> Result<FinalOutcome, ClientError> {
        // All attempts share one key, so that the server stores the lines only once.
        let key = IdempotencyKey::new();
        let destination = self.destination();
        let mut delays = RetryDelay::default();
        loop {
            let Retryable { why, after } = match self.send(&destination, key, lines) {
                SendOutcome::Accepted(refusal) => return Ok(FinalOutcome::Accepted(refusal)),
                SendOutcome::TooLarge(why) => return Ok(FinalOutcome::TooLarge(why)),
                SendOutcome::Retry(retryable) => retryable,
            };
            let delay = delays.next(after);
            if Instant::now() + delay > deadline {
                return Err(self.unavailable(why));
            }
            std::thread::sleep(delay);
        }
    }

    /// Adds the current time to the lines that have none, if the option `stamp` is set.
    pub(crate) fn with_timestamps<'a>(&self, text: &'a [u8]) -> Cow<'a, [u8]> {
        if !self.options.stamp {
            return text.into();
        }
        let unit = self.options.precision.nanos();
        let mut stamped = Vec::with_capacity(text.len() + 32);
        // Comments and empty lines stay, so that the line numbers in errors are right.
        for line in tidewire_line::lines(text) {
            let line = line.strip_suffix(b"\r").unwrap_or(line);
            stamped.extend_from_slice(line);
            // Malformed lines are left for the server to reject.
            if parse_point(line).is_some_and(|point| point.timestamp.is_none()) {
                let time = self.next_timestamp() / unit;
                stamped.extend_from_slice(format!(" {time}").as_bytes());
            }
            stamped.push(b'\n');
        }
        stamped.into()
    }

    /// The time in ns since the Unix epoch. It increases with every call, because of two points
    /// with the same tags and time one would be lost.
    fn next_timestamp(&self) -> i64 {
        let now = system_time_ns();
        let mut last = self.last_timestamp.lock();
        *last = now.max(*last + 1);
        *last
    }
}
