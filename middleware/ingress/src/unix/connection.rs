use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant};

use rustix::event::PollFlags;
use rustix::io::Errno;
use rustix::net::{RecvFlags, Shutdown, recv, shutdown};

use super::peer;
use super::replies::Replies;
use super::{POLL_TIMEOUT, PeerName, wait};
use crate::frame::Reply;
use crate::intake::Intake;
use crate::rate::Rate;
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

pub(crate) struct Connection {
    fd: OwnedFd,
    packets: bool,
    format: Format,
    max: usize,
    rate: Rate,
    replies: Replies,
    lines: u64,
    name: String,
    shutdown_deadline: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    Go,
    Close,
}

impl Connection {
    pub fn new(fd: OwnedFd, packets: bool, format: Format, options: &IngressOptions) -> Self {
        let name = peer::name(fd.as_fd());
        Self {
            fd,
            packets,
            format,
            max: options.max_frame,
            rate: Rate::new(options.max_rate),
            replies: Replies::new(packets),
            lines: 0,
            name,
            shutdown_deadline: None,
        }
    }

    pub fn fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }

    /// Sends the reason and closes, without waiting.
    pub fn reject_client(mut self, reject: &Reject, stats: &EndpointStats) {
        self.refuse(0, reject, true, stats);
        self.replies.send(self.fd.as_fd());
        self.close();
    }

    /// Closes the connection. Unread input would cause ECONNRESET at the client, perhaps before it
    /// has read the reason.
    fn close(self) {
        let mut buffer = [0; 4096];
        if shutdown(&self.fd, Shutdown::Both).is_ok() {
            while matches!(recv(&self.fd, &mut buffer[..], RecvFlags::DONTWAIT), Ok((1.., _))) {}
        }
    }

    /// Takes what the client sends until it hangs up or `stopped`; then what has arrived.
    pub fn serve(mut self, intake: &Intake<'_>, stats: &EndpointStats, stopped: &dyn Fn() -> bool) {
        if self.packets {
            self.serve_packets(intake, stats, stopped);
        } else {
            self.serve_stream(intake, stats, stopped);
        }
        let deadline = Instant::now() + CLOSE_TIMEOUT;
        while !self.replies.is_empty() && Instant::now() < deadline {
            self.replies.send(self.fd.as_fd());
            if !self.replies.is_empty() {
                wait(self.fd.as_fd(), PollFlags::OUT);
            }
        }
        self.close();
    }

    fn serve_stream(
        &mut self,
        intake: &Intake<'_>,
        stats: &EndpointStats,
        stopped: &dyn Fn() -> bool,
    ) {
        let mut splitter = Splitter::new(self.format, self.max);
        let (mut open, mut ended) = (None, false);
        while !ended && self.should_continue(stopped) {
            if open.is_some_and(|since: Instant| since.elapsed() >= OPEN_STRING_TIMEOUT) {
                splitter.hurry();
            }
            while let Some(piece) = splitter.next() {
                open = None;
                if self.take(piece, intake, stats, stopped) == Next::Close {
                    return;
                }
            }
            if splitter.is_string_open() {
                open.get_or_insert_with(Instant::now);
            }
            match recv(&self.fd, splitter.room(), RecvFlags::DONTWAIT) {
                // ECONNRESET follows all the client's data, and only means that it left replies unread.
                Ok((0, _)) | Err(Errno::CONNRESET) => ended = true,
                Ok((count, _)) => splitter.filled(count),
                Err(error) => {
                    if self.idle(error, stopped) == Next::Close {
                        break;
                    }
                }
            }
        }
        // Behind a string without its closing quote there may be whole lines.
        splitter.hurry();
        while let Some(piece) = splitter.next() {
            if self.take(piece, intake, stats, stopped) == Next::Close {
                return;
            }
        }
        // If the client has not finished, the remainder is a partial line: `f=12` of `f=123`.
        while ended && let Some(piece) = splitter.rest() {
            self.take(piece, intake, stats, stopped);
        }
    }

    fn serve_packets(
        &mut self,
        intake: &Intake<'_>,
        stats: &EndpointStats,
        stopped: &dyn Fn() -> bool,
    ) {
        let mut buffer = vec![0; MAX_PACKET_BYTES];
        while self.should_continue(stopped) {
            // With TRUNC the kernel returns the packet's true length.
            match recv(&self.fd, &mut buffer[..], RecvFlags::DONTWAIT | RecvFlags::TRUNC) {
                // An empty packet cannot be distinguished from the end of the stream.
                Ok((_, 0)) => return,
                Ok((_, length)) if length > buffer.len() => {
                    let text = format!(
                        "a packet of {length} bytes; at most {MAX_PACKET_BYTES} are accepted"
                    );
                    self.refuse(0, &Reject::new(Reason::TooLarge, text), false, stats);
                }
                Ok((count, _)) => {
                    let (format, max) = (self.format, self.max);
                    split::datagram(format, max, &buffer[..count], |piece| {
                        // Packets are independent, so an invalid one does not close the connection.
                        self.take(piece, intake, stats, stopped);
                    });
                }
                // The client left with replies unread. This is reported once, before its queued packets.
                Err(Errno::CONNRESET) => {}
                Err(error) => {
                    if self.idle(error, stopped) == Next::Close {
                        return;
                    }
                }
            }
        }
    }

    fn should_continue(&mut self, stopped: &dyn Fn() -> bool) -> bool {
        if !stopped() {
            return true;
        }
        let now = Instant::now();
        now < *self.shutdown_deadline.get_or_insert(now + SHUTDOWN_GRACE)
    }

    /// Nothing to read: send what waits, sleep a little.
    fn idle(&mut self, error: Errno, stopped: &dyn Fn() -> bool) -> Next {
        match error {
            Errno::AGAIN if stopped() => return Next::Close,
            Errno::AGAIN => {}
            Errno::INTR => return Next::Go,
            _ => return Next::Close,
        }
        self.replies.send(self.fd.as_fd());
        let waiting = if self.replies.is_empty() { PollFlags::empty() } else { PollFlags::OUT };
        wait(self.fd.as_fd(), PollFlags::IN | waiting);
        Next::Go
    }

    fn take(
        &mut self,
        piece: Piece<'_>,
        intake: &Intake<'_>,
        stats: &EndpointStats,
        stopped: &dyn Fn() -> bool,
    ) -> Next {
        self.lines += 1;
        // Not reading is the back-pressure: the client's socket fills up.
        while let Err(left) = self.rate.take() {
            if stopped() {
                break;
            }
            std::thread::sleep(left.min(POLL_TIMEOUT));
        }
        match piece {
            Piece::Whole(bytes) => {
                let outcome = intake.take(self.format, bytes, stats);
                match outcome.result {
                    Ok(()) if outcome.answer => {
                        let reply = Reply { id: outcome.id, code: 0, closes: false, text: "" };
                        self.replies.add(stats, |out| reply.encode(out));
                    }
                    Ok(()) => {}
                    Err(reject) => self.refuse(outcome.id, &reject, false, stats),
                }
            }
            Piece::Skipped(reject, id) => self.refuse(id, &reject, false, stats),
            Piece::Lost(reject) => {
                self.refuse(0, &reject, !self.packets, stats);
                if !self.packets {
                    return Next::Close;
                }
            }
        }
        self.replies.send(self.fd.as_fd());
        Next::Go
    }

    fn refuse(&mut self, id: u32, reject: &Reject, closes: bool, stats: &EndpointStats) {
        stats.reject(reject, &PeerName(&self.name));
        match self.format {
            Format::Frames => {
                self.replies.add(stats, |out| Reply::refusal(id, reject, closes).encode(out));
            }
            Format::Lines => {
                let at =
                    if self.lines > 0 { format!("line {}: ", self.lines) } else { String::new() };
                // A refusal holds no line feed.
                let text = format!("error: {at}{reject}\n");
                self.replies.add(stats, |out| out.extend_from_slice(text.as_bytes()));
            }
        }
    }
}
