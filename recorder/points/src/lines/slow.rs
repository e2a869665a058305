//! The parser of the slow path: finds the end of a line in chunked input, and hands the line to the
//! complete parser of `tidewire_line`.
//!
//! A line usually ends at the first line feed, but a string value may contain line feeds. An
//! incomplete line is passed again with the bytes that follow, and what was already scanned is
//! skipped. So the work is linear in the length of the text, whatever its content and its chunk
//! boundaries.

use tidewire_line::{Found, Line, LineError, Search};

pub struct ParsedLine<'b> {
    /// The line without its final line feed.
    pub text: &'b [u8],
    /// Comments and blank lines give `Ok(None)`.
    pub point: Result<Option<Line<'b>>, LineError>,
}

#[derive(Debug, Default)]
pub struct SlowParser {
    /// How many bytes of the incomplete line have been seen.
    incomplete_len: usize,
    /// Whether the incomplete line has a line feed that may be inside a string.
    is_string_open: bool,
    /// The progress of the search for the end of such a line.
    search: Search,
    /// Bytes scanned so far, counting repeats. Tests use it to check that the work is linear.
    pub scanned: usize,
}

impl SlowParser {
    /// Whether another line may be complete now. `bytes` begin with the incomplete line.
    pub fn should_retry(&mut self, bytes: &[u8], is_last: bool) -> bool {
        if self.incomplete_len > bytes.len() {
            // The caller has not passed the incomplete line again.
            self.reset();
        }

        if !is_last && self.incomplete_len > 0 {
            let new_bytes = &bytes[self.incomplete_len..];
            self.scanned += new_bytes.len();
            if memchr::memchr(b'\n', new_bytes).is_none() {
                self.incomplete_len = bytes.len();
                return false;
            }
        }
        self.incomplete_len = 0;
        true
    }

    /// Whether a string is open that may hold line feeds.
    pub fn is_string_open(&self) -> bool {
        self.is_string_open
    }

    /// Reads the line that `bytes` begin with. Returns `None` if it is incomplete.
    pub fn read<'b>(&mut self, bytes: &'b [u8], is_last: bool) -> Option<ParsedLine<'b>> {
        if self.is_string_open {
            let end = self.find_end_past_strings(bytes, is_last)?;
            return Some(self.parse(&bytes[..end]));
        }

        let first_end = match memchr::memchr(b'\n', bytes) {
            Some(line_feed) => line_feed,
            None if is_last => bytes.len(),
            None => {
                self.incomplete_len = bytes.len();
                return None;
            }
        };
        let line = self.parse(&bytes[..first_end]);
        if line.point.is_ok() || !may_have_string(line.text) {
            self.reset();
            return Some(line);
        }

        // The error may only be due to a line feed inside a string.
        let end = self.find_end_past_strings(bytes, is_last)?;
        if end == first_end { Some(line) } else { Some(self.parse(&bytes[..end])) }
    }

    /// Finds the end of a line whose strings may hold line feeds. If the line is incomplete, the
    /// next call continues the search.
    fn find_end_past_strings(&mut self, bytes: &[u8], is_last: bool) -> Option<usize> {
        let looked_before = self.search.looked();
        let found = self.search.line(bytes, usize::MAX, is_last);
        self.scanned += self.search.looked() - looked_before;

        let end = match found {
            Found::Whole(end) => end,
            Found::Open | Found::Long if is_last => bytes.len(),
            Found::Open | Found::Long => {
                self.incomplete_len = bytes.len();
                self.is_string_open = true;
                return None;
            }
        };
        self.reset();
        Some(end)
    }

    fn parse<'b>(&mut self, text: &'b [u8]) -> ParsedLine<'b> {
        // One pass validates UTF-8, and one parses.
        self.scanned += 2 * text.len();
        ParsedLine { text, point: decode_utf8(text).and_then(tidewire_line::parse) }
    }

    fn reset(&mut self) {
        self.incomplete_len = 0;
        self.is_string_open = false;
        self.search = Search::default();
    }
}

fn may_have_string(line: &[u8]) -> bool {
    line.windows(2).any(|pair| pair == b"=\"")
}

fn decode_utf8(line: &[u8]) -> Result<&str, LineError> {
    std::str::from_utf8(line).map_err(|error| {
        let valid = String::from_utf8_lossy(&line[..error.valid_up_to()]);
        LineError { column: valid.chars().count() + 1, what: "expected UTF-8".to_owned() }
    })
}
