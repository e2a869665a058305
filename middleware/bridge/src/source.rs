//! The request state for one topic of one site.

use std::time::{Duration, Instant};

use crate::wire::{Position, Request};

/// Bytes of a topic that are requested at a time. Half as many may still be queued then.
pub const CREDIT_BYTES: usize = 2 << 20;

/// How soon a request without any reply is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// How long zenoh waits for the last reply. Doubled when that was too short, as for a large sample on a slow link.
const REPLY_TIMEOUT: Duration = Duration::from_secs(300);

/// One run of a site's bridge. Requests as much as can be buffered, and again when that has come.
pub struct Source {
    /// Distinguishes its samples from those of the previous run.
    pub id: u64,
    pub run: String,
    is_reachable: bool,
    /// The position of the last sample received.
    after: Option<u64>,
    /// The position of the last sample written.
    done: u64,
    /// Bytes that have come and are not written yet.
    waiting: usize,
    /// The number of the pending request, and whether it has had a reply.
    open: Option<u64>,
    has_reply: bool,
    requests: u64,
    /// When to send the next request.
    due: Instant,
    timeout: Duration,
    /// Whether the final acknowledgement was sent.
    has_final_ack: bool,
}

/// A request that is due.
#[derive(Debug)]
pub struct DueRequest {
    pub request: Request,
    pub number: u64,
    pub timeout: Duration,
}

impl Source {
    pub fn new(id: u64, run: &str) -> Self {
        Self {
            id,
            run: run.to_owned(),
            is_reachable: false,
            after: None,
            done: 0,
            waiting: 0,
            open: None,
            has_reply: false,
            requests: 0,
            due: Instant::now(),
            timeout: REPLY_TIMEOUT,
            has_final_ack: false,
        }
    }

    /// The site became reachable or unreachable. A pending request gets no more replies.
    pub fn offer(&mut self, is_reachable: bool) {
        self.is_reachable = is_reachable;
        (self.open, self.due) = (None, Instant::now());
    }

    /// When the next request is due. At shutdown there is one, as the final acknowledgement.
    pub fn due(&self, closing: bool) -> Option<Instant> {
        let wants = if closing {
            !self.has_final_ack && self.waiting == 0
        } else {
            self.open.is_none() && self.waiting <= CREDIT_BYTES / 2
        };
        (self.is_reachable && wants).then_some(self.due)
    }

    /// The request that is due.
    pub fn due_request(&mut self, here: (&str, &str), closing: bool) -> DueRequest {
        self.requests += 1;
        (self.open, self.has_reply) = (Some(self.requests), false);
        self.has_final_ack = closing;
        let request = Request {
            site: here.0.to_owned(),
            run: here.1.to_owned(),
            after: self.after,
            done: self.done,
            room: if closing { 0 } else { CREDIT_BYTES as u64 },
        };
        DueRequest { request, number: self.requests, timeout: self.timeout }
    }

    /// A sample has come in reply to a request. False if that is not the pending one: the sample will be resent.
    pub fn arrive(&mut self, due_request: u64, position: Position, size: usize) -> bool {
        if self.open != Some(due_request) || self.after.is_some_and(|after| position.at <= after) {
            return false;
        }
        (self.after, self.has_reply) = (Some(position.at), true);
        self.waiting += size;
        true
    }

    /// The sample at `at` is written, or was refused.
    pub fn written(&mut self, at: u64, size: usize) {
        (self.done, self.waiting) = (at, self.waiting - size);
    }

    /// zenoh timed the request out.
    pub fn cut_short(&mut self) {
        self.timeout = self.timeout.saturating_mul(2);
    }

    /// A request sent at `since` has no more replies. If it had none at all, the site may not have received it.
    pub fn finished(&mut self, due_request: u64, since: Instant) {
        if self.open == Some(due_request) {
            (self.open, self.due) =
                (None, if self.has_reply { since } else { since + RETRY_INTERVAL });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(at: u64) -> Position {
        Position { at, missed: 0 }
    }

    #[test]
    fn a_site_is_asked_again_when_half_of_its_samples_are_written() {
        let mut source = Source::new(1, "a");
        assert_eq!(source.due(false), None, "it is not there yet");
        source.offer(true);
        let first = source.due_request(("here", "r"), false);
        assert_eq!((first.request.after, first.request.done), (None, 0));
        assert_eq!(source.due(false), None, "one request at a time");
        assert!(source.arrive(first.number, position(1), CREDIT_BYTES / 2));
        assert!(source.arrive(first.number, position(2), CREDIT_BYTES / 2));
        source.finished(first.number, Instant::now());
        assert_eq!(source.due(false), None, "no space yet");
        source.written(1, CREDIT_BYTES / 2);
        assert!(source.due(false).is_some_and(|due| due <= Instant::now()));
        let second = source.due_request(("here", "r"), false);
        assert_eq!((second.request.after, second.request.done), (Some(2), 1));
    }

    #[test]
    fn replies_to_a_request_from_before_the_link_broke_are_ignored() {
        let mut source = Source::new(1, "a");
        source.offer(true);
        let before = source.due_request(("here", "r"), false).number;
        assert!(source.arrive(before, position(1), 1));
        source.offer(false);
        assert!(!source.arrive(before, position(2), 1));
        source.offer(true);
        let after = source.due_request(("here", "r"), false);
        assert_eq!(after.request.after, Some(1));
        assert!(!source.arrive(before, position(2), 1));
        assert!(!source.arrive(after.number, position(1), 1), "a second time");
        assert!(source.arrive(after.number, position(2), 1));
    }

    #[test]
    fn a_site_that_says_nothing_is_not_asked_at_once() {
        let mut source = Source::new(1, "a");
        source.offer(true);
        let pending = Instant::now();
        let due_request = source.due_request(("here", "r"), false);
        source.finished(due_request.number, pending);
        assert_eq!(source.due(false), Some(pending + RETRY_INTERVAL));
    }

    #[test]
    fn one_final_acknowledgement_is_sent_at_shutdown() {
        let mut source = Source::new(1, "a");
        source.offer(true);
        let open = source.due_request(("here", "r"), false).number;
        source.arrive(open, position(1), 1);
        assert_eq!(source.due(true), None, "not written yet");
        source.written(1, 1);
        assert!(source.due(true).is_some());
        let last = source.due_request(("here", "r"), true).request;
        assert_eq!((last.done, last.room), (1, 0));
        assert_eq!(source.due(true), None);
    }
}
