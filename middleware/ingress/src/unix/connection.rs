//! Serves one client of a Unix socket: reads its frames or lines, passes them on, and replies.
//!
//! The socket does not block, so the thread notices a stop, and a client that does not read its
//! replies cannot stall it. A client is slowed down by not reading from it.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant};

use rustix::event::PollFlags;
use rustix::io::Errno;
use rustix::net::{RecvFlags, Shutdown, recv, shutdown};

use super::peer;
use super::replies::ReplyQueue;
use super::{POLL_TIMEOUT, SocketKind, wait};
use crate::frame::Reply;
use crate::intake::Intake;
use crate::rate::RateLimiter;
use crate::split::{self, Piece, Splitter};
use crate::stats::EndpointStats;
use crate::{Format, IngressOptions, Reason, Reject};

/// How long a disconnected or rejected client may take to read its last replies.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);
/// The longest packet Linux carries with its default buffers.
const MAX_PACKET_BYTES: usize = 256 << 10;
/// How long the closing quote of a string with line feeds may take to come.
const OPEN_STRING_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to keep reading from active clients after the stop.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);

/// The id in a reply that belongs to no particular frame.
const NO_FRAME_ID: u32 = 0;

pub(crate) struct Connection {
    fd: OwnedFd,
    kind: SocketKind,
    format: Format,
    max_frame: usize,
    rate: RateLimiter,
    replies: ReplyQueue,
    /// The frames or lines so far. An error reply names a line by this number.
    piece_count: u64,
    /// The client's process and user, for the log.
    peer_name: String,
    /// When reading ends. It is set once the ingress is seen to stop.
    shutdown_deadline: Option<Instant>,
}

/// What becomes of the connection after a step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NextStep {
    Continue,
    Close,
}

/// What all connections of an endpoint share.
struct EndpointContext<'a> {
    intake: &'a Intake<'a>,
    stats: &'a EndpointStats,
    stopped: &'a dyn Fn() -> bool,
}

impl Connection {
    pub fn new(fd: OwnedFd, kind: SocketKind, format: Format, options: &IngressOptions) -> Self {
        let peer_name = peer::name(fd.as_fd());
        Self {
            fd,
            kind,
            format,
            max_frame: options.max_frame,
            rate: RateLimiter::new(options.max_rate),
            replies: ReplyQueue::new(kind),
            piece_count: 0,
            peer_name,
            shutdown_deadline: None,
        }
    }

    pub fn fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }

    /// Sends the reason and closes, without waiting.
    pub fn reject_client(mut self, reject: &Reject, stats: &EndpointStats) {
        self.refuse(NO_FRAME_ID, reject, NextStep::Close, stats);
        self.replies.send(self.fd.as_fd());
        self.close();
    }

    /// Discards the remaining input and closes. Unread input would cause ECONNRESET at the client,
    /// perhaps before it has read the reason.
    fn close(self) {
        let mut buffer = [0; 4096];
        if shutdown(&self.fd, Shutdown::Both).is_ok() {
            while matches!(recv(&self.fd, &mut buffer[..], RecvFlags::DONTWAIT), Ok((1.., _))) {}
        }
    }

    /// Serves the client until it hangs up or `stopped`. What has arrived by then is still taken.
    pub fn serve(mut self, intake: &Intake<'_>, stats: &EndpointStats, stopped: &dyn Fn() -> bool) {
        let endpoint = EndpointContext { intake, stats, stopped };
        match self.kind {
            SocketKind::Packets => self.serve_packets(&endpoint),
            SocketKind::Stream => self.serve_stream(&endpoint),
        }
        self.send_last_replies();
        self.close();
    }

    fn send_last_replies(&mut self) {
        let deadline = Instant::now() + CLOSE_TIMEOUT;
        while !self.replies.is_empty() && Instant::now() < deadline {
            self.replies.send(self.fd.as_fd());
            if !self.replies.is_empty() {
                wait(self.fd.as_fd(), PollFlags::OUT);
            }
        }
    }

    fn serve_stream(&mut self, endpoint: &EndpointContext<'_>) {
        let mut splitter = Splitter::new(self.format, self.max_frame);
        let mut string_open_since: Option<Instant> = None;
        let mut has_client_finished = false;
        while !has_client_finished && self.should_continue(endpoint.stopped) {
            // A string whose closing quote does not come must not hold up the lines behind it.
            if string_open_since.is_some_and(|since| since.elapsed() >= OPEN_STRING_TIMEOUT) {
                splitter.hurry();
            }
            while let Some(piece) = splitter.next() {
                string_open_since = None;
                if self.handle_piece(piece, endpoint) == NextStep::Close {
                    return;
                }
            }
            if splitter.is_string_open() {
                string_open_since.get_or_insert_with(Instant::now);
            }

            match recv(&self.fd, splitter.room(), RecvFlags::DONTWAIT) {
                // ECONNRESET follows all the client's data, and only means that it left replies
                // unread.
                Ok((0, _)) | Err(Errno::CONNRESET) => has_client_finished = true,
                Ok((count, _)) => splitter.filled(count),
                Err(error) => {
                    if self.handle_read_error(error, endpoint.stopped) == NextStep::Close {
                        break;
                    }
                }
            }
        }
        self.finish_stream(splitter, has_client_finished, endpoint);
    }

    /// Takes what the splitter still holds after the last read.
    fn finish_stream(
        &mut self,
        mut splitter: Splitter,
        has_client_finished: bool,
        endpoint: &EndpointContext<'_>,
    ) {
        // Behind a string without its closing quote there may be whole lines.
        splitter.hurry();
        while let Some(piece) = splitter.next() {
            if self.handle_piece(piece, endpoint) == NextStep::Close {
                return;
            }
        }

        // If the client has not finished, the remainder is a partial line: `f=12` of `f=123`.
        if has_client_finished {
            while let Some(piece) = splitter.rest() {
                self.handle_piece(piece, endpoint);
            }
        }
    }

    fn serve_packets(&mut self, endpoint: &EndpointContext<'_>) {
        let mut buffer = vec![0; MAX_PACKET_BYTES];
        while self.should_continue(endpoint.stopped) {
            // With TRUNC, the second number is the packet's true length, even if it did not fit.
            match recv(&self.fd, &mut buffer[..], RecvFlags::DONTWAIT | RecvFlags::TRUNC) {
                // An empty packet cannot be distinguished from the end of the stream.
                Ok((_, 0)) => return,
                Ok((_, length)) if length > buffer.len() => {
                    let text = format!(
                        "a packet of {length} bytes; at most {MAX_PACKET_BYTES} are accepted"
                    );
                    let reject = Reject::new(Reason::TooLarge, text);
                    self.refuse(NO_FRAME_ID, &reject, NextStep::Continue, endpoint.stats);
                }
                Ok((count, _)) => {
                    split::datagram(self.format, self.max_frame, &buffer[..count], |piece| {
                        self.handle_piece(piece, endpoint);
                    });
                }
                // The client left with replies unread. This is reported once, before its queued
                // packets.
                Err(Errno::CONNRESET) => {}
                Err(error) => {
                    if self.handle_read_error(error, endpoint.stopped) == NextStep::Close {
                        return;
                    }
                }
            }
        }
    }

    /// Returns false once the ingress has been stopping for [`SHUTDOWN_GRACE`].
    fn should_continue(&mut self, stopped: &dyn Fn() -> bool) -> bool {
        if !stopped() {
            return true;
        }
        let now = Instant::now();
        let deadline = *self.shutdown_deadline.get_or_insert(now + SHUTDOWN_GRACE);
        now < deadline
    }

    fn handle_read_error(&mut self, error: Errno, stopped: &dyn Fn() -> bool) -> NextStep {
        match error {
            Errno::AGAIN if stopped() => NextStep::Close,
            Errno::AGAIN => {
                self.send_replies_and_wait();
                NextStep::Continue
            }
            Errno::INTR => NextStep::Continue,
            _ => NextStep::Close,
        }
    }

    /// Sends the queued replies, and waits a while for input or for space to send the rest.
    fn send_replies_and_wait(&mut self) {
        self.replies.send(self.fd.as_fd());
        let mut events = PollFlags::IN;
        if !self.replies.is_empty() {
            events |= PollFlags::OUT;
        }
        wait(self.fd.as_fd(), events);
    }

    /// Passes on or refuses one frame or line. Only a stream that is out of sync must close.
    fn handle_piece(&mut self, piece: Piece<'_>, endpoint: &EndpointContext<'_>) -> NextStep {
        self.piece_count += 1;
        self.throttle(endpoint.stopped);

        let stats = endpoint.stats;
        match piece {
            Piece::Whole(bytes) => {
                let outcome = endpoint.intake.ingest(self.format, bytes, stats);
                if let Err(reject) = outcome.result {
                    self.refuse(outcome.id, &reject, NextStep::Continue, stats);
                } else if outcome.wants_reply {
                    self.replies.add(stats, |out| Reply::success(outcome.id).encode(out));
                }
            }
            Piece::Skipped(reject, id) => self.refuse(id, &reject, NextStep::Continue, stats),
            // Packets are independent, so an invalid one does not close the connection.
            Piece::Lost(reject) if self.kind == SocketKind::Packets => {
                self.refuse(NO_FRAME_ID, &reject, NextStep::Continue, stats);
            }
            Piece::Lost(reject) => {
                self.refuse(NO_FRAME_ID, &reject, NextStep::Close, stats);
                return NextStep::Close;
            }
        }
        self.replies.send(self.fd.as_fd());
        NextStep::Continue
    }

    /// Sleeps until `max_rate` allows another piece. Meanwhile the client's socket fills up.
    fn throttle(&mut self, stopped: &dyn Fn() -> bool) {
        while let Err(delay) = self.rate.take() {
            if stopped() {
                break;
            }
            std::thread::sleep(delay.min(POLL_TIMEOUT));
        }
    }

    /// Counts a rejection and queues its reply. A reply to a frame also announces `next_step`.
    fn refuse(&mut self, id: u32, reject: &Reject, next_step: NextStep, stats: &EndpointStats) {
        stats.reject(reject, &self.peer_name);
        match self.format {
            Format::Frames => {
                let reply = Reply::refusal(id, reject, next_step == NextStep::Close);
                self.replies.add(stats, |out| reply.encode(out));
            }
            Format::Lines => {
                // The reply is one line, since the text of a rejection holds no line feed.
                let text = match self.piece_count {
                    0 => format!("error: {reject}\n"),
                    number => format!("error: line {number}: {reject}\n"),
                };
                self.replies.add(stats, |out| out.extend_from_slice(text.as_bytes()));
            }
        }
    }
}
