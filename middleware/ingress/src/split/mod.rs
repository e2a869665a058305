//! Cuts what comes over a connection ([`Splitter`]), or in a [`datagram`], into frames or lines.
//!
//! A frame begins with its length. A line ends at a line feed outside of a quoted string, so a
//! string that is still *open* holds up all that follows it.
//!
//! ```
//! use tidewire_ingress::{Format, split::{Piece, Splitter}};
//!
//! let mut splitter = Splitter::new(Format::Lines, 1024);
//! splitter.feed(b"cpu usage=1\ncpu us");
//! assert!(matches!(splitter.next(), Some(Piece::Whole(line)) if line == b"cpu usage=1"));
//! assert!(splitter.next().is_none(), "the rest of the second line is still to come");
//! splitter.feed(b"age=2");
//! assert!(splitter.next().is_none());
//! assert!(matches!(splitter.rest(), Some(Piece::Whole(line)) if line == b"cpu usage=2"));
//! ```
//!
//! A splitter holds at most the longest frame plus one read. Nothing is reserved for bytes that
//! were only announced.

#[cfg(test)]
mod tests;

use std::ops::Range;

use tidewire_line::{Found, Search};

use crate::frame::{self, Frame};
use crate::{Format, Reason, Reject};

/// A part of a stream.
#[derive(Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    /// One frame, length field included, or one line without its end.
    Whole(&'a [u8]),
    /// A frame or line that was skipped, with the client's id. The stream continues after it.
    Skipped(Reject, u32),
    /// The stream is out of sync: nothing that follows can be parsed.
    Lost(Reject),
}

/// [`Splitter::room`] offers at least this much space for the next read.
const MIN_READ_BYTES: usize = 64 << 10;

/// Collects the bytes of a stream, and hands out each [`Piece`] once it is complete.
#[derive(Debug)]
pub struct Splitter {
    format: Format,
    max_bytes: usize,
    buffer: Vec<u8>,
    /// The bytes in `start..end` of the buffer have arrived, and are not handed out yet.
    start: usize,
    end: usize,
    /// The progress of the search for the end of the next line.
    search: Search,
    /// Whether an open string ends its line at the first line feed. See [`Self::hurry`].
    ends_open_string: bool,
    skip: PendingSkip,
}

/// What is left to discard of an oversized piece, which has been reported already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PendingSkip {
    Nothing,
    /// This many bytes of a frame.
    Bytes(usize),
    /// Everything up to and including the next line feed.
    Line,
}

/// A line that has been taken from the stream. Unlike a [`Piece`], it does not borrow the buffer.
enum TakenLine {
    InBuffer(Range<usize>),
    TooLong,
}

impl Splitter {
    /// Creates a splitter that skips frames or lines of more than `max_bytes`.
    pub fn new(format: Format, max_bytes: usize) -> Self {
        Self {
            format,
            max_bytes,
            buffer: Vec::new(),
            start: 0,
            end: 0,
            search: Search::default(),
            ends_open_string: false,
            skip: PendingSkip::Nothing,
        }
    }

    /// Buffer space to read into. Report the bytes read with [`filled`](Self::filled).
    pub fn room(&mut self) -> &mut [u8] {
        if self.start == self.end {
            self.start = 0;
            self.end = 0;
        } else if self.buffer.len() - self.end < MIN_READ_BYTES && self.start > 0 {
            // The space of the pieces that are done is reused before the buffer grows.
            self.buffer.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        }
        if self.buffer.len() - self.end < MIN_READ_BYTES {
            self.buffer.resize(self.end + MIN_READ_BYTES, 0);
        }
        &mut self.buffer[self.end..]
    }

    /// Commits `count` bytes that were read into that space.
    pub fn filled(&mut self, count: usize) {
        self.end = (self.end + count).min(self.buffer.len());
        self.ends_open_string = false;
    }

    /// Whether a string has reached a line feed but not its closing quote.
    pub fn is_string_open(&self) -> bool {
        self.search.is_string_open()
    }

    /// Stops waiting for a closing quote: the line ends at the string's first line feed, so that it
    /// does not block later lines. This lasts until more bytes arrive.
    pub fn hurry(&mut self) {
        self.ends_open_string = true;
    }

    /// Appends a copy of `bytes` to the stream.
    pub fn feed(&mut self, bytes: &[u8]) {
        let mut rest = bytes;
        while !rest.is_empty() {
            let space = self.room();
            let count = space.len().min(rest.len());
            space[..count].copy_from_slice(&rest[..count]);
            self.filled(count);
            rest = &rest[count..];
        }
    }

    /// Returns the next piece, or `None` if more bytes are needed.
    #[expect(clippy::should_implement_trait, reason = "pieces borrow the buffer")]
    pub fn next(&mut self) -> Option<Piece<'_>> {
        match self.format {
            Format::Frames => self.next_frame(),
            Format::Lines => self.next_line(),
        }
    }

    /// Returns the remainder at the end of the stream: an unterminated line, or a partial frame.
    /// Call it until it returns `None`.
    pub fn rest(&mut self) -> Option<Piece<'_>> {
        if self.format == Format::Lines {
            // Behind a string without a closing quote there may be whole lines.
            self.hurry();
            if let Some(line) = self.take_line() {
                return Some(self.line_piece(line));
            }
        }

        let bytes = &self.buffer[self.start..self.end];
        let was_skipping = self.skip != PendingSkip::Nothing;
        self.skip = PendingSkip::Nothing;
        self.start = self.end;
        self.search = Search::default();
        if bytes.is_empty() || was_skipping {
            return None;
        }

        match self.format {
            Format::Lines => Some(Piece::Whole(bytes)),
            Format::Frames => {
                let text =
                    format!("the connection ended inside a frame, after {} bytes", bytes.len());
                Some(Piece::Lost(Reject::malformed(text)))
            }
        }
    }

    fn next_frame(&mut self) -> Option<Piece<'_>> {
        if let PendingSkip::Bytes(to_skip) = self.skip {
            let available = self.end - self.start;
            if available < to_skip {
                self.start = self.end;
                self.skip = PendingSkip::Bytes(to_skip - available);
                return None;
            }
            self.start += to_skip;
            self.skip = PendingSkip::Nothing;
        }

        let bytes = &self.buffer[self.start..self.end];
        match frame::length(bytes, self.max_bytes) {
            Ok(Some(length)) if length <= bytes.len() => {
                self.start += length;
                Some(Piece::Whole(&bytes[..length]))
            }
            Ok(_) => None,
            Err(reject) if reject.reason == Reason::TooLarge => {
                // The reply names the frame by its id, so that must have arrived too.
                if bytes.len() < frame::ID_END {
                    return None;
                }
                self.skip = PendingSkip::Bytes(frame::claimed_length(bytes.first_chunk()?));
                Some(Piece::Skipped(reject, Frame::id_of(bytes)))
            }
            Err(reject) => Some(Piece::Lost(reject)),
        }
    }

    fn next_line(&mut self) -> Option<Piece<'_>> {
        let line = self.take_line()?;
        Some(self.line_piece(line))
    }

    fn line_piece(&self, line: TakenLine) -> Piece<'_> {
        match line {
            TakenLine::InBuffer(range) => Piece::Whole(&self.buffer[range]),
            TakenLine::TooLong => line_too_long(self.max_bytes),
        }
    }

    /// Moves past the next line. Returns `None` if more bytes are needed.
    fn take_line(&mut self) -> Option<TakenLine> {
        if self.skip == PendingSkip::Line {
            let Some(rest) = after_line_feed(&self.buffer[self.start..self.end]) else {
                self.start = self.end;
                return None;
            };
            self.start = self.end - rest.len();
            self.skip = PendingSkip::Nothing;
        }

        let bytes = &self.buffer[self.start..self.end];
        let line = match self.search.line(bytes, self.max_bytes, self.ends_open_string) {
            Found::Open => return None,
            Found::Whole(length) => {
                let range = self.start..self.start + length;
                self.start = range.end + 1;
                TakenLine::InBuffer(range)
            }
            Found::Long => {
                self.start += self.max_bytes + 1;
                self.skip = PendingSkip::Line;
                TakenLine::TooLong
            }
        };
        self.search = Search::default();
        Some(line)
    }
}

fn after_line_feed(bytes: &[u8]) -> Option<&[u8]> {
    let line_feed = bytes.iter().position(|byte| *byte == b'\n')?;
    Some(&bytes[line_feed + 1..])
}

fn line_too_long(max_bytes: usize) -> Piece<'static> {
    let text = format!("a line of more than {max_bytes} bytes (max_frame)");
    Piece::Skipped(Reject::new(Reason::TooLarge, text), 0)
}

/// Calls `take` for each frame or line of a datagram. What follows a lost piece is not looked at.
pub fn datagram(format: Format, max_bytes: usize, bytes: &[u8], take: impl FnMut(Piece<'_>)) {
    match format {
        Format::Lines => datagram_lines(max_bytes, bytes, take),
        Format::Frames => datagram_frames(max_bytes, bytes, take),
    }
}

fn datagram_lines(max_bytes: usize, mut rest: &[u8], mut take: impl FnMut(Piece<'_>)) {
    // A datagram is complete, so a missing quote or line feed will not come any more.
    let ends_open_string = true;
    while !rest.is_empty() {
        let length = match Search::default().line(rest, max_bytes, ends_open_string) {
            Found::Whole(length) => length,
            Found::Open => rest.len(),
            Found::Long => {
                take(line_too_long(max_bytes));
                rest = after_line_feed(&rest[max_bytes + 1..]).unwrap_or_default();
                continue;
            }
        };
        if length > 0 {
            take(Piece::Whole(&rest[..length]));
        }
        rest = rest.get(length + 1..).unwrap_or_default();
    }
}

fn datagram_frames(max_bytes: usize, mut rest: &[u8], mut take: impl FnMut(Piece<'_>)) {
    if rest.is_empty() {
        take(Piece::Lost(Reject::malformed("an empty datagram")));
        return;
    }

    while !rest.is_empty() {
        match frame::length(rest, max_bytes) {
            Ok(Some(length)) if length <= rest.len() => {
                take(Piece::Whole(&rest[..length]));
                rest = &rest[length..];
            }
            Ok(_) => {
                let text =
                    format!("a datagram ends inside a frame, after {} of its bytes", rest.len());
                take(Piece::Lost(Reject::malformed(text)));
                return;
            }
            Err(reject) => {
                // An oversized frame costs only itself, provided that all of it is there.
                if reject.reason == Reason::TooLarge
                    && let Some(preamble) = rest.first_chunk()
                    && let Some(after_frame) = rest.get(frame::claimed_length(preamble)..)
                {
                    take(Piece::Skipped(reject, Frame::id_of(rest)));
                    rest = after_frame;
                } else {
                    take(Piece::Lost(reject));
                    return;
                }
            }
        }
    }
}
