//! Reads a file of points into a buffer, and cuts it into *pieces* for the parser.
//!
//! A piece begins at the first unread byte. It may end inside a point, since a string of line
//! protocol and a JSON object can span lines. The caller advances by as much as the parser has
//! used.

use std::fmt::Display;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use tidewire_line::{Found, Search};
use tidewire_text::{Stream, unpack};

use crate::rows::RowsError;

const READ_BYTES: u64 = 1 << 20;
const MAX_POINT_BYTES: usize = 16 << 20;
const POINT_TOO_LONG: &str = "a point is longer than 16 MiB";

/// The parser keeps no more errors than this between two calls, and each line may have one.
pub const LINES_PER_PIECE: usize = 100;

#[derive(Clone, Copy)]
pub struct TextPiece {
    pub length: usize,
    /// The piece's last point is known to end with it.
    pub is_complete: bool,
}

pub struct PointText<'p> {
    pub path: &'p Path,
    input: Box<dyn Read>,
    buffer: Vec<u8>,
    /// The offset of the first unread byte in the buffer.
    position: usize,
    /// The line of that byte, counted from 1.
    pub line_number: u64,
    /// The buffer reaches the end of the file.
    is_at_end: bool,
    last_piece_length: usize,
}

impl<'p> PointText<'p> {
    /// An empty `encoding` is detected.
    pub fn open(path: &'p Path, encoding: &str) -> Result<Self, RowsError> {
        let file = File::open(path).map_err(RowsError::io("open", path))?;
        let content = unpack(file).map_err(|error| RowsError::file(path, error))?;
        let encoding = (!encoding.is_empty()).then_some(encoding);
        let input = Stream::new(content, encoding).map_err(|error| RowsError::file(path, error))?;

        let mut text = Self {
            path,
            input: Box::new(input),
            buffer: Vec::new(),
            position: 0,
            line_number: 1,
            is_at_end: false,
            last_piece_length: 0,
        };
        text.read_more()?;
        Ok(text)
    }

    /// The unread part of the buffer.
    pub fn unread(&self) -> &[u8] {
        &self.buffer[self.position..]
    }

    /// The unread part without a last line that the buffer cuts off.
    pub fn whole_lines(&self) -> &[u8] {
        let unread = self.unread();
        match unread.iter().rposition(|byte| *byte == b'\n') {
            Some(end) if !self.is_at_end => &unread[..end],
            _ => unread,
        }
    }

    /// Returns an unread line by its number in the file.
    pub fn line(&self, number: u64) -> &[u8] {
        let mut lines = self.unread().split(|byte| *byte == b'\n');
        lines.nth(number.saturating_sub(self.line_number) as usize).unwrap_or_default()
    }

    pub fn error(&self, what: impl Display) -> RowsError {
        RowsError::at_line(self.path, self.line_number, what)
    }

    pub fn advance(&mut self, length: usize) {
        let line_feeds = self.unread()[..length].iter().filter(|byte| **byte == b'\n').count();
        self.line_number += line_feeds as u64;
        self.position += length;
    }

    /// Cuts off exactly one line of line protocol, with the line feeds in its strings and at its
    /// end.
    pub fn single_line(&mut self) -> Result<TextPiece, RowsError> {
        let mut search = Search::default();
        let length = loop {
            match search.line(self.unread(), MAX_POINT_BYTES, self.is_at_end) {
                Found::Whole(end) => break end + 1,
                Found::Open if self.is_at_end => break self.unread().len(),
                Found::Open => self.read_more()?,
                Found::Long => return Err(self.error(POINT_TOO_LONG)),
            }
        };
        Ok(TextPiece { length, is_complete: true })
    }

    /// Cuts off several lines of line protocol. The piece ends before a comment, since that may
    /// direct the following points to another database.
    pub fn several_lines(&mut self) -> Result<TextPiece, RowsError> {
        let unread = self.unread();
        if !unread.contains(&b'\n') {
            return self.single_line();
        }
        let mut length = 0;
        for end in line_ends(unread, 0).take(LINES_PER_PIECE) {
            length = end;
            if may_begin_comment(&unread[end..]) {
                break;
            }
        }
        Ok(self.cut(length))
    }

    /// Cuts off some JSON. It `must_grow` if the last piece did not hold one whole point.
    pub fn json_piece(&mut self, must_grow: bool) -> Result<TextPiece, RowsError> {
        let available = self.unread().len();
        let needs_more = available == 0 || (must_grow && self.last_piece_length == available);
        if needs_more && !self.is_at_end {
            self.read_more()?;
        }

        let unread = self.unread();
        let min_length = if must_grow { (2 * self.last_piece_length).min(unread.len()) } else { 0 };
        let length = line_ends(unread, min_length).nth(LINES_PER_PIECE - 1).unwrap_or(unread.len());
        Ok(self.cut(length))
    }

    fn cut(&mut self, length: usize) -> TextPiece {
        self.last_piece_length = length;
        TextPiece { length, is_complete: self.is_at_end && length == self.unread().len() }
    }

    /// The unread part must be at most one incomplete point.
    fn read_more(&mut self) -> Result<(), RowsError> {
        if self.unread().len() > MAX_POINT_BYTES {
            return Err(self.error(POINT_TOO_LONG));
        }
        self.buffer.drain(..self.position);
        self.position = 0;

        let result = self.input.by_ref().take(READ_BYTES).read_to_end(&mut self.buffer);
        let added = result.map_err(|error| RowsError::file(self.path, error))?;
        self.is_at_end = (added as u64) < READ_BYTES;
        Ok(())
    }
}

/// Yields the offset after each line feed from `start` on.
fn line_ends(text: &[u8], start: usize) -> impl Iterator<Item = usize> {
    (start..text.len()).filter(|offset| text[*offset] == b'\n').map(|offset| offset + 1)
}

fn may_begin_comment(text: &[u8]) -> bool {
    let first_visible = text.iter().find(|byte| !b" \t".contains(byte));
    matches!(first_visible, None | Some(b'#'))
}
