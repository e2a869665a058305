//! Cuts what comes over a connection, or in a datagram, into frames or lines.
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
//! Memory: the longest frame plus one read; nothing is reserved for bytes that were only announced.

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

const MIN_READ_BYTES: usize = 64 << 10;

/// Bytes in, pieces out.
#[derive(Debug)]
pub struct Splitter {
    format: Format,
    max: usize,
    buffer: Vec<u8>,
    /// The unprocessed range of the buffer.
    start: usize,
    end: usize,
    /// Lines: the progress of the search for the next line's end.
    search: Search,
    /// Lines: an open string ends at its first line feed.
    ends_open_string: bool,
    /// Bytes still to skip; for a line, up to its end.
    skip: Skip,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Skip {
    Nothing,
    Bytes(usize),
    Line,
}

impl Splitter {
    /// For pieces of at most `max` bytes.
    pub fn new(format: Format, max: usize) -> Self {
        let (buffer, skip) = (Vec::new(), Skip::Nothing);
        let (search, ends_open_string) = (Search::default(), false);
        Self { format, max, buffer, start: 0, end: 0, search, ends_open_string, skip }
    }

    /// Buffer space to read into. Report the bytes read with [`filled`](Self::filled).
    pub fn room(&mut self) -> &mut [u8] {
        if self.start == self.end {
            (self.start, self.end) = (0, 0);
        } else if self.buffer.len() - self.end < MIN_READ_BYTES && self.start > 0 {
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

    /// Adds bytes.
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

    /// The next piece, if it is there.
    #[expect(clippy::should_implement_trait, reason = "pieces borrow the buffer")]
    pub fn next(&mut self) -> Option<Piece<'_>> {
        match self.format {
            Format::Frames => self.next_frame(),
            Format::Lines => self.next_line(),
        }
    }

    fn next_frame(&mut self) -> Option<Piece<'_>> {
        if let Skip::Bytes(left) = self.skip {
            let now = left.min(self.end - self.start);
            self.start += now;
            self.skip = if now == left { Skip::Nothing } else { Skip::Bytes(left - now) };
            if self.skip != Skip::Nothing {
                return None;
            }
        }
        let bytes = &self.buffer[self.start..self.end];
        match frame::length(bytes, self.max) {
            Ok(Some(length)) if length <= bytes.len() => {
                let at = self.start;
                self.start += length;
                Some(Piece::Whole(&self.buffer[at..at + length]))
            }
            Ok(_) => None,
            // Its number follows the length; wait for that much.
            Err(reject) if reject.reason == Reason::TooLarge => {
                if bytes.len() < 16 {
                    return None;
                }
                let start = *bytes.first_chunk::<8>()?;
                let id = Frame::id_of(bytes);
                self.skip = Skip::Bytes(frame::claimed(start));
                Some(Piece::Skipped(reject, id))
            }
            Err(reject) => Some(Piece::Lost(reject)),
        }
    }

    fn next_line(&mut self) -> Option<Piece<'_>> {
        let line = self.find_line()?;
        Some(line.map_or_else(|| too_long(self.max), |line| Piece::Whole(&self.buffer[line])))
    }

    /// Where the next line is; `Some(None)` for one that is too long.
    fn find_line(&mut self) -> Option<Option<Range<usize>>> {
        let bytes = &self.buffer[self.start..self.end];
        let skipped = match self.skip {
            Skip::Line => bytes.iter().position(|byte| *byte == b'\n').map(|end| end + 1),
            _ => Some(0),
        };
        self.start = skipped.map_or(self.end, |skipped| self.start + skipped);
        skipped?;
        self.skip = Skip::Nothing;
        let (at, bytes) = (self.start, &self.buffer[self.start..self.end]);
        let line = self.search.line(bytes, self.max, self.ends_open_string);
        match line {
            Found::Open => return None,
            Found::Whole(end) => self.start += end + 1,
            Found::Long => {
                self.start += self.max + 1;
                self.skip = Skip::Line;
            }
        }
        self.search = Search::default();
        Some(if let Found::Whole(end) = line { Some(at..at + end) } else { None })
    }

    /// The remainder at the end of the stream: an unterminated line, or a partial frame. Call it
    /// until it returns `None`.
    pub fn rest(&mut self) -> Option<Piece<'_>> {
        if self.format == Format::Lines {
            // Behind a string without a closing quote there may be whole lines.
            self.ends_open_string = true;
            if let Some(line) = self.find_line() {
                let whole = |line| Piece::Whole(&self.buffer[line]);
                return Some(line.map_or_else(|| too_long(self.max), whole));
            }
        }
        let bytes = &self.buffer[self.start..self.end];
        let skipping = std::mem::replace(&mut self.skip, Skip::Nothing) != Skip::Nothing;
        (self.start, self.search) = (self.end, Search::default());
        if bytes.is_empty() || skipping {
            return None;
        }
        Some(match self.format {
            Format::Lines => Piece::Whole(bytes),
            Format::Frames => {
                let text =
                    format!("the connection ended inside a frame, after {} bytes", bytes.len());
                Piece::Lost(Reject::new(Reason::Malformed, text))
            }
        })
    }
}

fn too_long(max: usize) -> Piece<'static> {
    let text = format!("a line of more than {max} bytes (max_frame)");
    Piece::Skipped(Reject::new(Reason::TooLarge, text), 0)
}

/// Calls `take` for each frame or line of a datagram. What follows a lost piece is not looked at.
pub fn datagram(format: Format, max: usize, bytes: &[u8], mut take: impl FnMut(Piece<'_>)) {
    if format == Format::Lines {
        let mut rest = bytes;
        while !rest.is_empty() {
            let end = match Search::default().line(rest, max, true) {
                Found::Whole(end) => end,
                Found::Open => rest.len(),
                Found::Long => {
                    take(too_long(max));
                    rest = &rest[max + 1..];
                    let end = rest.iter().position(|byte| *byte == b'\n');
                    rest = end.map_or(&[], |end| &rest[end + 1..]);
                    continue;
                }
            };
            if end > 0 {
                take(Piece::Whole(&rest[..end]));
            }
            rest = rest.get(end + 1..).unwrap_or_default();
        }
        return;
    }
    let mut rest = bytes;
    while !rest.is_empty() {
        match frame::length(rest, max) {
            Ok(Some(length)) if length <= rest.len() => {
                let (frame, after) = rest.split_at(length);
                take(Piece::Whole(frame));
                rest = after;
            }
            Ok(_) => {
                let text =
                    format!("a datagram ends inside a frame, after {} of its bytes", rest.len());
                return take(Piece::Lost(Reject::new(Reason::Malformed, text)));
            }
            // As on a stream: where it is all there, the next one begins behind it.
            Err(reject) if reject.reason == Reason::TooLarge => {
                let after = rest.first_chunk::<8>().and_then(|s| rest.get(frame::claimed(*s)..));
                let Some(after) = after else { return take(Piece::Lost(reject)) };
                take(Piece::Skipped(reject, Frame::id_of(rest)));
                rest = after;
            }
            Err(reject) => return take(Piece::Lost(reject)),
        }
    }
    if bytes.is_empty() {
        take(Piece::Lost(Reject::new(Reason::Malformed, "an empty datagram")));
    }
}
